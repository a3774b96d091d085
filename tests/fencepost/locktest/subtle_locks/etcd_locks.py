"""A correct lock on etcd, and variants with one defect each. It is a key that is created if absent, on a lease."""

import base64
import http.client
import json
import math
import time


class EtcdLock:
    server = "etcd"

    def __init__(self, server):
        self.node = server

    def post(self, path, **body):
        connection = http.client.HTTPConnection(self.node.host, self.node.port, timeout=3)
        try:
            connection.request("POST", f"/v3/{path}", json.dumps(body))
            reply = connection.getresponse()
            answer = json.loads(reply.read())
        finally:
            connection.close()
        if reply.status != 200:
            raise OSError(f"{reply.status} {answer}")
        return answer

    def entry(self, key, lease):
        return {"key": key, "value": base64.b64encode(lease.encode()).decode(), "lease": lease}

    def acquire(self, key, lease_s, wait_s):
        key, end = base64.b64encode(key.encode()).decode(), time.monotonic() + wait_s
        while True:
            entry = self.entry(key, self.post("lease/grant", TTL=math.ceil(lease_s))["ID"])
            absent = {"key": key, "target": "CREATE", "create_revision": 0}
            if self.post("kv/txn", compare=[absent], success=[{"request_put": entry}]).get("succeeded"):
                return entry
            if time.monotonic() >= end:
                return None
            time.sleep(0.1)

    def release(self, entry):
        mine = {"key": entry["key"], "target": "VALUE", "value": entry["value"]}
        delete = {"request_delete_range": {"key": entry["key"]}}
        return bool(self.post("kv/txn", compare=[mine], success=[delete]).get("succeeded"))


class NeverExpires(EtcdLock):
    """The key is not attached to its lease, so a dead holder or a lost reply blocks it for ever."""

    def entry(self, key, lease):
        return super().entry(key, lease) | {"lease": 0}


class Breaker(EtcdLock):
    """After one error, a circuit breaker fails every call for a minute, although the cluster is healthy again."""

    open_until = 0

    def post(self, path, **body):
        if time.monotonic() < self.open_until:
            raise OSError("the circuit is open")
        try:
            return super().post(path, **body)
        except Exception:
            self.open_until = time.monotonic() + 60
            raise


class RepeatsTokens(EtcdLock):
    """The token is the key's version, which starts again at 1 whenever the key is created."""

    promises = {"tokens": "per-key"}

    def acquire(self, key, lease_s, wait_s):
        entry = super().acquire(key, lease_s, wait_s)
        return entry and entry | {"version": int(self.post("kv/range", key=entry["key"])["kvs"][0]["version"])}

    def token(self, entry):
        return entry["version"]


class OnSlowEtcd(EtcdLock):
    server = "etcd_servers:Slow"


class OnStuckEtcd(EtcdLock):
    server = "etcd_servers:Stuck"


class OnForgetfulEtcd(EtcdLock):
    server = "etcd_servers:Forgetful"


class OnPanickingEtcd(EtcdLock):
    server = "etcd_servers:Panicking"
