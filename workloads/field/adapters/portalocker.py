"""portalocker's lock on Redis. It is a subscription, and ends with its connection."""

import redis
from _access import redis_options
from portalocker import RedisLock
from portalocker.exceptions import AlreadyLocked


class Common:
    server = "redis"
    packages = ["portalocker[redis]==4.5.0", "redis==8.2.1"]
    promises = {"lease": "session", "survives": []}
    options = {}

    def __init__(self, server):
        self.connection = {"redis_kwargs": {"host": server.host, "port": server.port, **redis_options(server)}}

    def acquire(self, key, lease_s, wait_s):
        lock = RedisLock(key, **self.connection, **self.options)
        try:
            return lock.acquire(timeout=wait_s, check_interval=0.1, fail_when_locked=not wait_s)
        except AlreadyLocked:
            return None

    def held(self, lock):
        return not getattr(lock, "lost", False)  # `lost` was added in 4.2.0


class Portalocker(Common):
    """Uses portalocker's Redis lock with fencing tokens enabled."""

    promises = {"lease": "session", "survives": [], "tokens": "per-key"}
    options = {"fencing": True, "interrupt_on_lost": False}

    def release(self, lock):
        lost = lock.lost
        lock.release()
        return not lost

    def token(self, lock):
        return lock.fence_token


class Unfenced(Common):
    """Uses the lock without fencing tokens, which old releases lack."""

    def release(self, lock):
        lock.release()


class Patient(Unfenced):
    """Passes in its own Redis client, and waits 20 s before it considers a holder dead."""

    options = {"unavailable_timeout": 20}

    def __init__(self, server):
        self.connection = {
            "connection": redis.Redis(server.host, server.port, decode_responses=True, **redis_options(server))
        }
