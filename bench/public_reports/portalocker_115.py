"""portalocker's TemporaryFileLock, which removes its file on release."""

import portalocker


class TemporaryFileLock:
    server = "files"
    packages = ["portalocker==3.2.0"]
    promises = {"lease": "session"}
    refused = portalocker.LockException

    def __init__(self, server):
        self.folder = server.folder

    def lock(self, key, lease_s, wait_s):
        timeout = float("inf") if wait_s < 0 else wait_s
        return portalocker.TemporaryFileLock(f"{self.folder}/{key}", timeout=timeout, fail_when_locked=wait_s == 0)
