"""python-redis-lock with an explicit owner ID. It rejects a timeout above the lease, so waits have no limit."""

import math
import uuid

import redis
import redis_lock


class RedisLock:
    server = "redis"
    packages = ["python-redis-lock==3.1.0", "redis==2.10.6"]
    unpromised = ["timely"]
    certain = redis_lock.NotAcquired

    def __init__(self, server):
        self.redis = redis.StrictRedis(server.host, server.port)

    def acquire(self, key, lease_s, wait_s):
        lock = redis_lock.Lock(self.redis, key, expire=math.ceil(lease_s), id=uuid.uuid4().hex.encode())
        return lock if lock.acquire(blocking=wait_s != 0) else None

    def release(self, lock):
        lock.release()
