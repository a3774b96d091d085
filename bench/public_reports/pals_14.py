"""PALs' advisory lock, with one long-lived object per name, as in its README."""

import math

import pals


class Pals:
    server = "postgresql"
    packages = ["PALs==0.3.0", "SQLAlchemy==1.3.19", "psycopg2-binary==2.9.10"]
    promises = {"lease": "session"}

    def __init__(self, server):
        url = f"postgresql://postgres@{server.host}:{server.port}/postgres"
        self.locker = pals.Locker("app", url, acquire_timeout_default=0)  # 0 means no limit.
        self.locks = {}

    def acquire(self, key, lease_s, wait_s):
        if key not in self.locks:
            self.locks[key] = self.locker.lock(key)
        lock = self.locks[key]
        return lock if lock.acquire(blocking=wait_s != 0, acquire_timeout=max(0, math.ceil(wait_s * 1000))) else None

    def release(self, lock):
        return lock.release()
