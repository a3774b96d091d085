"""Shows, without Fencepost, that a deposed leader confirms a lost write while it receives a snapshot.

python deposed_leader.py [--control]

Three nodes run on loopback with PySyncObj's default settings. The control takes no snapshot. Exits with 1 on the bug.
"""

import os
import sys
import time

from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf, replicated
from pysyncobj.transport import TCPTransport

ADDRESSES = [f"127.0.0.1:{port}" for port in (24321, 24322, 24323)]
isolated = set()


class Network(TCPTransport):
    def send(self, node, message):
        return bool(isolated & {node.id, self._selfNode.id}) or super().send(node, message)


class Table(SyncObj):
    def __init__(self, me):
        peers = [address for address in ADDRESSES if address != me]
        super().__init__(me, peers, SyncObjConf(autoTick=False), transportClass=Network)
        self.owners = {}

    @replicated
    def acquire(self, key, owner):
        return self.owners.setdefault(key, owner) == owner


def until(condition):
    deadline = time.monotonic() + 30
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError
        for node in nodes:
            node.doTick(0.002)
    return result


def acquire(node, key, owner):
    """Return a list that gets whether the lock was granted."""
    answers = []
    node.acquire(key, owner, callback=lambda granted, error: answers.append(granted and error == FAIL_REASON.SUCCESS))
    return answers


def granted(node, key, owner):
    answers = acquire(node, key, owner)
    return until(lambda: answers)[0]


nodes = [Table(address) for address in ADDRESSES]
old = until(lambda: next((node for node in nodes if node._isLeader()), None))
for number in range(30):  # so much state that a snapshot does not arrive in one read
    assert granted(nodes[number % 3], number, os.urandom(15_000).hex())
isolated.add(old.selfNode.id)
first = acquire(old, "lock", "first")
new = until(lambda: next((node for node in nodes if node._isLeader() and node is not old), None))
assert all(granted(new, key, "second") for key in ("lock", "a", "b"))
if "--control" not in sys.argv:
    new.forceLogCompaction()
    until(lambda: new._getRaftLogSize() <= 2)
isolated.clear()
until(lambda: old.owners.get("lock") == "second")
print("both clients were granted the lock" if any(first) else "only one client was granted the lock")
sys.exit(any(first))
