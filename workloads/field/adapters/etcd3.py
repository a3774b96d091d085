"""python-etcd3's lock on etcd."""

import math

import etcd3


class Etcd3:
    server = "etcd"
    packages = ["etcd3==0.12.0", "tenacity==6.1.0", "protobuf==3.20.3"]

    def __init__(self, server):
        self.client = etcd3.client(server.host, server.port)

    def acquire(self, key, lease_s, wait_s):
        lock = self.client.lock(key, ttl=math.ceil(lease_s))
        return lock if lock.acquire(timeout=wait_s) else None

    def release(self, lock):
        return lock.release()


class With(Etcd3):
    """Acquires and releases the lock through its context manager, as a `with` statement does."""

    unpromised = ["answers", "timely", "second-release"]

    def acquire(self, key, lease_s, wait_s):
        return self.client.lock(key, ttl=math.ceil(lease_s)).__enter__()

    def release(self, lock):
        lock.__exit__(None, None, None)
