"""etcd's own lock through its JSON gateway. The revision that created the lock's key is the fencing token."""

import math
import time

from _etcd_gateway import encoded, gateway

#: The service has no try-lock. A caller that finds the lock free, and then loses the race for it, waits this long.
RACE_S = 2


class EtcdLock:
    server = "etcd"
    promises = {"survives": ["restart", "failover", "minority"]}

    def __init__(self, server):
        self.call = gateway(server)

    def acquire(self, key, lease_s, wait_s):
        if not wait_s and self.call("kv/range", key=encoded(f"{key}/"), range_end=encoded(f"{key}0"), limit=1).get(
            "kvs"
        ):
            return None
        end = time.monotonic() + wait_s
        lease = self.call("lease/grant", TTL=math.ceil(lease_s))["ID"]
        try:
            lock = self.call("lock/lock", wait_s or RACE_S, name=encoded(key), lease=lease)
        except TimeoutError:
            self.call("lease/revoke", ID=lease)
            return None
        # The lease has been running during the wait, so restart it.
        self.call("lease/keepalive", ID=lease)
        if found := self.call("kv/range", key=lock["key"]).get("kvs"):
            return lock["key"], int(found[0]["create_revision"])
        # etcd 3.4 reports success even if the lease expired during the wait (etcd-lock-dead-lease).
        return self.acquire(key, lease_s, max(0, end - time.monotonic()))

    def release(self, lock):
        return self.call("kv/deleterange", key=lock[0]).get("deleted") == "1"

    def token(self, lock):
        return lock[1]
