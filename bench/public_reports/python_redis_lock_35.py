"""python-redis-lock with automatic renewal."""

import math

import redis
import redis_lock


class PythonRedisLock:
    server = "redis"
    packages = ["python-redis-lock==2.3.0", "redis==2.10.6"]
    promises = {"lease": "renewed"}
    unpromised = ["answers", "timely"]  # A timeout is whole seconds, and at most `expire`.
    certain = redis_lock.NotAcquired

    def __init__(self, server):
        self.redis = redis.StrictRedis(server.host, server.port)

    def acquire(self, key, lease_s, wait_s):
        expire = math.ceil(lease_s)
        lock = redis_lock.Lock(self.redis, key, expire=expire, auto_renewal=True)
        timeout = math.ceil(wait_s) if 0 < wait_s <= expire else None
        return lock if lock.acquire(blocking=wait_s != 0, timeout=timeout) else None

    def release(self, lock):
        lock.release()
