"""Queue the compactions of a table with ephemeral sequential znodes."""

import contextlib
import hashlib
import threading
import time
import uuid

from kazoo.client import KazooClient
from kazoo.exceptions import KazooException, NoNodeError
from kazoo.handlers.threading import KazooTimeoutError


class CompactionLock:
    server = "zookeeper"
    packages = ["kazoo==2.10.0"]
    expected = KazooTimeoutError
    promises = {"lease": "session", "session_timeout_s": 4}

    def __init__(self, server):
        self.zk = KazooClient(",".join(f"{node.host}:{node.port}" for node in server.nodes), timeout=4)
        self.zk.start(timeout=30)

    def acquire(self, key, lease_s, wait_s):
        folder = f"/compactions/{hashlib.sha256(key.encode()).hexdigest()}"
        owner, started, granted = uuid.uuid4().hex, time.monotonic(), False
        try:
            self.zk.ensure_path_async(folder).get(timeout=1)
            node = self.zk.create_async(f"{folder}/{owner}-", ephemeral=True, sequence=True).get(timeout=1)
            queue = sorted(self.zk.get_children_async(folder).get(timeout=1), key=lambda child: child[-10:])
            place = queue.index(node.rpartition("/")[2])
            left_s = None if wait_s < 0 else max(0, started + wait_s - time.monotonic())
            granted = place == 0 or self.wait_for(f"{folder}/{queue[place - 1]}", left_s)
            return (folder, owner, node) if granted else None
        finally:
            if not granted:
                self.withdraw(folder, owner)

    def wait_for(self, node, limit_s):
        gone = threading.Event()
        if not self.zk.exists_async(node, watch=lambda _event: gone.set()).get(timeout=1):
            return True
        return gone.wait(limit_s) and not self.zk.exists_async(node).get(timeout=1)

    def held(self, lock):
        return self.zk.connected and self.zk.exists_async(lock[2]).get(timeout=1) is not None

    def release(self, lock):
        folder, owner, node = lock
        try:
            self.zk.delete_async(node).get(timeout=1)
        except NoNodeError:
            return False
        except (KazooException, KazooTimeoutError):
            self.withdraw(folder, owner)
            raise
        return True

    def withdraw(self, folder, owner):
        thread = threading.Thread(target=self.remove_nodes, args=(folder, owner), daemon=True)
        thread.start()
        thread.join(0.2)

    def remove_nodes(self, folder, owner):
        while True:
            with contextlib.suppress(KazooException):
                self.zk.sync(folder)
                for child in self.zk.get_children(folder) if self.zk.exists(folder) else []:
                    if child.startswith(owner):
                        self.zk.delete(f"{folder}/{child}")
                return
            time.sleep(0.2)
