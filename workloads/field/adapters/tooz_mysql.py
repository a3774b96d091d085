"""tooz's lock on MariaDB. It ends with its connection. This driver does not implement `is_still_owner`."""

import math

import tenacity
from tooz import coordination


class ToozMysql:
    server = "mariadb"
    packages = ["tooz==9.2.0", "pymysql==1.2.4"]
    promises = {"lease": "session", "survives": []}

    def __init__(self, server):
        url = f"mysql://root@{server.host}:{server.port}/mysql"
        self.coordinator = coordination.get_coordinator(url, server.client.encode())
        self.coordinator.start()

    def acquire(self, key, lease_s, wait_s):
        lock = self.coordinator.get_lock(key.encode())
        try:
            return lock if lock.acquire(blocking=math.ceil(wait_s) or False) else None
        except tenacity.RetryError:
            return None

    def release(self, lock):
        return lock.release()
