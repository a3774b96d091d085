"""filelock's SoftFileLock, which breaks the lock of a dead process."""

import filelock


class SoftFileLock:
    server = "files"
    packages = ["filelock==3.29.7"]
    promises = {"lease": "session"}
    refused = filelock.Timeout

    def __init__(self, server):
        self.folder = server.folder

    def lock(self, key, lease_s, wait_s):
        return filelock.SoftFileLock(f"{self.folder}/{key}.lock", timeout=wait_s)
