"""Shipping: a carrier's API allows three concurrent sessions per account."""

import math
import random
import time
import uuid

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

PERMITS = 3
PRUNE = """
local clock = redis.call('TIME')
local now = clock[1] * 1000 + math.floor(clock[2] / 1000)
redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', now - 1)
"""
ENTER = """
if redis.call('ZCARD', KEYS[1]) >= tonumber(ARGV[3]) then return 0 end
redis.call('ZADD', KEYS[1], now + ARGV[2], ARGV[1])
-- Accounts that go quiet must not leave keys behind.
if redis.call('PTTL', KEYS[1]) < 0 then redis.call('PEXPIRE', KEYS[1], ARGV[2] * 2) end
return 1
"""
LEAVE = "return redis.call('ZREM', KEYS[1], ARGV[1])"


class CarrierSessions:
    server = "redis"
    packages = ["redis==8.2.1"]
    promises = {"permits": 3}
    safe_for = ["threads"]

    def __init__(self, server):
        client = redis.Redis(
            server.host, server.port, socket_timeout=1, socket_connect_timeout=1, retry=Retry(NoBackoff(), 0)
        )
        self.enter = client.register_script(PRUNE + ENTER)
        self.leave = client.register_script(PRUNE + LEAVE)

    def acquire(self, key, lease_s, wait_s):
        name, session = f"carrier:{key}", uuid.uuid4().hex
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        backoff_s = 0.01
        while not self.enter([name], [session, math.ceil(lease_s * 1000), PERMITS]):
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                return None
            time.sleep(min(left_s, random.uniform(0, backoff_s)))
            backoff_s = min(backoff_s * 2, 0.1)
        return name, session

    def release(self, permit):
        name, session = permit
        return self.leave([name], [session]) == 1
