"""tooz's lock on PostgreSQL, with realistic lock names. This driver does not implement `is_still_owner`."""

import math

import tenacity
from tooz import coordination

NAMES = {"k1": "tenant-11", "k2": "tenant-100", "k3": "tenant-101"}


class ToozPostgresql:
    server = "postgresql"
    packages = ["tooz==9.2.0", "psycopg2-binary==2.9.13"]
    promises = {"lease": "session", "survives": []}

    def __init__(self, server):
        url = f"postgresql://postgres@{server.host}:{server.port}?dbname=postgres"
        self.coordinator = coordination.get_coordinator(url, server.client.encode())
        self.coordinator.start()

    def acquire(self, key, lease_s, wait_s):
        lock = self.coordinator.get_lock(NAMES.get(key, key).encode())
        try:
            return lock if lock.acquire(blocking=math.ceil(wait_s) or False) else None
        except tenacity.RetryError:
            return None

    def release(self, lock):
        return lock.release()
