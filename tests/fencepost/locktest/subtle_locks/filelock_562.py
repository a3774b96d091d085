"""filelock: the reader-writer lock for network file systems."""

import filelock


class SoftReadWrite:
    server = "files"
    packages = ["filelock==3.29.3"]
    promises = {"lease": "renewed", "shared": True}
    unpromised = ["answers", "clocks"]
    refused = filelock.Timeout

    def __init__(self, server):
        self.folder = server.folder

    def of(self, key, lease_s):
        return filelock.SoftReadWriteLock(f"{self.folder}/{key}.lock", heartbeat_interval=lease_s / 3)

    def lock(self, key, lease_s, wait_s):
        return self.of(key, lease_s).write_lock(timeout=wait_s)

    def lock_shared(self, key, lease_s, wait_s):
        return self.of(key, lease_s).read_lock(timeout=wait_s)
