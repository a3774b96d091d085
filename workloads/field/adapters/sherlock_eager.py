"""sherlock's lock on Redis, by a program that wants to know soon when it is free."""

import math

import redis
import sherlock


class Eager:
    server = "redis"
    packages = ["sherlock==0.4.1", "redis==8.2.1"]
    retry_s = 0.0005

    def __init__(self, server):
        self.redis = redis.Redis(server.host, server.port)

    def acquire(self, key, lease_s, wait_s):
        options = {"expire": math.ceil(lease_s), "timeout": wait_s, "retry_interval": self.retry_s}
        lock = sherlock.RedisLock(key, client=self.redis, **options)
        try:
            return lock if lock.acquire(blocking=wait_s > 0) else None
        except sherlock.LockTimeoutException:
            return None

    def release(self, lock):
        lock.release()


class Patient(Eager):
    """By default it is asked for ten times a second."""

    retry_s = 0.1
