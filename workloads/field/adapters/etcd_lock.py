"""etcd's own lock, by its gateway for JSON. The revision that created a lock's key is its fencing token."""

import base64
import json
import math
import time
import urllib.request


class EtcdLock:
    server = "etcd"
    promises = {"survives": ["restart", "failover", "minority"]}

    def __init__(self, server):
        self.url = f"http://{server.host}:{server.port}/v3/"

    def call(self, path, timeout=10, **body):
        request = urllib.request.Request(self.url + path, json.dumps(body).encode())
        return json.load(urllib.request.urlopen(request, timeout=timeout))

    def acquire(self, key, lease_s, wait_s):
        name = base64.b64encode(f"{key}/".encode()).decode()
        after = base64.b64encode(f"{key}0".encode()).decode()
        if not wait_s and self.call("kv/range", key=name, range_end=after, limit=1).get("kvs"):
            return None
        end = time.monotonic() + wait_s
        lease = self.call("lease/grant", TTL=math.ceil(lease_s))["ID"]
        try:
            lock = self.call("lock/lock", wait_s or 10, name=base64.b64encode(key.encode()).decode(), lease=lease)
        except TimeoutError:
            self.call("lease/revoke", ID=lease)
            return None
        # A lease runs from its grant, not from that of the lock: so it begins anew here, if it isn't over.
        self.call("lease/keepalive", ID=lease)
        if found := self.call("kv/range", key=lock["key"]).get("kvs"):
            return lock["key"], int(found[0]["create_revision"])
        # It was over, and etcd says "locked" all the same (etcd-lock-dead-lease): so queue again.
        return self.acquire(key, lease_s, max(0, end - time.monotonic()))

    def release(self, lock):
        return self.call("kv/deleterange", key=lock[0]).get("deleted") == "1"

    def token(self, lock):
        return lock[1]
