"""sherlock's lock on Redis."""

import math

import redis
import sherlock
from _access import redis_options


class Sherlock:
    server = "redis"
    packages = ["sherlock==0.4.1", "redis==8.2.1"]
    retry_s = 0.05

    def __init__(self, server):
        self.redis = redis.Redis(server.host, server.port, **redis_options(server))

    def acquire(self, key, lease_s, wait_s):
        lock = sherlock.RedisLock(
            key, client=self.redis, expire=self.expire(lease_s), timeout=wait_s, retry_interval=self.retry_s
        )
        try:
            return lock if lock.acquire(blocking=wait_s > 0) else None
        except sherlock.LockTimeoutException:
            return None

    def expire(self, lease_s):
        return lease_s if lease_s % 1 else int(lease_s)

    def release(self, lock):
        lock.release()

    def renew(self, lock):
        return lock.renew()


class WithoutExpiry(Sherlock):
    """Passes `expire=None`, which is documented as no expiry."""

    promises = {"lease": "never"}

    def expire(self, lease_s):
        return None


class Patient(Sherlock):
    """Polls at the default interval, and rounds the lease up to whole seconds."""

    retry_s = 0.1

    def expire(self, lease_s):
        return math.ceil(lease_s)


class Eager(Patient):
    """Retries a blocked acquire every 0.5 ms, instead of sherlock's default of 100 ms."""

    retry_s = 0.0005
