"""kazoo's ReadLock and WriteLock, with the default session timeout."""

from kazoo.client import KazooClient
from kazoo.exceptions import LockTimeout


class ReadWriteLock:
    server = "zookeeper"
    packages = ["kazoo==2.8.0", "six==1.17.0"]
    promises = {"lease": "session", "session_timeout_s": 10, "shared": True}
    unpromised = ["answers"]
    refused = LockTimeout

    def __init__(self, server):
        self.client = KazooClient(",".join(f"{node.host}:{node.port}" for node in server.nodes))
        self.client.start()

    def acquire(self, key, lease_s, wait_s):
        return self.take(self.client.WriteLock(f"/{key}"), wait_s)

    def acquire_shared(self, key, lease_s, wait_s):
        return self.take(self.client.ReadLock(f"/{key}"), wait_s)

    def take(self, lock, wait_s):
        return lock if lock.acquire(blocking=wait_s != 0, timeout=wait_s if wait_s > 0 else None) else None

    def release(self, lock):
        return lock.release()
