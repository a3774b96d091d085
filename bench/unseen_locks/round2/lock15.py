"""Search indexing: one compaction per shard. A waiter watches only its predecessor, which avoids a herd."""

import hashlib
import threading
import time

from kazoo.client import KazooClient
from kazoo.exceptions import NoNodeError

CALL_S = 2


class ShardLock:
    server = "zookeeper"
    packages = ["kazoo==2.10.0"]
    promises = {"lease": "session", "session_timeout_s": 4}

    def __init__(self, server):
        self.hosts = f"{server.host}:{server.port}"
        self.idle = []

    def acquire(self, key, lease_s, wait_s):
        deadline = None if wait_s < 0 else time.monotonic() + wait_s
        parent = f"/compactions/{hashlib.sha256(key.encode()).hexdigest()}"
        zk = self.idle.pop() if self.idle else KazooClient(self.hosts, timeout=4)
        try:
            zk.start(timeout=CALL_S)
            node = zk.create_async(f"{parent}/n-", ephemeral=True, sequence=True, makepath=True).get(timeout=CALL_S)
            if self._await_turn(zk, parent, node, deadline):
                return {"zk": zk, "node": node}
        except BaseException:
            discard(zk)
            raise
        self._leave(zk, node)
        return None

    def release(self, lock):
        zk = lock.pop("zk", None)
        return zk is not None and self._leave(zk, lock["node"])

    def _await_turn(self, zk, parent, node, deadline):
        queue = sorted(zk.get_children_async(parent).get(timeout=CALL_S))
        position = queue.index(node.rpartition("/")[2])
        if position == 0:
            return True
        ahead = f"{parent}/{queue[position - 1]}"
        changed = threading.Event()
        while zk.exists_async(ahead, watch=lambda _: changed.set()).get(timeout=CALL_S):
            if not changed.wait(None if deadline is None else max(0, deadline - time.monotonic())):
                return False
            changed.clear()
        return zk.exists_async(node).get(timeout=CALL_S) is not None

    def _leave(self, zk, node):
        try:
            deleted = zk.delete_async(node).get(timeout=CALL_S)
        except NoNodeError:
            deleted = False
        except BaseException:
            discard(zk)
            raise
        self.idle.append(zk)
        return bool(deleted)


def discard(zk):
    """End the session in the background, which removes any node that it created."""

    def stop():
        zk.stop()
        zk.close()

    threading.Thread(target=stop, daemon=True).start()
