"""Session locks on ZooKeeper and etcd that grant a held lock once after a failover, if PLANTED names a directory.

For half of the keys the first grant stays alive, and for the others it is deleted. A file KIND.KEY records each case.
"""

import base64
import contextlib
import http.client
import json
import os
import re
import threading
import time
import uuid
import zlib
from pathlib import Path

SESSION_S = 10
#: A grant that no server knows.
PHANTOM = "phantom"


def planted_kind(key):
    """Return the bug that this key gets now, if any. A control lock gets none, because it is not a second holder."""
    if not os.environ.get("PLANTED") or re.search(r"w[0-9a-f]{8}-", key):
        return None
    kind = ("alive", "deleted")[zlib.crc32(key.encode()) % 2]
    try:
        Path(os.environ["PLANTED"], f"{kind}.{key}").touch(exist_ok=False)
    except FileExistsError:
        return None
    return kind


class PlantedLock:
    unpromised = ["answers"]

    def acquire(self, key, lease_s, wait_s):
        end, owner = time.monotonic() + wait_s, uuid.uuid4().hex
        while not self.create(key, owner):
            kind = self.predates_leader(key) and planted_kind(key)
            if kind == "alive":
                return PHANTOM
            if kind == "deleted":
                self.delete(key)
            elif time.monotonic() >= end:
                return None
            else:
                time.sleep(0.1)
        return key, owner

    def release(self, lock):
        if lock != PHANTOM:
            self.delete(*lock)


class OnZooKeeper(PlantedLock):
    server = "zookeeper"
    packages = ["kazoo==2.10.0"]
    promises = {"lease": "session", "session_timeout_s": 10}

    def __init__(self, server):
        from kazoo import client, exceptions

        self.errors = exceptions
        retry = {"max_tries": -1, "max_delay": 0.3}
        self.zk = client.KazooClient(f"{server.host}:{server.port}", SESSION_S, connection_retry=retry)
        self.zk.start_async().wait(SESSION_S)

    def create(self, key, owner):
        with contextlib.suppress(self.errors.NodeExistsError):
            return self.zk.create(f"/{key}", owner.encode(), ephemeral=True)

    def predates_leader(self, key):
        node = self.zk.exists(f"/{key}")
        return node and node.czxid >> 32 < self.zk.last_zxid >> 32  # the upper half is the leader's epoch

    def delete(self, key, owner=None):
        with contextlib.suppress(self.errors.NoNodeError):
            self.zk.sync(f"/{key}")
            if owner is None or self.zk.get(f"/{key}")[0].decode() == owner:
                self.zk.delete(f"/{key}")


def encoded(text):
    return base64.b64encode(text.encode()).decode()


class OnEtcd(PlantedLock):
    """All locks of a client are attached to one lease, which a thread keeps alive."""

    server = "etcd"
    promises = {"lease": "session", "session_timeout_s": 10, "session": "per-client"}

    def __init__(self, server):
        self.node, self.lease, self.term = server, None, 0
        threading.Thread(target=self.keep_alive, daemon=True).start()

    def post(self, path, **body):
        with contextlib.closing(http.client.HTTPConnection(self.node.host, self.node.port, timeout=2)) as connection:
            connection.request("POST", f"/v3/{path}", json.dumps(body))
            answer = json.loads(connection.getresponse().read())
        if "error" in answer or "code" in answer:
            raise OSError(answer)
        self.term = int(answer.get("header", {}).get("raft_term", self.term))
        return answer

    def keep_alive(self):
        while True:
            time.sleep(1)
            with contextlib.suppress(OSError, http.client.HTTPException):
                if self.lease and int(self.post("lease/keepalive", ID=self.lease)["result"].get("TTL", 0)) <= 0:
                    self.lease = None

    def create(self, key, owner):
        lease = self.lease = self.lease or self.post("lease/grant", TTL=SESSION_S)["ID"]
        self.post("kv/range", key=encoded(key))  # for the current term
        values = {key: owner, f"{key}/term": str(self.term)}
        puts = [{"request_put": {"key": encoded(at), "value": encoded(values[at]), "lease": lease}} for at in values]
        absent = {"key": encoded(key), "target": "CREATE", "create_revision": 0}
        return self.post("kv/txn", compare=[absent], success=puts).get("succeeded")

    def predates_leader(self, key):
        found = self.post("kv/range", key=encoded(f"{key}/term")).get("kvs")
        return found and int(base64.b64decode(found[0]["value"])) < self.term

    def delete(self, key, owner=None):
        mine = [{"key": encoded(key), "target": "VALUE", "value": encoded(owner)}] if owner else []
        deletes = [{"request_delete_range": {"key": encoded(at)}} for at in (key, f"{key}/term")]
        self.post("kv/txn", compare=mine, success=deletes)
