"""portalocker's lock on Redis, as it is in old releases as well: without fencing tokens."""

import redis
from portalocker import RedisLock
from portalocker.exceptions import AlreadyLocked


class Unfenced:
    server = "redis"
    packages = ["portalocker[redis]==4.5.0", "redis==8.2.1"]
    promises = {"lease": "session", "survives": []}

    def __init__(self, server):
        self.options = {"redis_kwargs": {"host": server.host, "port": server.port}}

    def acquire(self, key, lease_s, wait_s):
        lock = RedisLock(key, **self.options)
        try:
            return lock.acquire(timeout=wait_s, check_interval=0.1, fail_when_locked=not wait_s)
        except AlreadyLocked:
            return None

    def release(self, lock):
        lock.release()

    def held(self, lock):
        return not getattr(lock, "lost", False)  # before 4.2.0 there is nothing that tells


class Patient(Unfenced):
    """On the program's own client, and with so much patience that nobody is taken for dead."""

    def __init__(self, server):
        client = redis.Redis(server.host, server.port, decode_responses=True)
        self.options = {"connection": client, "unavailable_timeout": 20}
