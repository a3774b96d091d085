"""redlock's context manager on one server. It tries three times, and takes no timeout."""

import math

from redlock.lock import RedLockError, RedLockFactory


class RedLock:
    server = "redis"
    packages = ["redlock==1.0.0", "redis==2.10.6"]
    unpromised = ["timely", "answers"]
    refused = RedLockError

    def __init__(self, server):
        self.factory = RedLockFactory([{"host": server.host, "port": server.port}])

    def lock(self, key, lease_s, wait_s):
        return self.factory.create_lock(key, ttl=math.ceil(lease_s * 1000))
