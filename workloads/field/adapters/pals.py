"""PALs' read and write locks on PostgreSQL. Each lock has a pooled connection and ends with it."""

import pals
from _access import postgresql_url


class Pals:
    server = "postgresql"
    packages = ["pals==0.4.0", "sqlalchemy==2.0.51", "psycopg[binary]==3.3.10"]
    promises = {"lease": "session", "survives": []}

    def __init__(self, server):
        self.locker = pals.Locker("fencepost", postgresql_url(server))

    def acquire(self, key, lease_s, wait_s, shared=False):
        lock = self.locker.lock(key, shared=shared)
        return lock if lock.acquire(blocking=wait_s > 0, acquire_timeout=round(wait_s * 1000)) else None

    def acquire_shared(self, key, lease_s, wait_s):
        return self.acquire(key, lease_s, wait_s, shared=True)

    def release(self, lock):
        return lock.release()
