"""locket's file lock as a context manager, as in its README.

Report: https://github.com/mwilliamson/locket.py/pull/2
"""

import locket


class Locket:
    server = "files"
    packages = ["locket==0.1.1"]
    promises = {"lease": "session"}
    unpromised = ["answers", "second-release"]
    safe_for = ["threads"]  # The README promises this since 0.2.0.
    refused = locket.LockError

    def __init__(self, server):
        self.folder = server.folder

    def lock(self, key, lease_s, wait_s):
        return locket.lock_file(f"{self.folder}/{key}.lock", timeout=wait_s if wait_s >= 0 else None)
