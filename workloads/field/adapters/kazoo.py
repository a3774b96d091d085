"""kazoo's lock on ZooKeeper. It belongs to its client's session; its node's number is a fencing token."""

from kazoo.client import KazooClient
from kazoo.exceptions import LockTimeout, SessionExpiredError


class Kazoo:
    server = "zookeeper"
    packages = ["kazoo==2.11.0"]
    promises = {"lease": "session", "session_timeout_s": 4, "survives": ["restart", "failover", "minority"]}

    def __init__(self, server):
        nodes = ",".join(f"{node.host}:{node.port}" for node in server.nodes)
        self.client = KazooClient(nodes, timeout=4)
        self.client.start()

    def acquire(self, key, lease_s, wait_s):
        lock = self.client.Lock(f"/{key}")
        try:
            if not lock.acquire(blocking=wait_s > 0, timeout=wait_s or None):
                return None
        except LockTimeout:
            return None
        lock.session = self.client.client_id
        return lock

    def release(self, lock):
        lock.release()
        if not self.held(lock):  # kazoo is content when the lock's node is gone, and so was the lock, perhaps long ago
            raise SessionExpiredError

    def held(self, lock):
        return self.client.client_id == lock.session

    def token(self, lock):
        return int(lock.node[-10:])
