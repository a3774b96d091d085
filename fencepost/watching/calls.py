"""Records the start and end of each call on a watched lock, as JSON lines.

Times are taken before a call and after its return, so a recorded hold is never longer than the real one.
"""

from __future__ import annotations

import itertools
import sys
import threading
from collections.abc import Callable
from json.encoder import encode_basestring_ascii as quoted
from typing import Any, TypeVar

from fencepost.watching import recorder as recording
from fencepost.watching.recorder import now_ns

T = TypeVar("T")

#: Kinds of call. SUSPEND and RESUME release and restore all levels of a reentrant lock; WAIT does both.
ACQUIRE, RELEASE, RENEW, SUSPEND, RESUME, WAIT = "acquire", "release", "renew", "suspend", "resume", "wait"
#: A call whose effect on the lock is unknown.
OTHER = "other"


class Call:
    """Records the start and end of one call on a watched lock.

    `subject` is the JSON text of the fields that describe the lock. `succeeded(result)` tells success from refusal.
    """

    __slots__ = ("_fields", "_number", "_succeeded")

    def __init__(self, kind: str, method: str, subject: str, succeeded: Callable[[Any], object]) -> None:
        self._fields = f'"f":"{kind}","method":{quoted(method)},"by":{_caller()},{subject}'
        self._number = next(recording.recorder.numbers)
        self._succeeded = succeeded

    def begin(self) -> Call:
        if self._fields:
            recording.recorder.write(f'{{"call":{self._number},"at":{now_ns()},{self._fields}}}\n')
        return self

    def continued(self, succeeded: Callable[[Any], object]) -> Call:
        """Continue recording this acquire call when a `with` statement enters the object that the call returned.

        In `with lock.acquire():`, some libraries start to wait for the lock only in `__enter__`.
        """
        self.end("info")
        self._fields, self._succeeded = "", succeeded
        return self

    def outcome(self, result: object) -> str:
        return attempt(lambda: "ok" if self._succeeded(result) else "fail", "info")

    def end(self, outcome: str, error: str | None = None) -> None:
        """Record the call's outcome. If this is called again, the later outcome counts."""
        reason = "" if error is None else f',"error":{quoted(error)}'
        recording.recorder.write(f'{{"end":{self._number},"as":"{outcome}","at":{now_ns()}{reason}}}\n')

    def end_when_done(self, future: Any) -> None:
        # `future.exception()` would silence asyncio's warning about an exception that the program never retrieves.
        if not future.done():
            future.add_done_callback(self.end_when_done)
        elif future.cancelled():
            self.end("info", "CancelledError")
        elif (problem := future._exception) is not None:
            self.end("info", type(problem).__name__)
        else:
            self.end(self.outcome(future.result()))


def attempt(function: Callable[[], T], default: T) -> T:
    """Call user-supplied code and return its result, or `default` if it raises.

    An exception may come from a signal handler rather than from the code. To tell, the code is called a second time. If
    it does not raise the same type of exception again, the exception is propagated.
    """
    try:
        return function()
    except Exception as first:
        try:
            function()
        except type(first):
            return default
        raise


_threads = threading.local()
_thread_numbers = itertools.count(1)


def _caller() -> int:
    """Identify the current task, greenlet or thread. Thread and task ids alone are reused too quickly."""
    asyncio: Any = sys.modules.get("asyncio")
    if hasattr(asyncio, "current_task") and asyncio._get_running_loop() and (task := asyncio.current_task()):
        return hash((id(task), task.get_name()))
    if current_task := getattr(sys.modules.get("trio.lowlevel"), "current_task", None):
        try:
            return id(current_task())
        except RuntimeError:
            pass
    if (current := getattr(sys.modules.get("greenlet"), "getcurrent", None)) and current().parent is not None:
        return id(current())
    number: int = vars(_threads).setdefault("number", next(_thread_numbers))
    return number
