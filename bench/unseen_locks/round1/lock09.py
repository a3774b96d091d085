"""Guard writes to a ledger account. Storage rejects a write with an older token."""

import math
import random
import time
import uuid
from types import SimpleNamespace

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

TAKE = """
if not redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2]) then return 0 end
return redis.call('INCR', KEYS[2])
"""
RELEASE = """
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call('DEL', KEYS[1])
"""


class LedgerLock:
    server = "redis"
    packages = ["redis==8.2.1"]
    expected = redis.TimeoutError
    promises = {"lease": "ends", "tokens": "all-keys"}
    safe_for = ["threads", "fork"]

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
        name = f"ledger:lock:{key}"
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        while True:
            owner, sent = uuid.uuid4().hex, time.monotonic()
            fence = self.redis.eval(TAKE, 2, name, "ledger:fence", owner, math.ceil(lease_s * 1000))
            if fence:
                lock = SimpleNamespace(name=name, owner=owner, fence=fence)
                if time.monotonic() < sent + lease_s:
                    return lock
                self.release(lock)
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                return None
            time.sleep(min(left_s, random.uniform(0.01, 0.04)))

    def token(self, lock):
        return lock.fence

    def held(self, lock):
        return self.redis.get(lock.name) == lock.owner

    def release(self, lock):
        return self.redis.eval(RELEASE, 1, lock.name, lock.owner) == 1
