"""Serves the kernel's FUSE protocol, as described in fuse(4) and <linux/fuse.h>.

libfuse's path-based interface makes each hard link a file of its own. The Python bindings of its inode-based interface
pass on neither the flags of a write nor syncfs(2), and both decide what is durable.

One thread serves one request at a time, under `lock`. A request that has to wait releases the lock, and leaves the
connection to a new thread. File locks are not negotiated, so the kernel keeps them, as it does for a local disk.
"""

from __future__ import annotations

import contextlib
import errno
import os
import stat
import struct
import threading
import traceback
from collections.abc import Callable, Iterable
from functools import partial
from typing import NamedTuple

from cluster.fuse_disk.owners import Access

ROOT = 1
#: How long the kernel may cache a name. It caches no file's size, because a power failure changes both behind its back.
NAMES_CACHED_S = 0.2
WRITE_BYTES_MAX = 1 << 20

_VERSION = 7, 31
#: ASYNC_READ, BIG_WRITES, ASYNC_DIO and MAX_PAGES.
_FEATURES = 1 << 0 | 1 << 5 | 1 << 15 | 1 << 22
_QUEUED_REQUESTS_MAX = 64
_CACHED_NS = int(NAMES_CACHED_S * 1e9)
_REQUEST, _REPLY, _ATTRIBUTES = struct.Struct("IIQQIII4x"), struct.Struct("IiQ"), struct.Struct("3Q3q7I12x")
_INIT, _FORGET, _BATCH_FORGET = 26, 2, 42
#: For each opcode: the method that serves it, the fields that it gets after the node, and how many names follow those.
#: None stands for data. Other requests get ENOSYS, upon which the kernel stops sending them.
_OPERATIONS: dict[int, tuple[str, str, int | None]] = {
    1: ("lookup", "", 1),
    _FORGET: ("forget", "Q", 0),
    3: ("getattr", "", 0),
    4: ("setattr", "I4xQQ8xqq8xII4xI4xII", 0),
    5: ("readlink", "", 0),
    6: ("symlink", "", 2),
    8: ("mknod", "I12x", 1),
    9: ("mkdir", "I4x", 1),
    10: ("remove", "", 1),
    11: ("remove", "", 1),
    12: ("rename", "Q", 2),
    13: ("link", "Q", 1),
    14: ("open", "I", 0),
    15: ("read", "QQI", 0),
    16: ("write", "QQ16xI4x", None),
    17: ("statfs", "", 0),
    18: ("release", "Q", 0),
    20: ("fsync", "Q", 0),
    27: ("open", "I", 0),
    28: ("readdir", "QQI", 0),
    29: ("release", "Q", 0),
    30: ("fsyncdir", "Q", 0),
    34: ("access", "I", 0),
    35: ("create", "4xI8x", 1),
    _BATCH_FORGET: ("forget_many", "8x", None),
    43: ("fallocate", "QQQI", 0),
    45: ("rename_with_flags", "QI4x", 2),
    46: ("lseek", "QqI", 0),
    50: ("syncfs", "", 0),
    51: ("tmpfile", "4xI", 0),
}

#: The reply to the lookup of a name that does not exist. Unlike ENOENT, it is cached.
NO_ENTRY = struct.pack("32xI4x", _CACHED_NS) + bytes(_ATTRIBUTES.size)


class Caller(NamedTuple):
    """Who has made a request. `thread` is 0 for the kernel, and outside this process's PID namespace."""

    uid: int = 0
    gid: int = 0
    thread: int = 0


