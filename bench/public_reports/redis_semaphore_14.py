"""redis-semaphore with two permits that expire. The holder keeps only its token, and returns it with `signal`."""

import redis
from redis_semaphore import NotAvailable, Semaphore


class RedisSemaphore:
    server = "redis"
    packages = ["redis-semaphore==0.2.2", "redis==5.0.8"]
    promises = {"permits": 2}
    unpromised = ["answers"]
    refused = NotAvailable

    def __init__(self, server):
        self.redis = redis.Redis(server.host, server.port)

    def acquire(self, key, lease_s, wait_s):
        semaphore = Semaphore(self.redis, count=2, namespace=key, stale_client_timeout=lease_s, blocking=wait_s != 0)
        return key, semaphore.acquire(timeout=max(0, wait_s))

    def release(self, permit):
        key, token = permit
        Semaphore(self.redis, count=2, namespace=key).signal(token)
