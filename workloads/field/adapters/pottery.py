"""pottery's Redlock on independent Redis servers."""

import redis
from _access import redis_options
from pottery import Redlock
from pottery.exceptions import ReleaseUnlockedLock


class Pottery:
    server = "redis-independent"
    packages = ["pottery==3.0.1", "redis==8.2.1"]
    promises = {"survives": ["restart", "minority"]}
    certain = (ReleaseUnlockedLock,)

    def __init__(self, server):
        self.masters = {redis.Redis(node.host, node.port, **redis_options(server)) for node in server.nodes}

    def acquire(self, key, lease_s, wait_s):
        lock = Redlock(key=key, masters=self.masters, auto_release_time=lease_s)
        return lock if lock.acquire(blocking=wait_s > 0, timeout=wait_s or -1) else None

    def release(self, lock):
        lock.release()
