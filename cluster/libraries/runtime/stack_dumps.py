"""Writes a client's stacks to its log on a signal, so that the harness can say where a call hangs.

`faulthandler` dumps the threads, even while one of them is blocked in C. A suspended task has no thread, so a handler
in Python adds the tasks in the same form.
"""

from __future__ import annotations

import asyncio
import contextlib
import faulthandler
import os
import re
import signal
from typing import Any, Iterator

#: A process without the handler ignores it.
SIGNAL_NAME = "SIGURG"
HEADER = "(most recent call first):"

_FRAME = re.compile(r'(?m)^  File "(.+)", line (\d+) in (.+)$')
_RUNTIME = os.path.dirname(__file__)


def install() -> None:
    number = getattr(signal, SIGNAL_NAME)
    signal.signal(number, _dump_tasks)
    signal.siginterrupt(number, False)  # the kernel may send it too
    faulthandler.register(number, file=2, all_threads=True, chain=True)


def _dump_tasks(*_: object) -> None:
    with contextlib.suppress(RuntimeError):  # there is no event loop
        for task in asyncio.all_tasks() - {asyncio.current_task()}:  # that one is on its thread's stack
            frames = [f'  File "{file}", line {line} in {name}\n' for file, line, name in _awaiting(task.get_coro())]
            os.write(2, "".join([f"Task {HEADER}\n", *reversed(frames)]).encode(errors="replace"))


def _awaiting(coroutine: Any) -> Iterator[tuple[str, int, str]]:
    while (frame := getattr(coroutine, "cr_frame", None)) is not None:
        yield frame.f_code.co_filename, frame.f_lineno, frame.f_code.co_name
        coroutine = coroutine.cr_await


def of_call(dump: str) -> list[tuple[str, int, str]]:
    """Return the file, line and function of each frame of the open call in a dump, innermost first.

    Return none if the dump has several calls, since it does not say which one hung.
    """
    stacks = [[(file, int(line), name) for file, line, name in _FRAME.findall(part)] for part in dump.split(HEADER)]
    calls = [stack for stack in stacks if any(_is_dispatch(file, name) for file, _, name in stack)]
    if len(calls) != 1:
        return []
    end = next(place for place, (file, _, name) in enumerate(calls[0]) if _is_dispatch(file, name))
    return [frame for frame in calls[0][:end] if not frame[0].startswith(_RUNTIME)]


def _is_dispatch(file: str, name: str) -> bool:
    return name == "answer" and file.endswith("call_dispatch.py")
