"""python-etcd's lock, on etcd's v2 API.

Report: https://github.com/jplana/python-etcd/issues/228
"""

import math

import etcd


class EtcdLock:
    server = "etcd_v2:EtcdV2"
    packages = ["python-etcd==0.4.5", "urllib3==1.26.20", "dnspython==2.7.0"]
    promises = {"clock": "wall"}  # The v2 store keeps each key's expiry as a date.
    unpromised = ["answers"]
    refused = etcd.EtcdLockExpired

    def __init__(self, server):
        self.client = etcd.Client(server.host, server.port)

    def acquire(self, key, lease_s, wait_s):
        lock = etcd.Lock(self.client, key)
        granted = lock.acquire(blocking=wait_s != 0, lock_ttl=math.ceil(lease_s), timeout=max(0, wait_s))
        return lock if granted else None

    def release(self, lock):
        lock.release()

    def held(self, lock):
        return lock.is_acquired
