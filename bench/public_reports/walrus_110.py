"""walrus's lock, which either blocks without a limit or does not wait."""

import math

import walrus


class Walrus:
    server = "redis"
    packages = ["walrus==0.8.0", "redis==3.3.11"]
    unpromised = ["timely"]

    def __init__(self, server):
        self.database = walrus.Database(host=server.host, port=server.port)

    def acquire(self, key, lease_s, wait_s):
        lock = self.database.lock(key, ttl=math.ceil(lease_s * 1000))
        return lock if lock.acquire(block=wait_s != 0) else None

    def release(self, lock):
        return lock.release()
