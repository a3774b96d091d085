"""Build cache: one builder per artefact. Lock files are removed after use, because there are millions of keys."""

import contextlib
import fcntl
import hashlib
import math
import os
import random
import time


class ArtefactLock:
    server = "files"
    packages = []
    promises = {"lease": "session"}
    unpromised = ["answers", "second-release"]
    safe_for = ["threads"]
    refused = TimeoutError

    def __init__(self, server):
        self.folder = os.path.join(server.folder, "building")
        os.makedirs(self.folder, exist_ok=True)

    @contextlib.contextmanager
    def lock(self, key, lease_s, wait_s):
        path = os.path.join(self.folder, hashlib.sha256(key.encode()).hexdigest())
        deadline = math.inf if wait_s < 0 else time.monotonic() + wait_s
        while (fd := self._claim(path)) is None:
            left_s = deadline - time.monotonic()
            if left_s <= 0:
                raise TimeoutError(f"Another process is building {key!r}")
            time.sleep(min(left_s, random.uniform(0.005, 0.025)))
        try:
            yield path
        finally:
            try:
                os.unlink(path)
            finally:
                os.close(fd)

    def _claim(self, path):
        while True:
            with contextlib.ExitStack() as cleanup:
                fd = os.open(path, os.O_RDWR | os.O_CREAT, 0o644)
                cleanup.callback(os.close, fd)
                try:
                    fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
                except BlockingIOError:
                    if is_linked(fd, path):
                        return None
                    continue
                if is_linked(fd, path):
                    cleanup.pop_all()
                    return fd


def is_linked(fd, path):
    try:
        return os.path.samestat(os.fstat(fd), os.stat(path))
    except FileNotFoundError:
        return False
