"""Records which lines of the lock's own code run, and when, so that a request can be traced to the line that sent it.

The lock's own code is the user's files, the library under test, and the parts of other packages that are named after
locking. A server's client is never taken whole: its lines would hide the lock's, and slow every request down.

A client waits on such a line while its request is under way, whether the request is sent by Python, by a C extension,
by an event loop or by the library's I/O thread. Some requests are not awaited, so writes to sockets are marked as well,
and so are file operations, which are the requests of a file lock. The proxy cannot read TLS, so a write to such a
connection is marked with its command. A failure is marked at each line that learns of it: an exception, or a call that
returns False.

Each entry names the thread of the call that it belongs to. That includes the tasks and the pool threads that work for
the call, until it returns. Anything else is the background. The last line before a request may be that of any of
those workers. So a worker without lines of its own writes on behalf of the line at which its parent waits, and one that
ends or sleeps points back to that line.

Tracing slows a client down, so only the run that confirms a violation uses it.
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import contextvars
import dis
import functools
import importlib.metadata
import inspect
import json
import os
import re
import socket
import sys
import sysconfig
import threading
import time
import traceback
import zlib
from types import CodeType, FrameType
from typing import Any, Callable, Iterator, Mapping

#: Names the file to which each entry is added: `[monotonic ns, kind, [[file, line, function], ...], detail, thread]`.
VARIABLE = "FENCEPOST_LINE_TRACE"
#: Names the library under test: a distribution, or the path from which it was installed.
LIBRARY_VARIABLE = "FENCEPOST_LINE_TRACE_LIBRARY"
#: The name of each node by its "HOST:PORT", in JSON.
NODES_VARIABLE = "FENCEPOST_LINE_TRACE_NODES"
SUFFIX = ".lines"
#: The detail of a file operation is a checksum of its path, if it has one.
LINE, SEND, FILE, REMOVAL = "line", "send", "file", "removal"
#: A file operation that is also in the wire log.
REQUEST = "request"
#: A task or a pool thread has ended or sleeps. The frames are those of its parent.
IDLE = "idle"
#: An attempt to connect to a node, whose name is the detail.
CONNECT = "connect"
BACKGROUND = ""
INPUT_OUTPUT = (SEND, FILE, REMOVAL)
#: An exception at the first line that it reaches, and at a later one; and a return of False, with its function.
RAISE, PROPAGATION, REFUSAL = "raise", "propagation", "refusal"
ENTRIES_MAX, FRAMES_MAX = 50_000, 12
RUNTIME = os.path.dirname(os.path.dirname(__file__)) + os.sep
INSTALLED = re.compile(r".*/(?:site|dist)-packages/")
LOCKING = re.compile(r"(?<![bc])lock|mutex|semaphore|(?<!re)lease|(?<!s)elect", re.IGNORECASE)

#: The import names of general clients of servers and protocols.
_CLIENTS = re.compile(
    r"(aio|async|co|py|python)?_?(redis|valkey|etcd3?(gw)?|kazoo|zk|consul|nats|mongo|mysql(db)?|psycopg\w*|pg(8000)?"
    r"|kubernetes\w*|boto\w+|grpc|requests|urllib3|http\w*|sqlalchemy|django|motor|minio)[/.]",
    re.IGNORECASE,
)
_FOREIGN = ("<", sysconfig.get_path("stdlib") + os.sep)
_SUSPENDS = inspect.CO_GENERATOR | inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR
_FILE_OPERATIONS = re.compile(r"open|fcntl\.|os\.(remove|rename|mkdir|rmdir|link|symlink|utime|lockf)")
_WITH_TARGET = ("os.rename", "os.link", "os.symlink")
#: An HTTP method or a Redis command. Anything after it may be a secret.
_COMMAND = re.compile(rb"([A-Z]{3,7}) /|\*\d+\r\n\$\d+\r\n([A-Za-z]{3,16})\r\n")
#: A list, so that the end of a call also reaches the copies of its context.
_thread: contextvars.ContextVar[list[str]] = contextvars.ContextVar("thread")
_worker: contextvars.ContextVar[_Worker | None] = contextvars.ContextVar("worker", default=None)
#: The modules and functions in which a task waits without any I/O.
_SLEEPS = (("asyncio.tasks", "sleep"), ("asyncio.queues", "get"), ("asyncio.locks", "wait"))
_EVENT_LOOP = ("asyncio.events", "_run")


class _Worker:
    """A task or thread that has run the lock's code for a call, with its latest line. Its children inherit it."""

    def __init__(self, parent: _Worker | None) -> None:
        self.parent = parent
        self.runner = _runner()
        self.call = _thread.get([BACKGROUND])
        self.frames: list[tuple[str, int, str]] = []


