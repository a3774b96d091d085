"""Lock an entry of the build cache while it is filled."""

import fcntl
import hashlib
import math
import time
from pathlib import Path


class CacheEntryLock:
    server = "files"
    packages = []
    promises = {"lease": "session"}
    safe_for = ["threads"]

    def __init__(self, server):
        self.folder = Path(server.folder)

    def acquire(self, key, lease_s, wait_s):
        path = self.folder / f"{hashlib.sha256(key.encode()).hexdigest()}.lock"
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        while (file := self.attempt(path)) is None:
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                return None
            time.sleep(min(left_s, 0.01))
        return path, file

    def attempt(self, path):
        file = path.open("a")
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            file.close()
            return None
        return file

    def release(self, lock):
        path, file = lock
        if file.closed:
            return False
        with file:
            path.unlink(missing_ok=True)
        return True
