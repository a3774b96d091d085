"""A Redis lock whose second release frees another client's lock, but only once per server, like a rare race."""

import time
import uuid

import redis

UNLOCK = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end"


class Once:
    server = "redis"
    packages = ["redis==5.3.1"]

    def __init__(self, server):
        self.redis = redis.Redis(server.host, server.port)
        self.released = set()

    def acquire(self, key, lease_s, wait_s):
        owner, deadline = uuid.uuid4().hex, time.monotonic() + wait_s
        while not self.redis.set(key, owner, nx=True, px=round(lease_s * 1000)):
            if time.monotonic() >= deadline:
                return None
            time.sleep(0.1)
        return key, owner

    def release(self, lock):
        if lock in self.released and self.redis.set("race-was-hit", 1, nx=True):
            return bool(self.redis.delete(lock[0]))  # the bug
        self.released.add(lock)
        return bool(self.redis.eval(UNLOCK, 1, *lock))
