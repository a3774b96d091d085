"""Reports a client's operations on its lock files as requests, so that the harness can delay or fail each of them.

A label names the call and the file, as in `unlink KEY.lock`. It has to be the same in every run, so the lock's name
becomes KEY, the shared directory DIR, and anything that looks like a PID or a random name ID.

Reports travel on the channel of the answers, so they arrive before the answer of their call. The client waits for the
harness only at the labels that a fault names: a lock with dozens of operations per call keeps its speed.

Only calls that the client's own process makes through Python are seen. Those of C extensions, such as SQLite, are not.
"""

from __future__ import annotations

import abc
import builtins
import errno
import io
import itertools
import json
import os
import re
import socket
import sys
import tempfile
import time
from collections import deque
from functools import partial
from queue import SimpleQueue
from typing import Any, Callable, Sequence

from .interception import intercept, update_references

#: Set for the clients of a file lock.
VARIABLE = "FENCEPOST_FILE_LOCK"
#: The calls that change nothing, and those that can store an owner's name.
READS = ("stat", "open", "read", "readlink", "list", "fstat", "access", "getlk", "getxattr")
STORES = ("write", "link", "symlink", "rename", "setxattr")
#: The calls that take one of the kernel's locks.
LOCKS = ("flock", "lockf", "fcntl")
#: These take effect even if they report an error.
INFALLIBLE = ("close", "unlock")
#: The label of the reply to a call that succeeded. Any other reply is named after its errno.
DONE = "done"
#: A lock that spins must not flood the harness.
REPORTS_MAX = 50_000
#: How many of the latest lock names and temporary names are recognized in a file's name.
NAMES_MAX = 64

#: The functions of `os`, by the call that stands for them in a label.
_FUNCTIONS = {
    "stat": ("stat", "lstat"),
    "read": ("read", "pread", "readv", "preadv", "readinto"),
    "list": ("listdir", "scandir"),
    "write": ("write", "pwrite", "writev", "pwritev", "sendfile"),
    "fsync": ("fsync", "fdatasync"),
    "create": ("mknod", "mkfifo"),
    "chmod": ("chmod", "fchmod"),
    "truncate": ("truncate", "ftruncate", "posix_fallocate"),
    "unlink": ("unlink", "remove"),
    "rename": ("rename", "replace"),
    **{name: (name,) for name in ("readlink", "link", "symlink", "mkdir", "rmdir", "utime", "fstat")},
    **{name: (name,) for name in ("getxattr", "setxattr", "removexattr")},
}
#: Linux's commands of fcntl(2), for a process's lock and for an open file's. Python 3.8 does not name the latter.
_GETLK, _SETLK, _SETLKW = (5, 36), (6, 37), (7, 38)
_UNLCK = 2
_VARYING = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[^\W_]*\d[^\W_]*|[0-9a-f]{6,}")
_readlink, _write = os.readlink, os.write
_FileIO = io.FileIO


def _matches(pattern: str, label: str) -> bool:
    """Return whether a `cluster.wire.trap.Trap` for `pattern` would count this label."""
    words = pattern.casefold().split()
    return label.casefold().split()[: len(words)] == words


