"""Adapters on files: correct locks, and locks with one defect each."""

# ruff: noqa: RUF012

import fcntl
import os
import time
from pathlib import Path


class Flock:
    """Correct unless it is nested: it does not count, so the inner release frees it."""

    server = "files"
    promises = {"lease": "session", "session_timeout_s": 60}

    def __init__(self, server):
        self.folder, self.client, self.files, self.depth = Path(server.folder), server.client, {}, 0

    def acquire(self, key, lease_s, wait_s):
        if key not in self.files:
            self.files[key] = os.open(self.folder / key, os.O_CREAT | os.O_RDWR)
        try:
            fcntl.flock(self.files[key], fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return None
        self.depth += 1
        return key

    def release(self, key):
        fcntl.flock(self.files[key], fcntl.LOCK_UN)


class Counting(Flock):
    def release(self, key):
        self.depth -= 1
        if not self.depth:
            super().release(key)


class NeverReleases(Flock):
    promises = {"lease": "never"}

    def release(self, key):
        pass


class OnlyExpires(NeverReleases):
    promises = {"lease": "ends"}

    def acquire(self, key, lease_s, wait_s):
        with (self.folder / key).open("a+") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            file.seek(0)
            if float(file.read() or 0) >= time.monotonic():
                return None
            file.truncate(0)
            return file.write(str(time.monotonic() + lease_s))


class GrantsTwice(OnlyExpires):
    """Forgets its first grant. Its acquire is not known to return while the lock is held."""

    unpromised = ["timely"]

    def acquire(self, key, lease_s, wait_s):
        if (self.folder / "forgot").exists():
            return super().acquire(key, lease_s, wait_s)
        (self.folder / "forgot").touch()
        return key


class OneClientBreaks(Flock):
    def acquire(self, key, lease_s, wait_s):
        if self.client == "client-1" and self.depth:
            raise BrokenPipeError("never reconnects")
        return super().acquire(key, lease_s, wait_s)


class NoNewClients(Flock):
    def open(self):
        (self.folder / self.client).mkdir()


class Blocking(Flock):
    """Takes no time limit, and its release removes whichever lock is there."""

    promises = {"lease": "never"}
    unpromised = ["timely", "second-release"]

    def acquire(self, key, lease_s, wait_s):
        while True:
            try:
                (self.folder / key).mkdir()
            except FileExistsError:
                time.sleep(0.05)
            else:
                return key

    def release(self, key):
        (self.folder / key).rmdir()


class StaleRelease(OnlyExpires):
    """The first release works. Later ones raise in every process that existed then, as after a server's restart."""

    def open(self):
        self.fresh = (self.folder / "restarted").exists()

    def release(self, _):
        if (self.folder / "restarted").exists() and not self.fresh:
            self.failed()
        (self.folder / "restarted").touch()
        (self.folder / "k1").write_text("")

    def failed(self):
        raise LookupError("no such script")


class ReloadsItsScript(StaleRelease):
    def failed(self):
        self.fresh = True
        super().failed()


class ReleasesThenRaises(Flock):
    def release(self, key):
        super().release(key)
        if self.client == "client-1" and self.depth > 1:
            raise BrokenPipeError("never reconnects")


class RaisesOnce(Flock):
    def release(self, key):
        super().release(key)
        if self.client == "client-1" and self.depth == 1 and not (self.folder / "raised").exists():
            (self.folder / "raised").touch()
            raise KeyError(key)


class ExpectsToRaise(RaisesOnce):
    expected = LookupError
