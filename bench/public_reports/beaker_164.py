"""Beaker's RedisSynchronizer, with its expiry set to the lease.

Report: https://github.com/bbangert/beaker/pull/164
"""

import math

from beaker.ext.redisnm import RedisSynchronizer


class Beaker:
    server = "redis"
    packages = ["Beaker==1.10.0", "redis==2.10.6", "setuptools==75.8.0"]
    unpromised = ["answers", "timely", "second-release"]  # A wait has no limit.

    def __init__(self, server):
        self.url = f"redis://{server.host}:{server.port}/0"

    def acquire(self, key, lease_s, wait_s):
        lock = RedisSynchronizer(key, self.url)
        lock.LOCK_EXPIRATION = math.ceil(lease_s)
        return lock if lock.acquire_write_lock(wait=wait_s != 0) else None

    def release(self, lock):
        lock.release_write_lock()
