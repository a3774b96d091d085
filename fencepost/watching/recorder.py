"""Appends lines to a file that this process has to itself, and never disturbs the program that it runs in.

- Lines go through memory that is shared with the kernel. That costs a fraction of a system call, and what is written
  outlives a `kill -9`.
- The room for them is reserved on the disk first: a full one is an error then, which ends the recording, and no signal
  later, which would end the program.
- Threads, signal handlers and finalisers may use locks at any moment: a line is written in one step.
- A process that is forked begins a file of its own.

`checker.recordings.watched` reads the files, and `docs/watch.md` has their format.
"""

from __future__ import annotations

import atexit
import errno
import functools
import itertools
import json
import mmap
import os
import socket
import struct
import sys
import threading
import time
from collections.abc import Callable

try:
    from fencepost.watching import _calls
except ImportError:
    COMPILED = False
else:
    COMPILED = True

#: Turns recording on, and says where to.
VARIABLE = "FENCEPOST_RECORD"

FORMAT = 2

#: Lines that each call writes are packed: making digits of their numbers would take longer than all the rest.
ACQUIRE, RELEASE, OK, FAIL, NEWLINE = b"AROF\n"
#: ACQUIRE or RELEASE, its number, when, by whom, and the acquire that it gives back or 0. Key and lease follow.
pack_call = struct.Struct("<BqqQq").pack
#: OK or FAIL, the number of the call, when, NEWLINE.
pack_end = struct.Struct("<BqqB").pack

#: Of calls. A process that is forked counts on, so a number also tells which of its ancestors made the call.
numbers = iter(_calls.next_number, None) if COMPILED else itertools.count(1)

#: What is reserved at first; then twice as much each time, up to the most.
CHUNK_BYTES = 1 << 16
CHUNK_BYTES_MAX = 1 << 20
#: Kept free at the end of each chunk, for the word that the recording ends there.
LAST_WORD_BYTES = 256

#: A clock that all processes of a host share, and that goes on while it sleeps, as leases do.
now_ns: Callable[[], int] = (
    functools.partial(time.clock_gettime_ns, time.CLOCK_BOOTTIME)
    if hasattr(time, "CLOCK_BOOTTIME")
    else time.monotonic_ns
)


try:
    #: Where a relative folder begins: programs that become daemons go elsewhere.
    _STARTED_IN = os.getcwd()
except OSError:
    _STARTED_IN = os.sep


