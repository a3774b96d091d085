"""The adapter of a correct lock that needs no server."""

FLOCK = """
import fcntl, os, time


class Flock:
    server = "files"
    promises = {"lease": "session"}

    def __init__(self, server):
        self.folder = server.folder

    def acquire(self, key, lease_s, wait_s):
        file, end = open(os.path.join(self.folder, key), "w"), time.monotonic() + wait_s
        while True:
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                return file
            except BlockingIOError:
                if time.monotonic() >= end:
                    return None
                time.sleep(0.02)

    def release(self, lock):
        lock.close()
"""
