"""Model training: one job writes a checkpoint directory. Leases expire, because jobs can hang."""

import contextlib
import fcntl
import hashlib
import json
import math
import os
import time
import uuid
from pathlib import Path

POLL_S = 0.05


class CheckpointLease:
    server = "files"
    packages = []
    unpromised = ["clocks"]

    def __init__(self, server):
        self.folder = Path(server.folder)

    def acquire(self, key, lease_s, wait_s):
        path = self.folder / f"{hashlib.sha256(key.encode()).hexdigest()}.lease"
        owner = uuid.uuid4().hex
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        while not self._claim(path, owner, lease_s):
            if time.monotonic() >= deadline:
                return None
            time.sleep(POLL_S)
        return path, owner

    def release(self, lock):
        path, owner = lock
        with guard(path):
            record = read(path)
            if record is None or record["owner"] != owner:
                return False
            path.unlink()
            return record["expires"] > time.time()

    def _claim(self, path, owner, lease_s):
        # Most polls find a live lease, and need not touch the guard.
        record = read(path)
        if record and record["expires"] > time.time():
            return False
        with guard(path):
            if record is None and path.exists():
                return False
            draft = path.with_suffix(".draft")
            with draft.open("w") as file:
                json.dump({"owner": owner, "expires": time.time() + lease_s}, file)
                file.flush()
                os.fsync(file.fileno())
            draft.replace(path)
        return True


@contextlib.contextmanager
def guard(path):
    with path.with_suffix(".guard").open("a") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def read(path):
    try:
        return json.loads(path.read_text())
    except FileNotFoundError:
        return None
