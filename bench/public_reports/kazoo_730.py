"""kazoo's Lock, with the default session timeout.

Report: https://github.com/python-zk/kazoo/issues/730
"""

from kazoo.client import KazooClient
from kazoo.exceptions import LockTimeout


class KazooLock:
    server = "zookeeper"
    packages = ["kazoo==2.9.0", "six==1.17.0"]
    promises = {"lease": "session", "session_timeout_s": 10}
    unpromised = ["answers"]
    refused = LockTimeout

    def __init__(self, server):
        self.client = KazooClient(",".join(f"{node.host}:{node.port}" for node in server.nodes))
        self.client.start()

    def acquire(self, key, lease_s, wait_s):
        lock = self.client.Lock(f"/{key}")
        return lock if lock.acquire(blocking=wait_s != 0, timeout=wait_s if wait_s > 0 else None) else None

    def release(self, lock):
        return lock.release()
