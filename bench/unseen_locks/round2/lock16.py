"""Data pipeline: one consumer per partition. Consumers call `held` before each commit."""

import math
import random
import threading
import time
import uuid
from types import SimpleNamespace

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

EXTEND = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('PEXPIRE', KEYS[1], ARGV[2]) end return 0"
UNLOCK = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0"


class PartitionLock:
    server = "redis"
    packages = ["redis==8.2.1"]
    promises = {"lease": "renewed"}

    def __init__(self, server):
        self.client = server.client
        self.redis = redis.Redis(
            server.host, server.port, socket_timeout=1, socket_connect_timeout=1, retry=Retry(NoBackoff(), 0)
        )

    def acquire(self, key, lease_s, wait_s):
        claim = SimpleNamespace(name=f"partition:{key}", owner=uuid.uuid4().hex, ended=threading.Event())
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        while True:
            claim.valid_until = time.monotonic() + lease_s
            if self.redis.set(claim.name, claim.owner, nx=True, px=math.ceil(lease_s * 1000)):
                threading.Thread(target=self._watchdog, args=(claim, lease_s), daemon=True).start()
                return claim
            if time.monotonic() >= deadline:
                return None
            time.sleep(random.uniform(0.01, 0.05))

    def held(self, claim):
        return not claim.ended.is_set() and time.monotonic() < claim.valid_until

    def release(self, claim):
        claim.ended.set()
        return self.redis.eval(UNLOCK, 1, claim.name, claim.owner) == 1

    def _watchdog(self, claim, lease_s):
        while not claim.ended.wait(lease_s / 4):
            sent = time.monotonic()
            try:
                alive = self._heartbeat(claim, math.ceil(lease_s * 1000))
            except redis.RedisError:
                continue
            if alive:
                claim.valid_until = sent + lease_s
            else:
                claim.ended.set()

    def _heartbeat(self, claim, lease_ms):
        # The lag monitor's presence key shares the round trip.
        with self.redis.pipeline(transaction=False) as pipe:
            pipe.eval(EXTEND, 1, claim.name, claim.owner, lease_ms)
            pipe.set(f"consumer:{self.client}", claim.name, px=lease_ms)
            return pipe.execute()[-1]
