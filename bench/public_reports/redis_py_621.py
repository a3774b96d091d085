"""redis-py's lock as a context manager."""

import redis
from redis.exceptions import LockError


class RedisPyWith:
    server = "redis"
    packages = ["redis==2.10.6"]
    refused = LockError
    certain = LockError

    def __init__(self, server):
        self.redis = redis.StrictRedis(server.host, server.port)

    def lock(self, key, lease_s, wait_s):
        return self.redis.lock(key, timeout=lease_s, blocking_timeout=None if wait_s < 0 else wait_s)
