"""Hold a lock for the length of a video transcode, with a heartbeat thread."""

import logging
import math
import threading
import time
import uuid

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

log = logging.getLogger(__name__)

RELEASE = """
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call('DEL', KEYS[1])
"""
EXTEND = """
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call('PEXPIRE', KEYS[1], ARGV[2])
"""


class TranscodeLock:
    server = "redis"
    packages = ["redis==8.2.1"]
    expected = redis.TimeoutError
    promises = {"lease": "renewed"}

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
        claim = Claim(f"transcode:{key}", math.ceil(lease_s * 1000))
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        while not self.redis.set(claim.name, claim.owner, nx=True, px=claim.lease_ms):
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                return None
            time.sleep(min(left_s, 0.025))
        threading.Thread(target=self.heartbeat, args=(claim,), daemon=True).start()
        return claim

    def heartbeat(self, claim):
        while not claim.ended.wait(claim.lease_ms / 4000):
            try:
                if not self.redis.eval(EXTEND, 1, claim.name, claim.owner, claim.lease_ms):
                    claim.ended.set()
            except redis.RedisError as error:
                log.warning("The heartbeat for %s failed and will be retried: %s", claim.name, error)

    def held(self, claim):
        return not claim.ended.is_set()

    def release(self, claim):
        claim.ended.set()
        return self.redis.eval(RELEASE, 1, claim.name, claim.owner) == 1


class Claim:
    def __init__(self, name, lease_ms):
        self.name = name
        self.lease_ms = lease_ms
        self.owner = uuid.uuid4().hex
        self.ended = threading.Event()
