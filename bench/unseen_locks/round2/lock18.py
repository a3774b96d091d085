"""Payouts: one transfer per merchant. The bank gateway checks the fencing token."""

import itertools
import math
import random
import time
import uuid

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

# The keys are the lock, this call's receipt and the token counter.
TAKE = """
if tonumber(redis.call('GET', KEYS[2]) or 0) >= tonumber(ARGV[3]) then return 0 end
local owner = redis.call('GET', KEYS[1])
if owner and owner ~= ARGV[1] then return 0 end
redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2])
redis.call('SET', KEYS[2], ARGV[3], 'EX', 3600)
return redis.call('INCR', KEYS[3])
"""
DROP = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0"


class MerchantLock:
    server = "redis"
    packages = ["redis==8.2.1"]
    promises = {"tokens": "per-key"}
    safe_for = ["threads"]

    def __init__(self, server):
        self.redis = redis.Redis(
            server.host, server.port, socket_timeout=1, socket_connect_timeout=1, retry=Retry(NoBackoff(), 0)
        )

    def acquire(self, key, lease_s, wait_s):
        owner = uuid.uuid4().hex
        keys = f"payout:lock:{key}", f"payout:receipt:{owner}", "payout:fence"
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        failure = None
        for attempt in itertools.count(1):
            try:
                if fence := self.redis.eval(TAKE, 3, *keys, owner, math.ceil(lease_s * 1000), attempt):
                    return {"name": keys[0], "owner": owner, "fence": fence}
            except (redis.ConnectionError, redis.TimeoutError) as error:
                failure = error
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                break
            time.sleep(min(left_s, random.uniform(0.01, 0.05)))
        if failure:
            raise failure
        return None

    def token(self, lock):
        return lock["fence"]

    def held(self, lock):
        return self.redis.get(lock["name"]) == lock["owner"].encode()

    def release(self, lock):
        return self.redis.eval(DROP, 1, lock["name"], lock["owner"]) == 1
