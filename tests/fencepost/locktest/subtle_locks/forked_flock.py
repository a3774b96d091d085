"""A file lock whose release in a forked child unlocks the open file that the child shares with its parent."""

import filelock


class Forked:
    server = "files"
    packages = ["filelock==3.12.0"]
    promises = {"lease": "session"}
    safe_for = ["fork"]
    refused = filelock.Timeout

    def __init__(self, server):
        self.folder = server.folder

    def lock(self, key, lease_s, wait_s):
        return filelock.FileLock(f"{self.folder}/{key}.lock", timeout=wait_s)