class Recorder:
    """Opens its file with the first line, and again for each chunk: programs that become daemons close what is open."""

    def __init__(self, ancestors: tuple[tuple[str, int], ...] = ()) -> None:
        #: Writes a line behind the last one, in one step that no thread or signal can interrupt. Raises ValueError
        #: where there is no room for it.
        self.put: Callable[[bytes], object] = _no_room
        _leave_chunk()
        self._lock = threading.RLock()
        self._growing = False
        self._waiting: list[bytes] = []
        self._path = ""
        self._chunk: mmap.mmap | None = None
        self._before = 0
        self._reserved = 0
        #: By which other processes' files call what this one has written.
        self.name = ""
        #: The processes that this one was forked from, oldest first: each one's name, and how far it had counted.
        self.ancestors = ancestors

    def write(self, line: bytes) -> None:
        """With its end. Raises nothing."""
        try:
            self.put(line)
        except ValueError:
            self._write_further(line)

    def _write_further(self, line: bytes) -> None:
        """In the next chunk, which another thread may have made meanwhile."""
        with self._lock:
            self._waiting.append(line)
            if self._growing:  # by this very thread, which was interrupted by a signal or a finaliser
                return
            self._growing = True
            try:
                while self._waiting:
                    try:
                        self.put(self._waiting[0])
                    except ValueError:
                        self._grow(len(self._waiting[0]))
                    else:
                        del self._waiting[0]
            except Exception as problem:
                self._end(problem)
            finally:
                self._growing = False

    def _grow(self, needed: int) -> None:
        """A new chunk, which begins by telling the time. Raises OSError."""
        first = b"" if self._path else self._create()
        first += _line({"clock": _clocks()})
        size = min(CHUNK_BYTES_MAX, max(CHUNK_BYTES, self._reserved))
        while size < len(first) + needed + LAST_WORD_BYTES:
            size *= 2
        file = os.open(self._path, os.O_RDWR | os.O_CLOEXEC)
        try:
            _reserve(file, self._reserved, size)
            chunk = mmap.mmap(file, size - LAST_WORD_BYTES, offset=self._reserved)
        finally:
            os.close(file)
        chunk.write(first)
        self._before = self._reserved
        self._reserved += size
        self._chunk, self.put = chunk, _enter_chunk(chunk)

    def _create(self) -> bytes:
        folder = os.path.join(_STARTED_IN, os.environ[VARIABLE])
        os.makedirs(folder, exist_ok=True)
        host = "".join(letter if letter.isalnum() else "-" for letter in socket.gethostname())
        name = f"{host}-{os.getpid()}-{time.time_ns():x}"
        path = os.path.join(folder, f"watch-{name}.rec")
        os.close(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o644))
        self._path, self.name = path, name
        return _line({**_about(name), "ancestors": self.ancestors})

    def _end(self, problem: Exception) -> None:
        """Said where room is kept for it, and to whoever reads the program's log."""
        self.put = _nowhere
        _leave_chunk()
        self._waiting.clear()
        why = str(getattr(problem, "strerror", None) or repr(problem))[:100]
        try:
            if self._chunk is not None:
                with open(self._path, "r+b", buffering=0) as file:
                    file.seek(self._before + self._chunk.tell())
                    file.write(_line({"ended": why}))
            import logging

            logging.getLogger("fencepost").warning("locks are not recorded any more: %s", why)
        except Exception:
            return

    def close(self) -> None:
        """Give back what was reserved and not used. A process that is killed leaves a file that ends in zeros."""
        with self._lock:
            if self._chunk is None or self.put is _nowhere or self._growing:
                return
            self.put = _nowhere
            _leave_chunk()
            try:
                os.truncate(self._path, self._before + self._chunk.tell())
            except OSError:
                return


def _enter_chunk(chunk: mmap.mmap) -> Callable[[bytes], object]:
    """What puts a line into it. Compiled calls write there without asking the recorder, until it is left."""
    if not COMPILED:
        return chunk.write
    _calls.write_to(chunk)
    return _calls.put


def _leave_chunk() -> None:
    if COMPILED:
        _calls.write_to(None)


def _no_room(_: bytes) -> None:
    raise ValueError


def _nowhere(_: bytes) -> None:
    """Nothing is recorded any more."""


def _reserve(file: int, start: int, size: int) -> None:
    if hasattr(os, "posix_fallocate"):
        try:
            os.posix_fallocate(file, start, size)
            return
        except OSError as problem:
            if problem.errno not in (errno.EOPNOTSUPP, errno.EINVAL, errno.ENOSYS):
                raise
    zeros = bytes(size)
    while zeros:
        written = os.pwrite(file, zeros, start)
        start, zeros = start + written, zeros[written:]


def _about(name: str) -> dict[str, object]:
    """Who writes, and which clock it has: processes of one `boot` have the same."""
    return {
        "watch": FORMAT,
        "name": name,
        "host": socket.gethostname(),
        "boot": _boot(),
        "pid": os.getpid(),
        "program": os.path.basename(sys.argv[0] if getattr(sys, "argv", None) else "")[:100],
    }


def _clocks() -> tuple[int, int]:
    """One moment by both clocks; of some tries the one with the least time between."""
    tries = [(now_ns(), time.time_ns(), now_ns()) for _ in range(5)]
    before, wall, after = min(tries, key=lambda read: read[2] - read[0])
    return (before + after) // 2, wall


def _boot() -> str:
    try:
        with open("/proc/sys/kernel/random/boot_id", encoding="utf-8") as file:
            boot = file.read().strip()
        # A container may have a time of its own.
        return f"{boot}-{os.stat('/proc/self/ns/time').st_ino}"
    except OSError:
        return socket.gethostname()


def _line(said: dict[str, object]) -> bytes:
    return json.dumps(said, separators=(",", ":")).encode() + b"\n"


#: That of this process.
recorder = Recorder()


def _forked() -> None:
    global recorder
    recorder = Recorder((*recorder.ancestors, (recorder.name, next(numbers))))


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forked)
atexit.register(lambda: recorder.close())