def _runner() -> int:
    """Return the ID of the running task, or else thread. A reference would keep a lock object from being collected."""
    try:
        return id(sys.modules["asyncio"].current_task())
    except (KeyError, AttributeError, RuntimeError):
        return threading.get_ident()


def _current_worker() -> _Worker | None:
    """Return the running worker or its nearest ancestor; None if its call is over."""
    worker = _worker.get()
    return worker if worker is not None and worker.call[0] != BACKGROUND else None


def thread_of(call: Mapping[str, Any]) -> str:
    """Return the name of the forked child and the thread that make a call, given its usage fields."""
    return f"{call.get('child') or 0}.{call.get('thread') or 0}"


@contextlib.contextmanager
def during(call: Mapping[str, Any]) -> Iterator[None]:
    _thread.set(name := [thread_of(call)])
    _worker.set(None)
    try:
        yield
    finally:
        name[0] = BACKGROUND


def _delegating(submit: Callable[..., Any]) -> Callable[..., Any]:
    def delegated(pool: Any, function: Callable[..., Any], /, *arguments: Any, **options: Any) -> Any:
        name = _thread.get([BACKGROUND])
        parent = _current_worker()

        def work() -> Any:
            _thread.set(name)
            _worker.set(parent)
            return function(*arguments, **options)

        return submit(pool, work)

    return delegated


@functools.lru_cache(maxsize=None)
def files_of(library: str) -> frozenset[str]:
    """Return the library's files, relative to their `site-packages`; none if they are not known."""
    with contextlib.suppress(Exception):  # damaged metadata must not keep a client from starting
        if os.path.isabs(library):
            local = importlib.metadata.distributions()
            found = [one for one in local if '"file:' in (one.read_text("direct_url.json") or "")]
        else:
            found = [importlib.metadata.distribution(library)] if library else []
        return frozenset(str(file) for one in found for file in one.files or () if not _CLIENTS.match(str(file)))
    return frozenset()


def is_own(code: CodeType, library: frozenset[str] = frozenset()) -> bool:
    """Return whether this is the lock's own code. `library` has the files of the library under test."""
    return _is_own(code.co_filename, getattr(code, "co_qualname", code.co_name), library)


@functools.lru_cache(maxsize=None)
def _is_own(file: str, name: str, library: frozenset[str]) -> bool:
    if file.startswith(RUNTIME):
        return False
    if installed := INSTALLED.match(file):
        path = file[installed.end() :]
        return path in library or LOCKING.search(f"{path} {name}") is not None
    return not file.startswith(_FOREIGN)


def is_client(file: str) -> bool:
    """Return whether a file belongs to a general client of a server, and is not that client's lock."""
    path = INSTALLED.sub("", file)
    return _CLIENTS.match(path) is not None and LOCKING.search(path) is None


def _checksum(path: object) -> str:
    return f"{zlib.crc32(os.fsencode(path)):x}" if isinstance(path, (str, bytes, os.PathLike)) else ""


def _name(frame: FrameType) -> tuple[object, str]:
    return frame.f_globals.get("__name__"), frame.f_code.co_name


def _has_ended(frame: FrameType) -> bool:
    """Return whether a frame that reports a `return` is over, rather than suspended at an `await` or a `yield`."""
    code = frame.f_code
    return not code.co_flags & _SUSPENDS or dis.opname[code.co_code[frame.f_lasti]].startswith("RETURN")


