"""A file lock that reads the lease and then replaces it. Two clients that ask at once both get it."""

import os
import time
import uuid


class Racy:
    server = "files"

    def __init__(self, server):
        self.folder = server.folder

    def read(self, key):
        try:
            with open(f"{self.folder}/{key}.lock") as file:
                owner, until = file.read().split()
        except FileNotFoundError:
            return None, 0
        return owner, float(until)

    def acquire(self, key, lease_s, wait_s):
        owner, end = uuid.uuid4().hex, time.monotonic() + wait_s
        while self.read(key)[1] > time.time():
            if time.monotonic() >= end:
                return None
            time.sleep(0.1)
        with open(f"{self.folder}/{owner}.tmp", "w") as file:
            file.write(f"{owner} {time.time() + lease_s}")
            file.flush()
            os.fsync(file.fileno())
        os.replace(file.name, f"{self.folder}/{key}.lock")
        return key, owner

    def release(self, lock):
        if self.read(lock[0])[0] != lock[1]:
            return False
        os.unlink(f"{self.folder}/{lock[0]}.lock")
        return True
