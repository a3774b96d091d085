"""kazoo's lock on ZooKeeper, by a program that makes each lock once and uses it again."""

from kazoo.client import KazooClient
from kazoo.exceptions import LockTimeout


class Kept:
    server = "zookeeper"
    packages = ["kazoo==2.11.0"]
    promises = {"lease": "session", "session_timeout_s": 4, "survives": ["restart", "failover", "minority"]}

    def __init__(self, server):
        self.client = KazooClient(f"{server.host}:{server.port}", timeout=4)
        self.client.start()
        self.locks = {}

    def acquire(self, key, lease_s, wait_s):
        lock = self.locks.setdefault(key, self.client.Lock(f"/{key}"))
        try:
            if not lock.acquire(blocking=wait_s > 0, timeout=wait_s or None):
                return None
        except LockTimeout:
            return None
        lock.session = self.client.client_id
        return lock

    def release(self, lock):
        lock.release()

    def held(self, lock):
        return self.client.client_id == lock.session
