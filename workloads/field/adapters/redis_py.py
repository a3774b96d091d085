"""redis-py's Lock, with a lease."""

import redis
from _access import redis_options


class RedisPy:
    server = "redis"
    packages = ["redis==8.2.1"]
    certain = (redis.exceptions.LockNotOwnedError,)

    def __init__(self, server):
        self.redis = redis.Redis(server.host, server.port, **redis_options(server))

    def acquire(self, key, lease_s, wait_s):
        lock = self.redis.lock(key, timeout=lease_s)
        return lock if lock.acquire(blocking=wait_s > 0, blocking_timeout=wait_s) else None

    def release(self, lock):
        lock.release()

    def renew(self, lock):
        return lock.reacquire()

    def held(self, lock):
        return lock.owned()


class WithoutTimeout(RedisPy):
    """By default a lock has no time-out, and stays until it is released."""

    promises = {"lease": "never"}

    def acquire(self, key, lease_s, wait_s):
        lock = self.redis.lock(key)
        return lock if lock.acquire(blocking=wait_s > 0, blocking_timeout=wait_s) else None