class _Reporter:
    def __init__(self) -> None:
        self.keys: deque[str] = deque(maxlen=NAMES_MAX)
        self.temporary: deque[str] = deque(maxlen=NAMES_MAX)
        #: The descriptors whose closing releases a lock. No other client can notice that another one is closed.
        self.locked: set[int] = set()
        #: Called just before each reported operation, in its thread.
        self.mark: Callable[[], None] = lambda: None
        self._pid = 0
        self._numbers = itertools.count()
        self._waiting: dict[int, SimpleQueue[int]] = {}

    def start(self, channel: int, folder: str, stops: Sequence[str]) -> None:
        """Report the operations below `folder`, and wait for `proceed` around those that match one of `stops`."""
        self._channel, self._folder, self._stops, self._pid = channel, folder, stops, os.getpid()

    def proceed(self, number: int, error: int) -> None:
        """Let a waiting operation go on, or fail with the errno `error` if that is not 0."""
        self._waiting.pop(number).put(error)

    def name(self, file: Any, directory: int | None = None) -> str | None:
        """Return what a label calls a path or a descriptor; None if it is not a lock file."""
        if os.getpid() != self._pid:  # a forked child has no thread that reads the harness's answers
            return None
        try:
            path = _path_of(file) if isinstance(file, int) else os.fsdecode(file)
            if not isinstance(file, int):
                path = os.path.abspath(path if directory is None else os.path.join(_path_of(directory), path))
        except (OSError, TypeError, ValueError):  # the call itself will complain
            return None
        if not (path + os.sep).startswith(self._folder + os.sep):
            return None
        name = path[len(self._folder) + 1 :]
        for word in tuple(self.temporary):  # first, because a random name can contain a short key
            name = name.replace(word, "ID")
        for key in sorted(set(self.keys), key=len, reverse=True):
            name = name.replace(key, "KEY")
        name = name.replace(socket.gethostname(), "ID")
        return re.sub(r"ID([^\w/]*ID)+", "ID", _VARYING.sub("ID", name)).replace(" ", "_") or "DIR"

    def run(self, call: str, name: str | None, operation: Callable[[], Any]) -> Any:
        """Report an operation on the file `name`, make it unless the harness fails it, and return its result."""
        if name is None or (name == "DIR" and call in ("stat", "mkdir")):
            return operation()
        label, number, outcome = f"{call} {name}", next(self._numbers), DONE
        waits = any(_matches(pattern, label) for pattern in self._stops)
        if number >= REPORTS_MAX and not waits:
            return operation()
        self.mark()
        error = self._report(number, "request", label, waits)
        try:
            if error:
                raise OSError(error, os.strerror(error))
            return operation()
        except OSError as problem:
            outcome = "error " * bool(error) + errno.errorcode.get(problem.errno or 0, "failed")
            raise
        finally:
            self._report(number, "reply", outcome, waits)

    def _report(self, number: int, kind: str, label: str, waits: bool) -> int:
        if waits:
            answer = self._waiting[number] = SimpleQueue()
        report = {"operation": number, "kind": kind, "label": label, "at_ns": time.monotonic_ns(), "waits": waits}
        _write(self._channel, json.dumps(report).encode() + b"\n")
        return answer.get() if waits else 0


reporter = _Reporter()


def _path_of(descriptor: int) -> str:
    return re.sub(r" \(deleted\)\Z", "", _readlink(f"/proc/self/fd/{descriptor}"))


def install() -> None:
    """Intercept Python's file operations. They are reported once `reporter` has been started."""
    import fcntl  # POSIX only; the harness imports this module everywhere

    for call, functions in _FUNCTIONS.items():
        for function in functions:
            if hasattr(os, function):  # it depends on Python's version and build
                intercept(os, function, partial(_plain, call))
    intercept(os, "access", _access)
    intercept(fcntl, "fcntl", _fcntl)
    intercept(os, "open", _open_descriptor)
    intercept(os, "close", lambda real, fd: _close(fd, partial(real, fd)))
    intercept(os, "lockf", partial(_lock, os.F_ULOCK))
    for function in ("flock", "lockf"):
        intercept(fcntl, function, partial(_lock, fcntl.LOCK_UN))
    for module in (builtins, io):
        intercept(module, "open", _open)
    vars(io)["FileIO"] = _DirectFile
    update_references("glob", "pathlib", "tempfile")
    # One of tempfile's names in twelve has no digit that would give it away.
    intercept(tempfile, "_get_candidate_names", lambda real: map(_remembered, real()))


def _remembered(name: str) -> str:
    reporter.temporary.append(name)
    return name


def _plain(call: str, real: Callable[..., Any], *arguments: Any, **options: Any) -> Any:
    files = [*arguments, *(options[name] for name in ("path", "fd", "src", "dst") if name in options), None, None]
    name = reporter.name(files[0], options.get("dir_fd", options.get("src_dir_fd")))
    # A file is renamed either to the lock's name or away from it, and the other name is a temporary one.
    if call in ("link", "symlink") or (call == "rename" and "ID" in (name or "ID")):
        name = reporter.name(files[1], options.get("dir_fd", options.get("dst_dir_fd"))) or name
    return reporter.run(call, name, partial(real, *arguments, **options))


def _access(real: Callable[..., Any], *arguments: Any, **options: Any) -> bool:
    """Call `os.access`, which returns False for any error."""

    def checked(*arguments: Any, **options: Any) -> None:
        if not real(*arguments, **options):
            raise OSError

    try:
        _plain("access", checked, *arguments, **options)
    except OSError:
        return False
    return True


def _open_descriptor(real: Callable[..., Any], path: Any, flags: int, *rest: Any, **options: Any) -> Any:
    call = "create" if flags & os.O_CREAT else "truncate" if flags & os.O_TRUNC else "open"
    return reporter.run(call, reporter.name(path, options.get("dir_fd")), partial(real, path, flags, *rest, **options))


