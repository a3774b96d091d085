"""Lock a service during a rollout, through etcd's HTTP gateway."""

import base64
import contextlib
import math
import time
from types import SimpleNamespace

import requests


class RolloutLock:
    server = "etcd"
    packages = ["requests==2.32.5"]
    expected = requests.Timeout
    promises = {"lease": "ends", "tokens": "all-keys"}

    def __init__(self, server):
        self.url = f"http://{server.host}:{server.port}/v3"
        self.http = requests.Session()
        self.http.trust_env = False

    def acquire(self, key, lease_s, wait_s):
        name = base64.b64encode(f"/rollouts/{key}".encode()).decode()
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        while (lock := self.attempt(name, lease_s)) is None:
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                return None
            time.sleep(min(left_s, 0.05))
        return lock

    def attempt(self, name, lease_s):
        if self.post("kv/range", key=name).get("kvs"):
            return None
        lease = self.post("lease/grant", TTL=math.ceil(lease_s))["ID"]
        reply = self.post(
            "kv/txn",
            compare=[{"key": name, "target": "CREATE", "create_revision": 0}],
            success=[{"request_put": {"key": name, "lease": lease}}],
        )
        if reply.get("succeeded"):
            return SimpleNamespace(name=name, lease=lease, revision=int(reply["header"]["revision"]))
        self.revoke(lease)
        return None

    def token(self, lock):
        return lock.revision

    def renew(self, lock):
        reply = self.post("lease/keepalive", ID=lock.lease)
        if "error" in reply:
            raise requests.HTTPError(reply["error"])
        return reply["result"].get("ID") == lock.lease

    def release(self, lock):
        reply = self.post(
            "kv/txn",
            compare=[{"key": lock.name, "target": "CREATE", "create_revision": lock.revision}],
            success=[{"request_delete_range": {"key": lock.name}}],
        )
        self.revoke(lock.lease)
        return reply.get("succeeded", False)

    def revoke(self, lease):
        with contextlib.suppress(requests.RequestException):
            self.post("lease/revoke", ID=lease)

    def post(self, path, **body):
        response = self.http.post(f"{self.url}/{path}", json=body, timeout=1)
        response.raise_for_status()
        return response.json()
