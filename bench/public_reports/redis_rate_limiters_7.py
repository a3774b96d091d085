"""The semaphore of redis-rate-limiters, with one permit and the lease as its expiry."""

import math

import redis
from limiters import MaxSleepExceededError, SyncSemaphore


class RateLimiters:
    server = "redis"
    packages = ["redis-rate-limiters==0.2.0", "redis==4.5.5", "pydantic==1.10.9"]
    unpromised = ["answers"]
    refused = MaxSleepExceededError

    def __init__(self, server):
        self.redis = redis.Redis(server.host, server.port)

    def lock(self, key, lease_s, wait_s):
        max_sleep = 0 if wait_s < 0 else max(wait_s, 0.1)  # 0 means no limit.
        return SyncSemaphore(
            name=key, capacity=1, max_sleep=max_sleep, expiry=math.ceil(lease_s), connection=self.redis
        )
