"""Job scheduler: a job runs on one worker. The dashboard shows the key's value as that worker."""

import math
import os
import random
import time
import uuid

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

CLAIM = """
local worker = redis.call('GET', KEYS[1])
if worker and worker ~= ARGV[1] then return 0 end
redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2])
return 1
"""
EXTEND = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('PEXPIRE', KEYS[1], ARGV[2]) end return 0"
FINISH = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0"


class JobLock:
    server = "redis"
    packages = ["redis==8.2.1"]
    unpromised = ["second-release"]

    def __init__(self, server):
        self.redis = redis.Redis(
            server.host, server.port, socket_timeout=0.75, socket_connect_timeout=1, retry=Retry(NoBackoff(), 0)
        )
        self.worker = f"{server.client}/{os.getpid()}/{uuid.uuid4().hex}"
        self.running = set()

    def acquire(self, key, lease_s, wait_s):
        name, lease_ms = f"job:{key}", math.ceil(lease_s * 1000)
        if name in self.running:
            return None
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        # After a timeout, a worker can claim its own job again without waiting for the lease to end.
        while not self.redis.eval(CLAIM, 1, name, self.worker, lease_ms):
            if time.monotonic() >= deadline:
                return None
            time.sleep(random.uniform(0.01, 0.05))
        self.running.add(name)
        return name, lease_ms

    def renew(self, lock):
        name, lease_ms = lock
        if self.redis.eval(EXTEND, 1, name, self.worker, lease_ms):
            return True
        self.running.discard(name)
        return False

    def release(self, lock):
        name, _ = lock
        self.running.discard(name)
        return self.redis.eval(FINISH, 1, name, self.worker) == 1
