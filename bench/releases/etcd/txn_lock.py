"""A key that is created if absent, on an etcd lease. Its revision is the fencing token."""

import base64
import contextlib
import http.client
import json
import math
import time
from types import SimpleNamespace


def post(node, path, timeout=3, **body):
    connection = http.client.HTTPConnection(node.host, node.port, timeout=timeout)
    try:
        connection.request("POST", f"/v3/{path}", json.dumps(body))
        reply = connection.getresponse()
        answer = json.loads(reply.read())
    finally:
        connection.close()
    if reply.status != 200 or "error" in answer:
        raise OSError(f"{reply.status} {answer}")
    return answer


class Unrenewed:
    """Without renewals, the lock cannot meet the bug of `paused_leader.py`."""

    server = "etcd"
    compose = "compose.yaml"
    promises = {"tokens": "all-keys"}

    def __init__(self, server):
        self.node = server

    def acquire(self, key, lease_s, wait_s):
        key, end = base64.b64encode(key.encode()).decode(), time.monotonic() + wait_s
        while True:
            lease = post(self.node, "lease/grant", TTL=math.ceil(lease_s))["ID"]
            absent = {"key": key, "target": "CREATE", "create_revision": 0}
            answer = post(
                self.node, "kv/txn", compare=[absent], success=[{"request_put": {"key": key, "lease": lease}}]
            )
            if answer.get("succeeded"):
                return SimpleNamespace(key=key, lease=lease, token=int(answer["header"]["revision"]))
            self.revoke(lease)
            if time.monotonic() >= end:
                return None
            time.sleep(0.1)

    def release(self, lock):
        mine = {"key": lock.key, "target": "LEASE", "lease": lock.lease}
        answer = post(self.node, "kv/txn", compare=[mine], success=[{"request_delete_range": {"key": lock.key}}])
        self.revoke(lock.lease)
        return bool(answer.get("succeeded"))

    def revoke(self, lease):
        """Every election restarts all leases, so unused ones would pile up and then expire together."""
        with contextlib.suppress(OSError, http.client.HTTPException):
            post(self.node, "lease/revoke", timeout=1, ID=lease)

    def token(self, lock):
        return lock.token


class Plain(Unrenewed):
    def renew(self, lock):
        return int(post(self.node, "lease/keepalive", ID=lock.lease)["result"].get("TTL", 0)) > 0


class TxnLock(Plain):
    """The same lock with operators' commands."""

    compose = {
        "file": "compose.yaml",
        "commands": {
            "defrag": "etcdctl defrag",
            "compact": "etcdctl compact --physical $(etcdctl get x -w fields | sed -n 's/^.Revision. : //p')",
        },
    }
