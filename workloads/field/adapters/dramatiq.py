"""dramatiq's mutex on Redis: a concurrency limit of one. It never waits."""

from _access import redis_url
from dramatiq.rate_limits import ConcurrentRateLimiter
from dramatiq.rate_limits.backends import RedisBackend


class Dramatiq:
    server = "redis"
    packages = ["dramatiq==2.2.1", "redis==8.2.1"]
    unpromised = ["answers", "timely", "second-release"]

    def __init__(self, server):
        self.backend = RedisBackend(url=redis_url(server))

    def acquire(self, key, lease_s, wait_s):
        mutex = ConcurrentRateLimiter(self.backend, key, limit=1, ttl=round(lease_s * 1000))
        inside = mutex.acquire(raise_on_failure=False)
        return inside if inside.__enter__() else None

    def release(self, inside):
        inside.__exit__(None, None, None)
