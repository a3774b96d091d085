"""tendo's SingleInstance, which holds its lock until the object is deleted.

Report: https://github.com/pycontribs/tendo/issues/20
"""

from tendo import singleton


class Tendo:
    server = "files"
    packages = ["tendo==0.3.0"]
    promises = {"lease": "session"}
    unpromised = ["answers", "timely", "second-release"]  # It never waits.

    def __init__(self, server):
        self.folder = server.folder

    def acquire(self, key, lease_s, wait_s):
        try:
            return [singleton.SingleInstance(lockfile=f"{self.folder}/{key}.lock")]
        except singleton.SingleInstanceException:
            return None

    def release(self, lock):
        lock.clear()  # The list has the only reference to the instance.
