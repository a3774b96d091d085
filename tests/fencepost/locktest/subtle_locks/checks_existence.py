"""A Redis lock with two bugs in its handling of a SET whose outcome is unknown."""

import time
import uuid

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

RELEASE = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0"


class ChecksExistence:
    server = "redis"
    packages = ["redis==8.1.0"]

    def __init__(self, server):
        self.redis = redis.Redis(server.host, server.port, socket_timeout=1, retry=Retry(NoBackoff(), 0))

    def acquire(self, key, lease_s, wait_s):
        token, end = uuid.uuid4().hex, time.monotonic() + wait_s
        try:
            while not self.redis.set(key, token, nx=True, px=round(lease_s * 1000)):
                if time.monotonic() >= end:
                    return None
                time.sleep(0.1)
        except (redis.ConnectionError, redis.TimeoutError):
            if not self.landed(key):
                return None  # Mistake: a SET that timed out may still arrive.
        return key, token

    def landed(self, key):
        return self.redis.exists(key)  # Mistake: the key may be another client's.

    def release(self, lock):
        return bool(self.redis.eval(RELEASE, 1, *lock))