def _lock(unlock: int, real: Callable[..., Any], file: Any, how: int, *rest: Any) -> Any:
    call = "unlock" if how == unlock or how & unlock else real.__name__
    return _locking(call, file, partial(real, file, how, *rest))


def fcntl_call(command: int, argument: Any = 0) -> str | None:
    """Return what a label calls this use of `fcntl.fcntl`; None if it has nothing to do with locks."""
    if command in _GETLK:
        return "getlk"
    if command not in (*_SETLK, *_SETLKW):
        return None
    try:
        kind = int.from_bytes(memoryview(argument).tobytes()[:2], sys.byteorder)  # the first field of `struct flock`
    except TypeError:  # an address
        return "fcntl"
    return "unlock" if kind == _UNLCK else "fcntl"


def fcntl_waits(_file: object, command: int, argument: Any = 0) -> bool:
    return command in _SETLKW and fcntl_call(command, argument) in LOCKS


def _fcntl(real: Callable[..., Any], file: Any, *arguments: Any) -> Any:
    if (call := fcntl_call(*arguments)) is None:
        return real(file, *arguments)
    return _locking(call, file, partial(real, file, *arguments))


def _locking(call: str, file: Any, operation: Callable[[], Any]) -> Any:
    descriptor = file.fileno() if hasattr(file, "fileno") else file
    result = reporter.run(call, reporter.name(descriptor), operation)
    if call in LOCKS:
        reporter.locked.add(descriptor)
    elif call == "unlock":
        reporter.locked.discard(descriptor)
    return result


def _close(descriptor: int, close: Callable[[], None]) -> None:
    name = reporter.name(descriptor) if descriptor in reporter.locked else None
    reporter.locked.discard(descriptor)
    reporter.run("close", name, close)


class _File(io.FileIO):
    """The layer below a file object's buffer, so that a write is reported when it reaches the file."""

    def __init__(self, file: Any, mode: str = "r", closefd: bool = True, opener: Any = None) -> None:
        reported = opener is not None or isinstance(file, int)  # by `os.open`
        opening = partial(super().__init__, file, mode, closefd, opener)
        reporter.run("open" if "r" in mode else "create", None if reported else reporter.name(file), opening)

    def _run(self, call: str, method: Callable[..., Any], *arguments: Any) -> Any:
        return reporter.run(call, reporter.name(self.fileno()), partial(method, *arguments))

    def read(self, size: Any = -1) -> Any:
        return self._run("read", super().read, size)

    def readall(self) -> Any:
        return self._run("read", super().readall)

    def readinto(self, buffer: Any) -> Any:
        return self._run("read", super().readinto, buffer)

    def write(self, data: Any) -> Any:
        return self._run("write", super().write, data)

    def truncate(self, size: int | None = None) -> Any:
        return self._run("truncate", super().truncate, size)

    def close(self) -> None:
        _close(self.fileno() if self.closefd and not self.closed else -1, super().close)


class _LikeFileIO(abc.ABCMeta):
    def __subclasscheck__(cls, other: type) -> bool:
        return issubclass(other, _FileIO) if cls is _DirectFile else super().__subclasscheck__(other)


class _DirectFile(_File, metaclass=_LikeFileIO):
    """Replaces `io.FileIO`. It is a class, because libraries derive from it and pass it to `isinstance`."""


def _open(real: Callable[..., Any], file: Any, *arguments: Any, **options: Any) -> Any:
    """Open a file as the built-in `open` does, with `_File` as its lowest layer if it is a lock file."""
    if reporter.name(file) is None:
        return real(file, *arguments, **options)
    options.update(zip(("mode", "buffering", "encoding", "errors", "newline", "closefd", "opener"), arguments))
    mode, buffering, opener = options.pop("mode", "r"), options.pop("buffering", -1), options.pop("opener", None)
    file = file if isinstance(file, int) else os.fspath(file)
    raw = _File(file, mode.replace("t", ""), options.pop("closefd", True), opener)
    if buffering == 0:
        return raw
    layer: Any = io.BufferedRandom if "+" in mode else io.BufferedReader if "r" in mode else io.BufferedWriter
    buffered = layer(raw, buffering if buffering > 1 else io.DEFAULT_BUFFER_SIZE)
    if "b" in mode:
        return buffered
    text: Any = io.TextIOWrapper(buffered, line_buffering=buffering == 1, **options)
    text.mode = mode
    return text
