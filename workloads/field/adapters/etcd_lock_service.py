"""etcd's lock service, used as documented, through its JSON gateway."""

import functools
import math

from _etcd_gateway import encoded, gateway


class EtcdLockService:
    server = "etcd"
    promises = {"survives": ["restart", "failover", "minority"]}
    unpromised = ["answers", "timely"]

    def __init__(self, server):
        self.call = gateway(server)

    def lease(self, lease_s):
        return self.call("lease/grant", TTL=math.ceil(lease_s))["ID"]

    def acquire(self, key, lease_s, wait_s):
        lease = self.lease(lease_s)
        lock = self.call("lock/lock", wait_s or 10, name=encoded(key), lease=lease)["key"]
        self.call("lease/keepalive", ID=lease)  # the lease has been running during the wait
        return lock

    def release(self, lock):
        self.call("lock/unlock", key=lock)


class OneLease(EtcdLockService):
    """Attaches all of a client's locks to one etcd lease."""

    lease = functools.cache(EtcdLockService.lease)


class NoLease(EtcdLockService):
    """Locks without passing a lease ID, so etcd creates its own lease of 60 s."""

    def lease(self, lease_s):
        return 0
