"""Redis locks that set an expiry without checking whose lock it is, and a correct one."""

import time
import uuid

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

IF_OWNER = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call({}) end return 0"


class Atomic:
    server = "redis"
    packages = ["redis==6.4.0"]

    def __init__(self, server):
        self.redis = redis.Redis(server.host, server.port, retry=Retry(NoBackoff(), 0))

    def acquire(self, key, lease_s, wait_s):
        lock, end = (key, uuid.uuid4().hex.encode(), int(lease_s * 1000)), time.monotonic() + wait_s
        while not self.attempt(*lock):
            if time.monotonic() >= end:
                return None
            time.sleep(0.05)
        return lock

    def attempt(self, key, owner, lease_ms):
        return self.redis.set(key, owner, nx=True, px=lease_ms)

    def renew(self, lock):
        return bool(self.redis.eval(IF_OWNER.format("'pexpire', KEYS[1], ARGV[2]"), 1, *lock))

    def release(self, lock):
        return bool(self.redis.eval(IF_OWNER.format("'del', KEYS[1]"), 1, *lock))


class GetThenExpire(Atomic):
    def renew(self, lock):
        key, owner, lease_ms = lock
        if self.redis.get(key) != owner:
            return False
        self.redis.pexpire(key, lease_ms)
        return True


class ContenderCapsExpiry(Atomic):
    """Mistake: to repair a key without an expiry, a refused client limits the holder's lease to its own."""

    def attempt(self, key, owner, lease_ms):
        if super().attempt(key, owner, lease_ms):
            return True
        self.redis.pexpire(key, lease_ms, lt=True)
        return False
