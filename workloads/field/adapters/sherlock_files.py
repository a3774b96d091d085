"""sherlock's file lock, with realistic lock names."""

from pathlib import Path

import sherlock

NAMES = {"k1": "backup.eu", "k2": "backup.us", "k3": "backup-jp"}


class SherlockFiles:
    server = "files"
    packages = ["sherlock==0.4.1", "filelock==4.2.11"]
    unpromised = ["answers"]

    def __init__(self, server):
        self.folder = Path(server.folder)

    def acquire(self, key, lease_s, wait_s):
        lock = sherlock.FileLock(NAMES.get(key, key), client=self.folder, expire=lease_s, timeout=wait_s)
        try:
            return lock if lock.acquire(blocking=wait_s > 0) else None
        except sherlock.LockTimeoutException:
            return None

    def release(self, lock):
        lock.release()
