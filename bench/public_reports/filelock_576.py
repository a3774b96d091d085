"""filelock's SoftFileLock, with `lifetime` as the lease.

Report: https://github.com/tox-dev/filelock/pull/576
"""

import filelock


class SoftLock:
    server = "files"
    packages = ["filelock==3.29.4"]
    unpromised = ["answers", "clocks"]  # A waiter compares its own clock with the file's age.
    safe_for = ["threads", "nesting"]
    refused = filelock.Timeout

    def __init__(self, server):
        self.folder = server.folder

    def lock(self, key, lease_s, wait_s):
        return filelock.SoftFileLock(f"{self.folder}/{key}.lock", timeout=wait_s, lifetime=lease_s)
