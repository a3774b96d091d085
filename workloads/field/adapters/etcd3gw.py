"""etcd3gw's lock on etcd. Its `acquire` never waits, so the adapter polls."""

import math
import time

import etcd3gw


class Etcd3gw:
    server = "etcd"
    packages = ["etcd3gw==2.8.0"]

    def __init__(self, server):
        self.client = etcd3gw.client(server.host, server.port)

    def acquire(self, key, lease_s, wait_s):
        lock, end = self.client.lock(key, ttl=math.ceil(lease_s)), time.monotonic() + wait_s
        while not lock.acquire():
            if time.monotonic() >= end:
                return None
            time.sleep(0.1)
        return lock

    def release(self, lock):
        return lock.release()


class With(Etcd3gw):
    """Acquires and releases the lock through its context manager, as a `with` statement does."""

    unpromised = ["answers", "second-release"]

    def acquire(self, key, lease_s, wait_s):
        return self.client.lock(key, ttl=math.ceil(lease_s)).__enter__()

    def release(self, lock):
        lock.__exit__(None, None, None)
