"""File locks whose bugs need an order of actions that no listed case has."""

import atexit
import contextlib
import fcntl
import os
import time
from pathlib import Path


class Guarded:
    """A correct lock: a link names its holder's process, and a dead holder's link is removed under a guard."""

    server = "files"
    promises = {"lease": "session"}

    def __init__(self, server):
        self.folder = Path(server.folder)

    def acquire(self, key, lease_s, wait_s):
        path, deadline = self.folder / key, time.monotonic() + wait_s
        while True:
            with contextlib.suppress(FileExistsError):
                os.symlink(f"/proc/{os.getpid()}", path)
                return path
            if self.evict(path):
                continue
            if time.monotonic() >= deadline:
                return None
            time.sleep(0.1)

    def evict(self, path):
        with open(f"{path}.guard", "w") as guard, contextlib.suppress(BlockingIOError, FileNotFoundError):
            self.exclude(guard)
            if not Path(os.readlink(path)).exists():
                path.unlink()
                return True
        return False

    def exclude(self, guard):
        fcntl.flock(guard, fcntl.LOCK_EX | fcntl.LOCK_NB)

    def release(self, path):
        path.unlink()


class EvictsUnguarded(Guarded):
    def exclude(self, guard):
        pass


class CleansUpAtExit(Guarded):
    def acquire(self, key, lease_s, wait_s):
        atexit.register((self.folder / key).unlink, missing_ok=True)
        return super().acquire(key, lease_s, wait_s)


class CleansUpAtExitAsync(CleansUpAtExit):
    async def acquire(self, key, lease_s, wait_s):
        return super().acquire(key, lease_s, wait_s)


class _Handle:
    def __init__(self, path):
        self.path = path

    def __del__(self):
        self.path.unlink(missing_ok=True)


class CleansUpInDestructor(Guarded):
    def acquire(self, key, lease_s, wait_s):
        path = super().acquire(key, lease_s, wait_s)
        return path and _Handle(path)

    def release(self, handle):
        handle.path.unlink()
