"""Deployments: one rollout per service, through etcd's HTTP gateway."""

import base64
import contextlib
import math
import random
import time
import uuid

import requests


class RolloutLock:
    server = "etcd"
    packages = ["requests==2.32.5"]
    promises = {"tokens": "per-key"}

    def __init__(self, server):
        self.url = f"http://{server.host}:{server.port}/v3"
        self.http = requests.Session()

    def acquire(self, key, lease_s, wait_s):
        name, owner = encode(f"/rollouts/{key}"), encode(uuid.uuid4().hex)
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        lease = None
        while True:
            # Each grant is a Raft write, so attempts share one.
            lease = lease or self._post("lease/grant", TTL=math.ceil(lease_s))["ID"]
            try:
                reply = self._post(
                    "kv/txn",
                    compare=[{"key": name, "target": "CREATE", "result": "EQUAL", "create_revision": 0}],
                    success=[{"request_put": {"key": name, "value": owner, "lease": lease}}],
                )
            except requests.HTTPError as error:
                if "lease not found" not in error.response.text:
                    raise
                lease = None
                continue
            if reply.get("succeeded"):
                return {"name": name, "owner": owner, "lease": lease, "revision": int(reply["header"]["revision"])}
            if time.monotonic() >= deadline:
                self._revoke(lease)
                return None
            time.sleep(random.uniform(0.03, 0.08))

    def token(self, lock):
        return lock["revision"]

    def release(self, lock):
        reply = self._post(
            "kv/txn",
            compare=[{"key": lock["name"], "target": "VALUE", "result": "EQUAL", "value": lock["owner"]}],
            success=[{"request_delete_range": {"key": lock["name"]}}],
        )
        self._revoke(lock["lease"])
        return bool(reply.get("succeeded"))

    def _revoke(self, lease):
        with contextlib.suppress(requests.RequestException):
            self._post("lease/revoke", ID=lease)

    def _post(self, path, **body):
        response = self.http.post(f"{self.url}/{path}", json=body, timeout=1.5)
        response.raise_for_status()
        return response.json()


def encode(text):
    return base64.b64encode(text.encode()).decode()
