"""redis-py's lock, with the wait given to `acquire`."""

import redis
from redis.exceptions import LockError


class RedisPy:
    server = "redis"
    packages = ["redis==2.10.1"]
    certain = LockError

    def __init__(self, server):
        self.redis = redis.StrictRedis(server.host, server.port)

    def acquire(self, key, lease_s, wait_s):
        lock = self.redis.lock(key, timeout=lease_s)
        granted = lock.acquire(blocking=wait_s != 0, blocking_timeout=wait_s if wait_s > 0 else None)
        return lock if granted else None

    def release(self, lock):
        lock.release()
