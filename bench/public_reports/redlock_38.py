"""redlock on one server, with one long-lived object per name, like a `threading.Lock`. It takes no timeout."""

import math

from redlock import RedLockFactory


class RedLock:
    server = "redis"
    packages = ["redlock==1.2.0", "redis==3.5.3"]
    unpromised = ["timely", "answers"]

    def __init__(self, server):
        self.factory = RedLockFactory([{"host": server.host, "port": server.port}])
        self.locks = {}

    def acquire(self, key, lease_s, wait_s):
        if (key, lease_s) not in self.locks:
            self.locks[key, lease_s] = self.factory.create_lock(key, ttl=math.ceil(lease_s * 1000))
        lock = self.locks[key, lease_s]
        return lock if lock.acquire() else None

    def release(self, lock):
        lock.release()
