"""kazoo's semaphore on ZooKeeper. A permit ends with the client's session."""

from kazoo.client import KazooClient
from kazoo.exceptions import LockTimeout


class KazooSemaphore:
    server = "zookeeper"
    packages = ["kazoo==2.11.0"]
    promises = {
        "permits": 3,
        "lease": "session",
        "session_timeout_s": 4,
        "survives": ["restart", "failover", "minority"],
    }

    def __init__(self, server):
        self.client = KazooClient(",".join(f"{node.host}:{node.port}" for node in server.nodes), timeout=4)
        self.client.start()

    def acquire(self, key, lease_s, wait_s):
        permit = self.client.Semaphore(f"/{key}", max_leases=self.promises["permits"])
        try:
            if not permit.acquire(blocking=wait_s > 0, timeout=wait_s or None):
                return None
        except LockTimeout:
            return None
        permit.session = self.client.client_id
        return permit

    def release(self, permit):
        permit.release()

    def held(self, permit):
        return self.client.client_id == permit.session
