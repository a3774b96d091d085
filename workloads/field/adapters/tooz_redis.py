"""tooz's lock on Redis, renewed by heartbeats."""

import math

import tenacity
from tooz import coordination


class ToozRedis:
    server = "redis"
    packages = ["tooz==9.2.0", "redis==8.2.1"]
    promises = {"lease": "renewed"}

    def __init__(self, server):
        url = f"redis://{server.host}:{server.port}?lock_timeout={math.ceil(server.lease_s)}"
        self.coordinator = coordination.get_coordinator(url, server.client.encode())
        self.coordinator.start(start_heart=True)

    def acquire(self, key, lease_s, wait_s):
        lock = self.coordinator.get_lock(key.encode())
        try:
            return lock if lock.acquire(blocking=math.ceil(wait_s) or False) else None
        except tenacity.RetryError:
            return None

    def release(self, lock):
        return lock.release()

    def held(self, lock):
        return lock.is_still_owner()
