"""tooz's lock on ZooKeeper. The lock is released when the client's session ends."""

import math

from kazoo.exceptions import LockTimeout
from tooz import coordination


class ToozZookeeper:
    server = "zookeeper"
    packages = ["tooz==9.2.0", "kazoo==2.11.0"]
    promises = {"lease": "session", "session_timeout_s": 4, "survives": ["restart", "failover", "minority"]}

    def __init__(self, server):
        url = f"zookeeper://{server.host}:{server.port}?timeout=4"
        self.coordinator = coordination.get_coordinator(url, server.client.encode())
        self.coordinator.start(start_heart=True)

    def acquire(self, key, lease_s, wait_s):
        lock = self.coordinator.get_lock(key.encode())
        try:
            return lock if lock.acquire(blocking=math.ceil(wait_s) or False) else None
        except LockTimeout:
            return None

    def release(self, lock):
        return lock.release()

    def held(self, lock):
        return lock.is_still_owner()
