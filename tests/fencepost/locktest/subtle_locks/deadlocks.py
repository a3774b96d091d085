import fcntl
import os
import random
import threading
import time


class Deadlocks:
    """A correct flock, except that 1 release in 300 never returns, as after a lock-order race with a renewal thread."""

    server = "files"
    promises = {"lease": "session"}

    def __init__(self, server):
        self.folder = server.folder

    def acquire(self, key, lease_s, wait_s):
        lock = open(os.path.join(self.folder, key.encode().hex()[-200:]), "a")  # noqa: SIM115
        end = time.monotonic() + wait_s
        while True:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                return lock
            except BlockingIOError:
                if wait_s >= 0 and end <= time.monotonic():
                    lock.close()
                    return None
                time.sleep(0.05)

    def release(self, lock):
        if random.random() < 1 / 300:
            threading.Event().wait()
        lock.close()
