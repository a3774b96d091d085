"""File locks whose calls have more than one step, with and without a race between them."""

import contextlib
import fcntl
import struct
import time
import uuid
from pathlib import Path


class Flock:
    server = "files"
    promises = {"lease": "session"}

    def __init__(self, server):
        self.folder = Path(server.folder)

    def acquire(self, key, lease_s, wait_s):
        end = time.monotonic() + wait_s
        while (lock := self.attempt(self.folder / key, lease_s)) is None and time.monotonic() < end:
            time.sleep(0.05)
        return lock

    def attempt(self, path, _):
        file = path.open("a")
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return file.close()
        return file

    def release(self, file):
        file.close()


class UnlinksFirst(Flock):
    """Mistake: a client that has just opened the file locks one that no longer has a name."""

    def release(self, file):
        Path(file.name).unlink(missing_ok=True)
        file.close()


class ChecksPath(UnlinksFirst):
    """Mistake: the path exists again, but as the next holder's file."""

    def attempt(self, path, lease_s):
        file = super().attempt(path, lease_s)
        return file if file is None or path.exists() else file.close()


class UnlinksLast(Flock):
    """Mistake: the next holder's file is removed."""

    def release(self, file):
        file.close()
        Path(file.name).unlink(missing_ok=True)


class Lease(Flock):
    promises = {"lease": "ends"}
    #: A client that is stopped while it holds the guard keeps the others waiting.
    unpromised = ["timely"]
    unguarded = None

    @contextlib.contextmanager
    def guard(self, path, call):
        with open(f"{path}.guard", "a") as file:
            if call != self.unguarded:
                fcntl.flock(file, fcntl.LOCK_EX)
            yield path.read_text().split() if path.exists() else []

    def attempt(self, path, lease_s):
        with self.guard(path, "acquire") as holder:
            if holder and float(holder[1]) > time.monotonic():
                return None
            path.write_text(f"{(owner := uuid.uuid4().hex)} {time.monotonic() + lease_s}")
        return path, owner, lease_s

    def renew(self, lock):
        path, owner, lease_s = lock
        with self.guard(path, "renew") as holder:
            return owner in holder and bool(path.write_text(f"{owner} {time.monotonic() + lease_s}"))

    def release(self, lock):
        path, owner, _ = lock
        with self.guard(path, "release") as holder:
            return owner in holder and not path.unlink(missing_ok=True)


class ReleasesUnguarded(Lease):
    unguarded = "release"


class RenewsUnguarded(Lease):
    unguarded = "renew"


class UnlinksWithFcntl(UnlinksFirst):
    """The same mistake, with an open file description lock."""

    def attempt(self, path, _):
        file = path.open("a")
        try:
            fcntl.fcntl(file, fcntl.F_OFD_SETLK, struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, 0, 0, 0))
        except BlockingIOError:
            return file.close()
        return file
