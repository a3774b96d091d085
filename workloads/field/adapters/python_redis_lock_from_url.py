"""python-redis-lock's Lock, with a client that is made from a URL."""

import math

import redis
import redis_lock


class FromUrl:
    server = "redis"
    packages = ["python-redis-lock==4.0.1", "redis==8.2.1"]
    promises = {"lease": "renewed"}
    certain = (redis_lock.NotAcquired, redis_lock.AlreadyStarted)

    def __init__(self, server):
        self.redis = redis.Redis.from_url(f"redis://{server.host}:{server.port}/0")

    def acquire(self, key, lease_s, wait_s):
        lock = redis_lock.Lock(self.redis, key, expire=math.ceil(lease_s), auto_renewal=True)
        return lock if lock.acquire(blocking=wait_s > 0, timeout=math.ceil(wait_s) or None) else None

    def release(self, lock):
        lock.release()
