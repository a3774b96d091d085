"""redis-py's first lock, which stores its expiry time and either blocks without a limit or does not wait."""

import redis


class RedisPy:
    server = "redis"
    packages = ["redis==2.8.0"]
    unpromised = ["timely", "answers", "clocks"]
    certain = ValueError

    def __init__(self, server):
        self.redis = redis.StrictRedis(server.host, server.port)

    def acquire(self, key, lease_s, wait_s):
        lock = self.redis.lock(key, timeout=lease_s)
        return lock if lock.acquire(blocking=wait_s != 0) else None

    def release(self, lock):
        lock.release()
