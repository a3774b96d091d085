"""Starts client processes by forking from one that has already imported the lock library.

A fork takes milliseconds, much less than importing the library again.
"""

from __future__ import annotations

import array
import contextlib
import functools
import gc
import json
import os
import select
import signal
import socket
import sys
from typing import Callable

REQUEST_BYTES_MAX = 1024 * 1024


def serve(control: socket.socket, preload: Callable[[], object]) -> socket.socket:
    """Fork a client for each request. Return only in the forked child, with its channel to the harness.

    Exit if forking is unsafe or the harness has gone.
    """
    before = _threads_and_files()
    _warm(preload)
    if _threads_and_files() != before:  # threads do not survive a fork, and connections would be shared
        os._exit(0)
    gc.freeze()  # keeps memory pages shared
    replies: dict[int, int] = {}
    handler = signal.signal(signal.SIGCHLD, lambda *_: None)
    exits, wakeup = os.pipe2(os.O_NONBLOCK)
    signal.set_wakeup_fd(wakeup, warn_on_full_buffer=False)
    ready = select.poll()
    ready.register(control, select.POLLIN)
    ready.register(exits, select.POLLIN)
    control.send(b"ready")
    while True:
        if exits in dict(ready.poll()):
            os.read(exits, select.PIPE_BUF)
            _report_exits(replies)
            continue
        request, ancillary, _, _ = control.recvmsg(REQUEST_BYTES_MAX, socket.CMSG_SPACE(64))
        if not request:
            os._exit(0)
        channel, log, reply = array.array("i", ancillary[0][2])
        if (pid := os.fork()) == 0:
            break
        replies[pid] = reply
        os.close(channel)
        os.close(log)
    signal.set_wakeup_fd(-1)
    for descriptor in (exits, wakeup, *replies.values()):
        os.close(descriptor)
    # Linux shares CPU time out by session. With one each, a hundred clients would crowd out the proxies and the server.
    os.setpgid(0, 0)
    signal.signal(signal.SIGCHLD, handler)
    os.dup2(log, 1)
    os.dup2(log, 2)
    os.close(log)
    os.environ.update(json.loads(request))
    os.write(reply, b"%d" % os.getpid())  # only now, so that its process group exists
    os.close(reply)
    control.close()
    return socket.socket(fileno=channel)


def _report_exits(replies: dict[int, int]) -> None:
    """Send the wait status of each client that has ended, which only its parent can learn. `replies` are by PID."""
    while replies:
        pid, status = os.waitpid(-1, os.WNOHANG)
        if not pid:
            return
        if (reply := replies.pop(pid, None)) is not None:
            with contextlib.suppress(OSError):
                os.write(reply, b"status %d" % status)
            os.close(reply)


def _warm(preload: Callable[[], object]) -> None:
    """Call `preload`, and do the standard library's part of a first connection, which is half of a client's CPU time.

    That is to load the resolver and OpenSSL's digests, and to parse the metadata of a package that reports its version.
    """
    import importlib.metadata  # slow to import, and only a fork server gains from it

    socket.getaddrinfo("127.0.0.1", None, flags=socket.AI_NUMERICHOST)
    version = importlib.metadata.version = functools.lru_cache(maxsize=None)(importlib.metadata.version)
    preload()
    if hashlib := sys.modules.get("hashlib"):
        hashlib.sha256()
    for name, module in list(sys.modules.items()):
        with contextlib.suppress(Exception):  # it is no distribution's name; a client that asks gets the error itself
            if "." not in name and "site-packages" in str(module.__file__):
                version(name)


def _threads_and_files() -> tuple[int, int]:
    return len(os.listdir("/proc/self/task")), len(os.listdir("/proc/self/fd"))
