"""ilock's named lock, which uses flock."""

from ilock import ILock, ILockException


class NamedLock:
    server = "files"
    packages = ["ilock==1.0.3", "portalocker==2.0.0"]
    promises = {"lease": "session"}
    refused = ILockException

    def __init__(self, server):
        self.folder = server.folder

    def lock(self, key, lease_s, wait_s):
        return ILock(key, timeout=None if wait_s < 0 else wait_s, lock_directory=self.folder)
