"""Forks child processes from one that has already imported their code.

The caller cannot fork itself, because it has threads and an event loop. The fork server of `multiprocessing` would run
a user's main script again, and would outlive the test.
"""

from __future__ import annotations

import contextlib
import gc
import os
import pickle
import signal
import socket
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator
from multiprocessing.connection import Connection, Pipe
from typing import IO, Any

from cluster.redaction import redact
from fencepost import startup
from fencepost.basics.command_hints import CALLED
from fencepost.runs.interrupts import end_with_caller, terminable
from fencepost.workers.calls import LostError

#: -P keeps a user's file in the working directory from shadowing an installed module.
COMMAND = (
    sys.executable,
    "-P",
    "-c",
    f"import {startup.__name__} as startup; startup.prefer_own_packages(); from {__name__} import main; main()",
)


class Child:
    """A `Channel` to a forked process, whose first message is a function to call with its end of the `connection`."""

    def __init__(self, connection: Connection, status: Connection, errors: IO[bytes]) -> None:
        self.connection = connection
        self._status = status
        self._errors = errors
        try:
            self.pid: int = status.recv()
        except (EOFError, ConnectionError):
            raise self.lost() from None

    def send(self, message: object) -> None:
        with contextlib.suppress(ConnectionError):
            self.connection.send(message)

    def receive(self) -> Any:
        try:
            return self.connection.recv()
        except (EOFError, OSError):
            raise self.lost() from None

    def interrupt(self) -> None:
        if not self._status.poll():  # afterwards, another process may have its ID
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, signal.SIGTERM)

    def lost(self) -> LostError:
        """Wait for the process to exit, and return the error that describes its end."""
        how = "the worker's process exited unexpectedly"
        with contextlib.suppress(EOFError, ConnectionError):
            how += f" with exit code {self._status.recv()}"
        self._errors.seek(0)
        last_lines = self._errors.read().decode(errors="replace").strip().splitlines()[-1:]
        return LostError(redact(": ".join([how, *last_lines])))


class WarmProcess:
    """The parent of the forks. They share its standard input, and get SIGTERM when that is closed."""

    def __init__(self) -> None:
        self._server: tuple[subprocess.Popen[bytes], socket.socket] | None = None
        self._starting = threading.Lock()
        self._open = contextlib.ExitStack()

    @contextlib.contextmanager
    def child(self, preload: Callable[[], object]) -> Iterator[Child]:
        """Fork a child. At the end, close its connection and wait for it. Raises LostError.

        If the warm process has yet to start, it calls `preload` first.
        """
        connection, their_connection = Pipe()
        status, their_status = Pipe()
        with connection, status, tempfile.TemporaryFile() as errors:
            with their_connection, their_status, self._starting, contextlib.suppress(ConnectionError):
                descriptors = [their_connection.fileno(), their_status.fileno(), errors.fileno()]
                socket.send_fds(self._control(preload, errors), [b"\n"], descriptors)
            try:
                yield Child(connection, status, errors)
            finally:
                connection.close()
                status.poll(None)  # until it has cleaned up, its directories may be mount points

    def _control(self, preload: Callable[[], object], errors: IO[bytes]) -> socket.socket:
        """Return the socket of the warm process, after starting that unless it runs."""
        if self._server is None or self._server[0].poll() is not None:
            ours, theirs = socket.socketpair()
            with theirs:
                process = subprocess.Popen(
                    [*COMMAND, str(theirs.fileno())],
                    bufsize=0,
                    stdin=subprocess.PIPE,
                    stdout=subprocess.DEVNULL,
                    stderr=errors,
                    pass_fds=(theirs.fileno(),),
                    env={**os.environ, CALLED: "1"},
                    start_new_session=True,
                )
            self._server = self._open.enter_context(process), self._open.enter_context(ours)
            assert process.stdin is not None
            process.stdin.write(pickle.dumps(preload))
        return self._server[1]

    def close(self) -> None:
        """End the warm process, and interrupt the children that still run."""
        with self._starting:
            self._open.close()


def main() -> None:
    startup.silence_logging()
    pickle.load(sys.stdin.buffer)()
    gc.freeze()  # a collection would copy every page into each child
    signal.signal(signal.SIGCHLD, _reap)
    with socket.socket(fileno=int(sys.argv[1])) as control:
        while (received := socket.recv_fds(control, 1, 3)[1]) and os.fork():
            for one in received:
                os.close(one)
    if received:
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        _run_child(*received)


def _run_child(descriptor: int, status: int, errors: int) -> None:
    """Fork once more, since only a parent can report a process's exit code."""
    if pid := os.fork():
        os.close(descriptor)
        with Connection(status) as caller, contextlib.suppress(ConnectionError):
            caller.send(pid)
            caller.send(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
        os._exit(0)
    # Linux divides CPU time by session, and each node and client has its own. If all workers shared one session,
    # together they would get one client's share and miss their steps.
    os.setsid()
    os.dup2(errors, 2)
    os.close(errors)
    os.close(status)
    os.set_inheritable(descriptor, False)
    with Connection(descriptor) as connection, contextlib.suppress(KeyboardInterrupt, EOFError), terminable():
        end_with_caller()
        connection.recv()(connection)


def _reap(*_: object) -> None:
    """Wait for the children that have exited. Ignoring the signal instead would hide their CPU time from `time`."""
    with contextlib.suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass
