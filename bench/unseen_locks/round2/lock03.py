"""Backups: one process per repository. The lock file names its holder for the on-call engineer."""

import errno
import fcntl
import hashlib
import json
import math
import os
import time
import uuid
from pathlib import Path


class RepositoryLock:
    server = "files"
    packages = []
    promises = {"lease": "session"}
    unpromised = ["answers"]

    def __init__(self, server):
        self.folder = Path(server.folder)
        self.client = server.client

    def acquire(self, key, lease_s, wait_s):
        path = self.folder / f"{hashlib.sha256(key.encode()).hexdigest()}.lock"
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        file = open(path, "a+")  # noqa: SIM115
        try:
            while not self._try(file):
                if time.monotonic() >= deadline:
                    file.close()
                    return None
                time.sleep(0.02)
            record = {"run": uuid.uuid4().hex, "client": self.client, "pid": os.getpid(), "repository": key}
            file.truncate(0)
            json.dump(record, file)
            file.flush()
        except BaseException:
            file.close()
            raise
        return path, file, record["run"]

    def held(self, lock):
        path, file, run = lock
        return not file.closed and self._holder(path).get("run") == run

    def release(self, lock):
        _, file, _ = lock
        file.close()

    def _try(self, file):
        # Record locks also work on the NFS volumes.
        try:
            fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as error:
            if error.errno not in (errno.EACCES, errno.EAGAIN):
                raise
            return False
        return True

    def _holder(self, path):
        try:
            return json.loads(path.read_text())
        except (FileNotFoundError, ValueError):
            return {}
