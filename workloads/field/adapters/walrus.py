"""walrus's lock on Redis. It has no wait limit, so the adapter polls."""

import time

import walrus
from _access import redis_options


class Walrus:
    server = "redis"
    packages = ["walrus==0.9.8", "redis==8.2.1"]

    def __init__(self, server):
        self.database = walrus.Database(host=server.host, port=server.port, **redis_options(server))

    def acquire(self, key, lease_s, wait_s):
        lock, end = self.database.lock(key, ttl=int(lease_s * 1000)), time.monotonic() + wait_s
        while not lock.acquire(block=False):
            if time.monotonic() >= end:
                return None
            time.sleep(0.1)
        return lock

    def release(self, lock):
        return lock.release()


class Blocking(Walrus):
    """Calls walrus's blocking acquire, which has no timeout, as `with lock:` does."""

    unpromised = ["timely"]

    def acquire(self, key, lease_s, wait_s):
        lock = self.database.lock(key, ttl=int(lease_s * 1000))
        return lock if lock.acquire(block=wait_s > 0) else None
