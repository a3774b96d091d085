"""Serialize changes to a shopping cart across web workers."""

import math
import secrets
import time

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry


class CartLock:
    server = "redis"
    packages = ["redis==8.2.1"]
    expected = redis.TimeoutError
    promises = {"lease": "ends"}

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
        name, owner = f"cart:{key}:lock", secrets.token_hex(16)
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        backoff_s = 0.005
        while not self.redis.set(name, owner, nx=True, px=math.ceil(lease_s * 1000)):
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                return None
            time.sleep(min(left_s, backoff_s))
            backoff_s = min(backoff_s * 2, 0.05)
        return name, owner

    def held(self, lock):
        name, owner = lock
        return self.redis.get(name) == owner

    def release(self, lock):
        if not self.held(lock):
            return False
        return self.redis.delete(lock[0]) == 1
