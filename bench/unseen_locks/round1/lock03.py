"""Keep two workers from importing the same supplier feed."""

import math
import random
import time
import uuid

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

RELEASE = """
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call('DEL', KEYS[1])
"""


class FeedLock:
    server = "redis"
    packages = ["redis==8.2.1"]
    expected = redis.TimeoutError
    promises = {"lease": "ends"}
    safe_for = ["threads"]

    def __init__(self, server):
        self.redis = redis.Redis(
            server.host,
            server.port,
            socket_timeout=1,
            socket_connect_timeout=1,
            retry=Retry(NoBackoff(), 0),
            decode_responses=True,
        )

    def acquire(self, key, lease_s, wait_s):
        name, owner = f"feed-lock:{key}", uuid.uuid4().hex
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        while not self.claim(name, owner, math.ceil(lease_s * 1000)):
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                return None
            time.sleep(min(left_s, random.uniform(0.01, 0.04)))
        return name, owner

    def claim(self, name, owner, lease_ms):
        if not self.redis.setnx(name, owner):
            return False
        self.redis.pexpire(name, lease_ms)
        return True

    def release(self, lock):
        name, owner = lock
        return self.redis.eval(RELEASE, 1, name, owner) == 1
