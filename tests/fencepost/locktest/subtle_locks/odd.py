import fcntl
import os


class Odd:
    server = "files"
    promises = {"lease": "session"}
    unpromised = ["timely", "answers", "second-release"]

    def __init__(self, server):
        self.folder = server.folder

    def acquire(self, key, lease_s, wait_s):
        try:
            file = open(f"{self.folder}/{key}", "a")  # noqa: SIM115
        except OSError:
            raise RuntimeError("cannot open " + os.fsdecode(b"caf\xe9")) from None
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return file.close()
        return file

    def release(self, file):
        file.close()
