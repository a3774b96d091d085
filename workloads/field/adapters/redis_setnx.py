"""redis-py's Lock before 3.0, which used separate commands: SETNX and PEXPIRE, GET and DEL."""

import redis
from redis.lock import Lock


class SetNx:
    server = "redis"
    packages = ["redis==2.10.6"]
    python = "<3.12"  # redis 2.10 imports distutils, a module that 3.12 removed

    def __init__(self, server):
        self.redis = redis.StrictRedis(server.host, server.port)

    def acquire(self, key, lease_s, wait_s):
        lock = self.redis.lock(key, timeout=lease_s, lock_class=Lock)
        return lock if lock.acquire(blocking=wait_s > 0, blocking_timeout=wait_s) else None

    def release(self, lock):
        lock.release()
