"""Appends JSON lines to this process's recording without disturbing the program.

- The file is opened for each line. A descriptor kept open could be closed by a daemon and reused for its own files.
- A line is one append, so threads, signal handlers and finalisers can write at any time, and it survives `kill -9`.
- An I/O error stops the recording. An exception from a signal handler belongs to the program and is propagated.

`checker.recordings.watch_reader` reads the files; `docs/reference/recordings.md` describes the format.
"""

from __future__ import annotations

import atexit
import contextlib
import errno
import functools
import itertools
import json
import os
import socket
import sys
import threading
import time
from collections.abc import Callable

#: The environment variable that names the recording directory.
VARIABLE = "FENCEPOST_RECORD"

FORMAT = 3

#: How often the wall clock is sampled, so that the reader notices when it was stepped.
CLOCK_INTERVAL_NS = 10_000_000_000

#: A clock shared by all processes of a host. On Linux it also runs during suspend, as leases do.
now_ns: Callable[[], int] = (
    functools.partial(time.clock_gettime_ns, time.CLOCK_BOOTTIME)
    if hasattr(time, "CLOCK_BOOTTIME")
    else time.perf_counter_ns
)

_APPEND = os.O_WRONLY | os.O_APPEND | getattr(os, "O_BINARY", 0)

#: Windows appends by seeking and then writing, which threads must not interleave.
_ONE_AT_A_TIME = threading.RLock() if os.name == "nt" else contextlib.nullcontext()

try:
    #: The base of a relative directory, fixed now because daemons change their working directory.
    _STARTED_IN = os.getcwd()
except FileNotFoundError:
    _STARTED_IN = os.sep


class Recorder:
    """Writes one process's lock events to its recording file, which is created by the first `write`."""

    def __init__(self, directory: str = "") -> None:
        #: Set by `watch`, since the program may clear its environment later.
        self.directory = directory
        self.numbers = itertools.count(1)
        host = "".join(letter if letter.isalnum() else "-" for letter in socket.gethostname())
        self._name = f"{host}-{os.getpid()}-{os.urandom(6).hex()}"
        self._path = ""
        self._clock_due_ns = 0
        self._stopped = False

    def write(self, line: str) -> None:
        """Append `line`, which must end in a newline. Only an exception from a signal handler can propagate."""
        if self._stopped:
            return
        path = self._path or os.path.join(_STARTED_IN, self.directory, f"watch-{self._name}.rec")
        try:
            if not self._path:
                # Racing threads may each write the header; the reader ignores repeats.
                _make_directory(os.path.dirname(path))
                _append(path, _header(self._name) + _clock_sample(), os.O_CREAT)
                self._path, self._clock_due_ns = path, now_ns() + CLOCK_INTERVAL_NS
            elif (now := now_ns()) > self._clock_due_ns:
                self._clock_due_ns = now + CLOCK_INTERVAL_NS
                line = _clock_sample() + line
            _append(path, line)
        except OSError as problem:
            _reraise_unless_ours(problem)
            self._stop(path, problem)

    def close(self) -> None:
        """Record that the process is exiting, after which it no longer relies on any lock that it holds."""
        if self._path:
            self.write(f'{{"exit":{now_ns()}}}\n')

    def _stop(self, path: str, problem: OSError) -> None:
        """Stop recording after an I/O error, and log it.

        The error code is also added to the file's name, because renaming works on a full disk.
        """
        self._stopped = True
        marked = f"{path}.stopped-{errno.errorcode.get(problem.errno or 0, 'EIO')}"
        for mark in (functools.partial(os.rename, path, marked), functools.partial(_append, marked, "", os.O_CREAT)):
            try:
                mark()
                break
            except OSError as failure:
                _reraise_unless_ours(failure)
        # Importing `logging` now could fail for the same reason, such as too many open files.
        message = f"lock recording stopped: {path}: {problem.strerror}"
        if logging := sys.modules.get("logging"):
            logging.getLogger("fencepost").warning("%s", message)
        elif sys.stderr is not None and not sys.stderr.closed:
            try:
                print(message, file=sys.stderr)
            except OSError as failure:
                _reraise_unless_ours(failure)


def _reraise_unless_ours(problem: OSError) -> None:
    """Re-raise the error unless this module's own I/O caused it.

    An error from a signal handler, such as TimeoutError, has a traceback that ends in the handler.
    """
    trace = problem.__traceback__
    while trace is not None and trace.tb_next is not None:
        trace = trace.tb_next
    if trace is None or trace.tb_frame.f_globals is not globals():
        raise problem


# Bound now, because the program's tests may replace the functions of `os`.
_open, _write, _close, _mkdir = os.open, os.write, os.close, os.mkdir


def _append(path: str, text: str, flags: int = 0) -> None:
    data = text.encode()
    opened: list[int] = []
    try:
        # `extend` stores the descriptor before a signal handler can run, so an interrupt cannot leak it.
        opened.extend(map(_open, (path,), (_APPEND | flags,), (0o644,)))
        with _ONE_AT_A_TIME:
            while data:
                data = data[_write(opened[0], data) :]
    finally:
        if opened:
            _close(opened[0])


def _make_directory(path: str) -> None:
    """Create a directory and its parents. `os.makedirs` would swallow a signal handler's TimeoutError."""
    try:
        _mkdir(path)
    except FileExistsError:
        return
    except FileNotFoundError:
        if os.path.dirname(path) == path:
            raise
        _make_directory(os.path.dirname(path))
        with contextlib.suppress(FileExistsError):
            _mkdir(path)


def _header(name: str) -> str:
    header = {
        "watch": FORMAT,
        "name": name,
        "host": socket.gethostname(),
        "boot": _BOOT,
        "pid": os.getpid(),
        "program": os.path.basename(sys.argv[0] if getattr(sys, "argv", None) else "")[:100],
    }
    return json.dumps(header, separators=(",", ":")) + "\n"


def _clock_sample() -> str:
    """Return a JSON line that pairs a `now_ns` reading with the wall clock, using the fastest of several readings."""
    readings = [(now_ns(), time.time_ns(), now_ns()) for _ in range(5)]
    before, wall, after = min(readings, key=lambda read: read[2] - read[0])
    return f'{{"clock":[{(before + after) // 2},{wall}]}}\n'


def _boot() -> str:
    """Return an identifier shared by the processes whose `now_ns` can be compared."""
    try:
        with open("/proc/sys/kernel/random/boot_id", encoding="utf-8") as file:
            boot = file.read().strip()
        # A container may have its own time namespace.
        return f"{boot}-{os.stat('/proc/self/ns/time').st_ino}"
    except (FileNotFoundError, PermissionError):
        return socket.gethostname()


_BOOT = _boot()

recorder = Recorder()


def _after_fork() -> None:
    global recorder
    recorder = Recorder(recorder.directory)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
atexit.register(lambda: recorder.close())