class LineTrace:
    def __init__(self, path: str, library: str = "", *, threads: bool = True) -> None:
        """Without `threads`, entries name none: an election's library chooses the threads that make a call."""
        self._threads = threads
        self._library = files_of(library)
        self._file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
        self._entries = 0
        self._nodes: dict[str, str] = json.loads(os.environ.pop(NODES_VARIABLE, "{}"))
        #: Called at each line. A thread has only one trace function, and this one replaces that of `line_coverage`.
        self.on_line: Callable[[CodeType, int], None] = lambda *_: None
        self._write = inspect.unwrap(os.write)  # `file_operations` need not look at it

    def start(self) -> None:
        """Trace this thread, and the threads that start later."""
        for name in ("send", "sendall", "sendmsg"):
            setattr(socket.socket, name, self._marking(getattr(socket.socket, name)))
        with contextlib.suppress(ImportError):  # Python can be built without it
            import ssl

            for owner, name in ((ssl.SSLSocket, "send"), (ssl.SSLObject, "write")):
                setattr(owner, name, self._naming(getattr(owner, name)))
        pool: Any = concurrent.futures.ThreadPoolExecutor
        pool.submit = _delegating(pool.submit)
        sys.addaudithook(self._audit)
        threading.settrace(self._call)
        sys.settrace(self._call)

    def mark_request(self) -> None:
        self._note(inspect.currentframe(), REQUEST)

    def _marking(self, send: Callable[..., Any]) -> Callable[..., Any]:
        def marked(*arguments: Any) -> Any:
            if arguments[1:2] != (b"\0",):  # with this, a thread only wakes an event loop
                self._note(inspect.currentframe(), SEND)
            return send(*arguments)

        return marked

    def _naming(self, send: Callable[..., Any]) -> Callable[..., Any]:
        def named(connection: Any, data: Any, *rest: Any, **options: Any) -> Any:
            # A body is often written separately, and belongs to the command before it.
            if found := _COMMAND.match(bytes(data[:64])):
                connection.fencepost_command = (found[1] or found[2]).decode().upper()
            self._note(inspect.currentframe(), SEND, getattr(connection, "fencepost_command", ""))
            return send(connection, data, *rest, **options)

        return named

    def _audit(self, event: str, arguments: tuple[object, ...]) -> None:
        address = arguments[1] if event == "socket.connect" else None
        if isinstance(address, tuple) and (node := self._nodes.get(":".join(map(str, address[:2])))):
            self._note(inspect.currentframe(), CONNECT, node)
        if not _FILE_OPERATIONS.match(event):
            return
        if event in ("os.remove", "os.rmdir", "os.rename"):
            self._note(inspect.currentframe(), REMOVAL, _checksum(arguments[0]))
        if event not in ("os.remove", "os.rmdir"):
            self._note(inspect.currentframe(), FILE, _checksum(arguments[event in _WITH_TARGET]))

    def _own(self, code: CodeType) -> bool:
        return is_own(code, self._library)

    def _call(self, frame: FrameType, *_: object) -> Any:
        code = frame.f_code
        if _name(frame) in _SLEEPS and frame.f_back and self._own(frame.f_back.f_code):
            self._note_idle()
        imported = not code.co_flags & inspect.CO_OPTIMIZED and INSTALLED.match(code.co_filename)
        return self._step if self._entries < ENTRIES_MAX and not imported and self._own(code) else None

    def _step(self, frame: FrameType, event: str, argument: Any) -> Any:
        if event == "line":
            self.on_line(frame.f_code, frame.f_lineno)
            self._note(frame)
        elif event == "exception" and not issubclass(argument[0], (StopIteration, StopAsyncIteration, GeneratorExit)):
            below = (one for one, _ in traceback.walk_tb(argument[2]) if one is not frame)
            kind = PROPAGATION if any(self._own(one.f_code) for one in below) else RAISE
            self._note(frame, kind, argument[0].__name__)
        elif event == "return" and _has_ended(frame):
            self._note(frame.f_back, *((REFUSAL, frame.f_code.co_name) if argument is False else ()))
        return self._step

    def _note(self, frame: FrameType | None, kind: str = LINE, detail: str = "") -> None:
        frames: list[tuple[str, int, str]] = []
        beyond_task = False  # the line that runs an event loop is no line of its tasks
        while frame is not None and len(frames) < FRAMES_MAX:
            if self._own(frame.f_code):
                frames.append((frame.f_code.co_filename, frame.f_lineno, frame.f_code.co_name))
            elif not frames and _name(frame) == _EVENT_LOOP:
                beyond_task = True
            frame = frame.f_back
        worker = _current_worker()
        if frames and not beyond_task:
            if worker is None or worker.runner != _runner():
                _worker.set(worker := _Worker(worker))
            worker.frames = frames
        elif kind == SEND and worker is not None and worker.runner != _runner():
            frames = worker.frames
        self._append(kind, frames, detail)
        if kind in (LINE, REFUSAL) and (beyond_task or not frames):  # the worker's outermost function has returned
            self._note_idle()

    def _note_idle(self) -> None:
        if (worker := _current_worker()) is not None and worker.parent is not None:
            self._append(IDLE, worker.parent.frames)

    def _append(self, kind: str, frames: list[tuple[str, int, str]], detail: str = "") -> None:
        if frames and self._entries < ENTRIES_MAX:
            self._entries += 1
            thread = _thread.get([BACKGROUND])[0] if self._threads and self._entries < ENTRIES_MAX else None
            # An entry without frames says that later lines are unknown.
            entry = [time.monotonic_ns(), kind, frames if self._entries < ENTRIES_MAX else [], detail, thread]
            try:
                self._write(self._file, json.dumps(entry).encode() + b"\n")
            except OSError:  # a full disk must not raise inside the lock's code
                self._entries = ENTRIES_MAX
