"""python-redis-lock with automatic renewal. It rejects a timeout above the lease, so waits have no limit."""

import math

import redis
import redis_lock


class RedisLock:
    server = "redis"
    packages = ["python-redis-lock==3.0.0", "redis==2.10.6"]
    promises = {"lease": "renewed"}
    unpromised = ["timely"]
    certain = redis_lock.NotAcquired

    def __init__(self, server):
        self.redis = redis.StrictRedis(server.host, server.port)

    def acquire(self, key, lease_s, wait_s):
        lock = redis_lock.Lock(self.redis, key, expire=math.ceil(lease_s), auto_renewal=True)
        return lock if lock.acquire(blocking=wait_s != 0) else None

    def release(self, lock):
        lock.release()
