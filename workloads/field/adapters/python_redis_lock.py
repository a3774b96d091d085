"""python-redis-lock's Lock with automatic renewal."""

import math

import redis
import redis_lock
from _access import redis_options, redis_url


class PythonRedisLock:
    server = "redis"
    packages = ["python-redis-lock==4.0.1", "redis==8.2.1"]
    promises = {"lease": "renewed"}
    certain = (redis_lock.NotAcquired, redis_lock.AlreadyStarted)

    def __init__(self, server):
        self.redis = redis.Redis(server.host, server.port, **redis_options(server))

    def lock_for(self, key, lease_s):
        return redis_lock.Lock(self.redis, key, expire=math.ceil(lease_s), auto_renewal=True)

    def acquire(self, key, lease_s, wait_s):
        lock = self.lock_for(key, lease_s)
        return lock if lock.acquire(blocking=wait_s > 0, timeout=math.ceil(wait_s) or None) else None

    def release(self, lock):
        lock.release()


class Redis5(PythonRedisLock):
    packages = ["python-redis-lock==4.0.1", "redis==5.3.1"]


class Redis4(PythonRedisLock):
    packages = ["python-redis-lock==4.0.1", "redis==4.6.0"]


class FromUrl(PythonRedisLock):
    """Uses a client from `from_url`, which does not retry commands."""

    def __init__(self, server):
        self.redis = redis.Redis.from_url(redis_url(server))


class Kept(PythonRedisLock):
    """Reuses one lock object per key instead of creating one for each acquire."""

    def __init__(self, server):
        super().__init__(server)
        self.locks = {}

    def lock_for(self, key, lease_s):
        return self.locks.setdefault(key, super().lock_for(key, lease_s))
