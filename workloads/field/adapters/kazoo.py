"""kazoo's lock on ZooKeeper, released when the session ends. The znode's sequence number is the fencing token."""

import functools

from kazoo.client import KazooClient
from kazoo.exceptions import LockTimeout, SessionExpiredError


class Kazoo:
    server = "zookeeper"
    packages = ["kazoo==2.11.0"]
    promises = {"lease": "session", "session_timeout_s": 4, "survives": ["restart", "failover", "minority"]}

    def __init__(self, server):
        nodes = ",".join(f"{node.host}:{node.port}" for node in server.nodes)
        self.client = KazooClient(nodes, timeout=self.promises["session_timeout_s"])
        self.client.start()

    def lock_for(self, key):
        return self.client.Lock(f"/{key}")

    def acquire(self, key, lease_s, wait_s):
        lock = self.lock_for(key)
        try:
            if not lock.acquire(blocking=wait_s > 0, timeout=wait_s or None):
                return None
        except LockTimeout:
            return None
        lock.session = self.client.client_id
        return lock

    def release(self, lock):
        lock.release()
        if not self.held(lock):  # kazoo's release succeeds even if the lock was lost with the session
            raise SessionExpiredError

    def held(self, lock):
        return self.client.client_id == lock.session

    def token(self, lock):
        return int(lock.node[-10:])


class LongSession(Kazoo):
    """Uses kazoo's default session timeout."""

    promises = {"lease": "session", "session_timeout_s": 10, "survives": ["restart", "failover", "minority"]}


class Kept(Kazoo):
    """Reuses one lock object per key instead of creating one for each acquire."""

    lock_for = functools.cache(Kazoo.lock_for)

    def release(self, lock):
        lock.release()
        return self.held(lock)
