"""redis-semaphore with two permits and one long-lived object per name, as in its README."""

import math

import redis
from redis_semaphore import Semaphore


class RedisSemaphore:
    server = "redis"
    packages = ["redis-semaphore==0.1.0", "redis==2.10.6"]
    promises = {"permits": 2, "lease": "never"}
    unpromised = ["timely"]  # The shortest wait is 1 s, because a timeout of 0 means no limit.

    def __init__(self, server):
        self.redis = redis.Redis(server.host, server.port)
        self.semaphores = {}

    def acquire(self, key, lease_s, wait_s):
        if key not in self.semaphores:
            self.semaphores[key] = Semaphore(self.redis, count=2, namespace=key)
        semaphore = self.semaphores[key]
        timeout = 0 if wait_s < 0 else max(1, math.ceil(wait_s))
        return None if semaphore.acquire(timeout=timeout) is None else semaphore

    def release(self, semaphore):
        return semaphore.release() is not False
