"""Hold a tenant's lock during a backup, with a thread that extends the lease."""

import math
import threading
import time
import uuid
from types import SimpleNamespace

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

RELEASE = """
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call('DEL', KEYS[1])
"""
EXTEND = """
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call('PEXPIRE', KEYS[1], ARGV[2])
"""


class BackupLock:
    server = "redis"
    packages = ["redis==8.2.1"]
    expected = redis.TimeoutError
    promises = {"lease": "renewed"}
    safe_for = ["threads"]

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
        name, owner = f"backup:{key}", uuid.uuid4().hex
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        while True:
            sent = time.monotonic()
            if self.redis.set(name, owner, nx=True, px=math.ceil(lease_s * 1000)):
                break
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                return None
            time.sleep(min(left_s, 0.025))
        lock = SimpleNamespace(name=name, owner=owner, lease_s=lease_s, confirmed=sent, ended=threading.Event())
        threading.Thread(target=self.extend, args=(lock,), daemon=True).start()
        return lock

    def extend(self, lock):
        due = lock.confirmed + lock.lease_s / 4
        while not lock.ended.wait(max(0, due - time.monotonic())) and self.held(lock):
            sent = time.monotonic()
            try:
                extended = self.redis.eval(EXTEND, 1, lock.name, lock.owner, math.ceil(lock.lease_s * 1000))
            except redis.RedisError:
                due = time.monotonic() + 0.1
                continue
            if extended:
                lock.confirmed, due = sent, sent + lock.lease_s / 4
            else:
                lock.ended.set()

    def held(self, lock):
        if time.monotonic() >= lock.confirmed + lock.lease_s * 0.95:
            lock.ended.set()
        return not lock.ended.is_set()

    def release(self, lock):
        lock.ended.set()
        return self.redis.eval(RELEASE, 1, lock.name, lock.owner) == 1
