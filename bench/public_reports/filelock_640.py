"""filelock's asynchronous lock, with its default executor."""

import filelock


class AsyncFileLock:
    server = "files"
    packages = ["filelock==3.29.7"]
    promises = {"lease": "session"}
    safe_for = ["cancellation"]
    refused = filelock.Timeout

    def __init__(self, server):
        self.folder = server.folder

    def lock(self, key, lease_s, wait_s):
        return filelock.AsyncFileLock(f"{self.folder}/{key}", timeout=wait_s)
