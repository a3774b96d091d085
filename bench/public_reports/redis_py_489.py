"""redis-py's lock, which threads may share."""

import redis


class RedisPy:
    server = "redis"
    packages = ["redis==2.10.1"]
    safe_for = ["threads"]
    certain = redis.exceptions.LockError

    def __init__(self, server):
        self.redis = redis.StrictRedis(server.host, server.port)
        self.locks = {}

    def acquire(self, key, lease_s, wait_s):
        lock = self.locks.setdefault((key, lease_s), self.redis.lock(key, timeout=lease_s))
        lock.blocking_timeout = None if wait_s < 0 else wait_s
        return lock if lock.acquire(blocking=wait_s != 0) else None

    def release(self, lock):
        lock.release()
