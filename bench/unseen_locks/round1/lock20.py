"""Allow at most three concurrent calls to a partner's API."""

import math
import random
import time
import uuid

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

PERMITS = 3

NOW = """
local clock = redis.call('TIME')
local now = clock[1] * 1000 + math.floor(clock[2] / 1000)
redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', now - 1)
"""
TAKE = """
local taken = redis.call('ZCARD', KEYS[1])
if taken >= tonumber(ARGV[3]) then return 0 end
redis.call('ZADD', KEYS[1], now + ARGV[2], ARGV[1])
if taken == 0 then redis.call('PEXPIRE', KEYS[1], ARGV[2]) end
return 1
"""
RETURN = "return redis.call('ZREM', KEYS[1], ARGV[1])"


class PartnerSemaphore:
    """A sorted set of holders, scored by the end of their lease on the server's clock."""

    server = "redis"
    packages = ["redis==8.2.1"]
    expected = redis.TimeoutError
    promises = {"lease": "ends", "permits": 3}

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
        name, owner = f"permits:{key}", uuid.uuid4().hex
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        while not self.redis.eval(NOW + TAKE, 1, name, owner, math.ceil(lease_s * 1000), PERMITS):
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                return None
            time.sleep(min(left_s, random.uniform(0.01, 0.04)))
        return name, owner

    def release(self, permit):
        name, owner = permit
        return self.redis.eval(NOW + RETURN, 1, name, owner) == 1
