"""Locks on Redis that several clients may have at once, kept and broken."""

import time

import redis

#: Adds who asks to those who have it, unless there are as many as may; whose lease is over has it no more.
TAKE = """
redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, ARGV[1])
if redis.call('ZCARD', KEYS[1]) >= tonumber(ARGV[2]) then return 0 end
return redis.call('ZADD', KEYS[1], ARGV[1] + ARGV[3], ARGV[4])
"""


class Semaphore:
    server = "redis"
    packages = ["redis==8.2.1"]
    promises = {"permits": 2}
    permits = 2

    def __init__(self, server):
        self.redis, self.client, self.count = redis.Redis(server.host, server.port), server.client, 0

    def acquire(self, key, lease_s, wait_s):
        self.count += 1
        name, end = f"{self.client}/{self.count}", time.monotonic() + wait_s
        while not self.redis.eval(TAKE, 1, key, time.time(), self.permits, lease_s, name):
            if time.monotonic() >= end:
                return None
            time.sleep(0.02)
        return key, name

    def release(self, permit):
        return bool(self.redis.zrem(*permit))


class OneTooMany(Semaphore):
    permits = 3


class ReadersOnly(Semaphore):
    """A program that takes a reader's lock to write."""

    promises = {"shared": True}
    permits = 100

    def acquire_shared(self, key, lease_s, wait_s):
        return self.acquire(key, lease_s, wait_s)
