"""kazoo's read and write locks on ZooKeeper. They end with the client's session."""

from kazoo.client import KazooClient
from kazoo.exceptions import LockTimeout


class KazooReadWrite:
    server = "zookeeper"
    packages = ["kazoo==2.11.0"]
    promises = {"lease": "session", "session_timeout_s": 4, "survives": ["restart", "failover", "minority"]}

    def __init__(self, server):
        self.client = KazooClient(",".join(f"{node.host}:{node.port}" for node in server.nodes), timeout=4)
        self.client.start()

    def acquire(self, key, lease_s, wait_s):
        return self.taken(self.client.WriteLock(f"/{key}"), wait_s)

    def acquire_shared(self, key, lease_s, wait_s):
        return self.taken(self.client.ReadLock(f"/{key}"), wait_s)

    def taken(self, lock, wait_s):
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
