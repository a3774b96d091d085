"""Transcoding: one worker per asset, however long the encode takes."""

import math
import random
import secrets
import threading
import time
from types import SimpleNamespace

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

EXTEND = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('PEXPIRE', KEYS[1], ARGV[2]) end return 0"
UNLOCK = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0"
TRUSTED_SHARE = 0.95  # The rest of the lease allows for clock drift.


class AssetLock:
    server = "redis"
    packages = ["redis==8.2.1"]
    promises = {"lease": "renewed"}
    safe_for = ["threads"]

    def __init__(self, server):
        self.redis = redis.Redis(
            server.host, server.port, socket_timeout=1, socket_connect_timeout=1, retry=Retry(NoBackoff(), 0)
        )

    def acquire(self, key, lease_s, wait_s):
        job = SimpleNamespace(name=f"asset:{key}", owner=secrets.token_hex(16), lease_s=lease_s, done=threading.Event())
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        while True:
            sent = time.monotonic()
            if self.redis.set(job.name, job.owner, nx=True, px=math.ceil(lease_s * 1000)):
                job.valid_until = sent + lease_s * TRUSTED_SHARE
                threading.Thread(target=self._keep_alive, args=(job, sent), daemon=True).start()
                return job
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                return None
            time.sleep(min(left_s, random.uniform(0.01, 0.05)))

    def held(self, job):
        return not job.done.is_set() and time.monotonic() < job.valid_until

    def release(self, job):
        job.done.set()
        return self.redis.eval(UNLOCK, 1, job.name, job.owner) == 1

    def _keep_alive(self, job, sent):
        due = sent + job.lease_s / 4
        while not job.done.wait(max(0, due - time.monotonic())):
            sent = time.monotonic()
            try:
                extended = self.redis.eval(EXTEND, 1, job.name, job.owner, math.ceil(job.lease_s * 1000))
            except (redis.RedisError, OSError):
                due = sent + 0.05
                continue
            if not extended:
                job.done.set()
                return
            job.valid_until = sent + job.lease_s * TRUSTED_SHARE
            due = sent + job.lease_s / 4
