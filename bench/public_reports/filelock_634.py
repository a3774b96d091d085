"""filelock's FileLock, which uses flock."""

import filelock


class FileLock:
    server = "files"
    packages = ["filelock==3.29.7"]
    promises = {"lease": "session"}
    refused = filelock.Timeout

    def __init__(self, server):
        self.folder = server.folder

    def lock(self, key, lease_s, wait_s):
        return filelock.FileLock(f"{self.folder}/{key}.lock", timeout=wait_s)
