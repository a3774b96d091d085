"""tooz's lock on etcd, renewed by heartbeats. This driver does not implement `is_still_owner`."""

import math

import tenacity
from tooz import coordination


class ToozEtcd:
    """Reuses one lock object per key."""

    server = "etcd"
    packages = ["tooz==9.2.0", "etcd3gw==2.8.0"]
    promises = {"lease": "renewed"}
    safe_for = ["threads"]  # Characteristics.DISTRIBUTED_ACROSS_THREADS

    def __init__(self, server):
        url = f"etcd3+http://{server.host}:{server.port}?lock_timeout={math.ceil(server.lease_s)}"
        self.coordinator = coordination.get_coordinator(url, server.client.encode())
        self.coordinator.start(start_heart=True)
        self.locks = {}

    def lock_for(self, key):
        return self.locks.setdefault(key, self.coordinator.get_lock(key.encode()))

    def acquire(self, key, lease_s, wait_s):
        lock = self.lock_for(key)
        try:
            return lock if lock.acquire(blocking=math.ceil(wait_s) or False) else None
        except tenacity.RetryError:
            return None

    def release(self, lock):
        return lock.release()


class Apart(ToozEtcd):
    """Uses a new lock object for each acquire."""

    def lock_for(self, key):
        return self.coordinator.get_lock(key.encode())