class Session:
    """The connection of one mount. `caller` belongs to the request that holds `lock`."""

    def __init__(self, descriptor: int) -> None:
        self.lock = threading.Condition()
        self.caller = Caller()
        self._descriptor = descriptor
        self._buffer = memoryview(bytearray(WRITE_BYTES_MAX + 4096))
        self._handlers = {_INIT: partial(_call, _init, struct.Struct("8xII"), 0)}
        self._reader: threading.Thread | None = None

    def start(self, operations: object) -> None:
        """Serve requests with the methods of `operations`, which return the reply's content or raise OSError."""
        for opcode, (method, fields, names) in _OPERATIONS.items():
            self._handlers[opcode] = partial(_call, getattr(operations, method), struct.Struct(fields), names)
        self._start_reader()

    def wait(self, seconds: float) -> None:
        """Delay the current request, while others are served."""
        if self._reader is threading.current_thread():
            self._start_reader()
        caller = self.caller
        self.lock.wait(seconds)
        self.caller = caller

    def _start_reader(self) -> None:
        self._reader = threading.Thread(target=self._serve, daemon=True)
        self._reader.start()

    def _serve(self) -> None:
        this = threading.current_thread()
        while self._reader is this:
            os.readv(self._descriptor, [self._buffer])
            size, opcode, unique, node, *caller = _REQUEST.unpack_from(self._buffer)
            reply, number = b"", errno.ENOSYS
            try:
                if handler := self._handlers.get(opcode):
                    with self.lock:
                        self.caller = Caller(*caller)
                        reply, number = handler(node, self._buffer[_REQUEST.size : size]) or b"", 0
            except OSError as problem:
                number = problem.errno or errno.EIO
            except Exception:
                # Without a reply the caller could not be killed, and an error reply would be blamed on it.
                traceback.print_exc()
                os._exit(1)
            if opcode not in (_FORGET, _BATCH_FORGET):
                with contextlib.suppress(FileNotFoundError):  # the kernel has given the request up
                    os.writev(self._descriptor, [_REPLY.pack(_REPLY.size + len(reply), -number, unique), reply])


def _call(
    method: Callable[..., bytes | None], fields: struct.Struct, names: int | None, node: int, body: memoryview
) -> bytes | None:
    rest = bytes(body[fields.size :])
    more = [rest] if names is None else map(os.fsdecode, rest.split(b"\0", names)[:names])
    return method(node, *fields.unpack_from(body), *more)


def _init(_node: int, read_ahead: int, offered: int) -> bytes:
    limits = _QUEUED_REQUESTS_MAX, _QUEUED_REQUESTS_MAX, WRITE_BYTES_MAX, 1, WRITE_BYTES_MAX // 4096
    return struct.pack("4I2H2IH34x", *_VERSION, read_ahead, offered & _FEATURES, *limits)


def attributes(status: os.stat_result, access: Access, links: int, *, as_entry: bool) -> bytes:
    """Return the reply that describes a file. `as_entry` answers for a name, with the inode number as its node."""
    times = status.st_atime_ns, status.st_mtime_ns, status.st_ctime_ns
    seconds, rests = zip(*(divmod(time, 10**9) for time in times), strict=True)
    cached_ns = _CACHED_NS * stat.S_ISDIR(status.st_mode)
    head = struct.pack("Q24xII", status.st_ino, _CACHED_NS, cached_ns) if as_entry else struct.pack("8xI4x", cached_ns)
    sizes = status.st_size, status.st_blocks
    return head + _ATTRIBUTES.pack(
        status.st_ino, *sizes, *seconds, *rests, access.st_mode, links, access.st_uid, access.st_gid
    )


def opened(handle: int) -> bytes:
    return struct.pack("Q8x", handle)


def listing(files: Iterable[tuple[int, str, os.stat_result]], size: int) -> bytes:
    """Return the directory entries that fit into `size` bytes. Each file comes with the offset of the next."""
    reply = bytearray()
    for offset, name, status in files:
        raw = os.fsencode(name)
        entry = struct.pack("QQII", status.st_ino, offset, len(raw), status.st_mode >> 12) + raw + bytes(-len(raw) % 8)
        if len(reply) + len(entry) > size:
            break
        reply += entry
    return bytes(reply)


def space(of: os.statvfs_result) -> bytes:
    counts = of.f_blocks, of.f_bfree, of.f_bavail, of.f_files, of.f_ffree
    return struct.pack("5Q3I28x", *counts, of.f_bsize, of.f_namemax, of.f_frsize)
