"""Guard a dataset directory: many readers or one writer, as a context manager."""

import contextlib
import fcntl
import hashlib
import math
import os
import random
import time


class DatasetLock:
    server = "files"
    packages = []
    promises = {"lease": "session", "shared": True}
    unpromised = ["answers", "second-release"]
    safe_for = ["threads"]
    refused = TimeoutError

    def __init__(self, server):
        self.folder = server.folder

    def lock(self, key, lease_s, wait_s):
        return self.locked(key, fcntl.LOCK_EX, wait_s)

    def lock_shared(self, key, lease_s, wait_s):
        return self.locked(key, fcntl.LOCK_SH, wait_s)

    @contextlib.contextmanager
    def locked(self, key, mode, wait_s):
        path = os.path.join(self.folder, f"{hashlib.sha256(key.encode()).hexdigest()}.lock")
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        fd = os.open(path, os.O_RDWR | os.O_CREAT, 0o666)
        try:
            while True:
                try:
                    fcntl.flock(fd, mode | fcntl.LOCK_NB)
                    break
                except BlockingIOError:
                    left_s = deadline - time.monotonic()
                    if left_s <= 0:
                        raise TimeoutError(f"Another client holds {key!r}; try again later.") from None
                    time.sleep(min(left_s, random.uniform(0.005, 0.02)))
            try:
                yield
            finally:
                fcntl.flock(fd, fcntl.LOCK_UN)
        finally:
            os.close(fd)
