"""lockfile's hard-link lock, which outlives its holder."""

import lockfile


class LockFile:
    server = "files"
    packages = ["lockfile==0.9.1"]
    promises = {"lease": "never"}
    refused = (lockfile.AlreadyLocked, lockfile.LockTimeout)
    certain = lockfile.UnlockError

    def __init__(self, server):
        self.folder = server.folder

    def acquire(self, key, lease_s, wait_s):
        lock = lockfile.LockFile(f"{self.folder}/{key}", timeout=None if wait_s < 0 else wait_s)
        lock.acquire()
        return lock

    def release(self, lock):
        lock.release()
