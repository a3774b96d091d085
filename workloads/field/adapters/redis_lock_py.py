"""redis-lock-py's lock, whose waiters subscribe to release messages."""

import math

import redis
from _access import redis_options
from redis_lock import RedisLock
from redis_lock.exceptions import LockNotOwnedError


class RedisLockPy:
    server = "redis"
    packages = ["redis-lock-py==1.3.0", "redis==8.2.1"]
    certain = (LockNotOwnedError,)

    def __init__(self, server):
        self.redis = redis.Redis(server.host, server.port, **redis_options(server))

    def acquire(self, key, lease_s, wait_s):
        # The library rejects a timeout of 0.
        lock = RedisLock(self.redis, key, blocking_timeout=wait_s or 0.05, expire_timeout=math.ceil(lease_s))
        return lock if lock.acquire() else None

    def release(self, lock):
        lock.release()
