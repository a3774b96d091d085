"""Starts client processes by forking from one that has already imported the lock library.

A fork takes milliseconds, much less than importing the library again.
"""

from __future__ import annotations

import array
import gc
import json
import os
import signal
import socket
from typing import Callable

REQUEST_BYTES_MAX = 1024 * 1024


def serve(control: socket.socket, preload: Callable[[], object]) -> socket.socket:
    """Fork a client for each request. Return only in the forked child, with its channel to the harness.

    Exit if forking is unsafe or the harness has gone.
    """
    before = _threads_and_files()
    preload()
    if _threads_and_files() != before:  # threads do not survive a fork, and connections would be shared
        os._exit(0)
    gc.freeze()  # keeps memory pages shared
    handler = signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    control.send(b"ready")
    while True:
        request, ancillary, _, _ = control.recvmsg(REQUEST_BYTES_MAX, socket.CMSG_SPACE(64))
        if not request:
            os._exit(0)
        channel, log = array.array("i", ancillary[0][2])
        if os.fork() == 0:
            break
        os.close(channel)
        os.close(log)
    # Linux shares CPU time out by session. With one each, a hundred clients would crowd out the proxies and the server.
    os.setpgid(0, 0)
    signal.signal(signal.SIGCHLD, handler)
    os.dup2(log, 1)
    os.dup2(log, 2)
    os.close(log)
    os.environ.update(json.loads(request))
    control.send(str(os.getpid()).encode())  # only now, so that its process group exists
    control.close()
    return socket.socket(fileno=channel)


def _threads_and_files() -> tuple[int, int]:
    return len(os.listdir("/proc/self/task")), len(os.listdir("/proc/self/fd"))
