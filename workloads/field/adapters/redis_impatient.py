"""redis-py's Lock without a time-out, on a client that waits for half a second for each reply."""

import redis


class Impatient:
    server = "redis"
    packages = ["redis==8.2.1"]
    promises = {"lease": "never"}

    def __init__(self, server):
        self.redis = redis.Redis(server.host, server.port, socket_timeout=0.5)

    def acquire(self, key, lease_s, wait_s):
        lock = self.redis.lock(key)
        return lock if lock.acquire(blocking=wait_s > 0, blocking_timeout=wait_s) else None

    def release(self, lock):
        lock.release()
