"""Records which lines of the lock's own code (see `line_trace`) a client has run at all.

Every case of a test uses it, so it must cost little. A line is written when it first runs, and never again. So nothing
is lost when a client is killed, and forked children append to the same file. coverage.py saves only at an orderly exit,
and would have to be installed beside the library.

Only the bodies of functions count: the rest runs on import. As a program, this module lists the lines that could have
run. That takes the library's interpreter, whose syntax and line tables may differ from the harness's.
"""

from __future__ import annotations

import atexit
import contextlib
import dis
import inspect
import json
import os
import sys
import threading
import traceback
from types import CodeType, FrameType
from typing import Any, Iterator

from . import line_trace

#: Names the file to which each `[file, line]` is added.
VARIABLE = "FENCEPOST_COVERAGE"
#: Not empty if the functions that run on import, such as decorators, are recorded too. That slows a client's start.
IMPORTS_VARIABLE = "FENCEPOST_COVERAGE_OF_IMPORTS"
SUFFIX = ".ran"
#: One of the IDs of `sys.monitoring` that are reserved for no kind of tool.
_TOOL = 4
#: Since Python 3.12. It covers all threads, and a line costs nothing after its first run.
_MONITORING: Any = getattr(sys, "monitoring", None)


class LineCoverage:
    def __init__(self, library: str = "") -> None:
        self._library = line_trace.files_of(library)
        self._file = -1
        #: The unseen lines by `id`, because hashing a code object is slow. `_codes` keeps the IDs from being reused.
        self._unseen: dict[int, set[int]] = {}
        self._codes: list[CodeType] = []
        self._write = inspect.unwrap(os.write)  # `file_operations` need not look at it

    def before_import(self) -> None:
        """Open the file that the environment names, if any. A fork server's child calls this again, for its own."""
        if not (path := os.environ.get(VARIABLE)):
            return
        if self._file >= 0:
            os.close(self._file)
        else:
            atexit.register(_stop)  # before the library's hooks, so it runs after them
        self._file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
        if _MONITORING is None:
            threading.settrace(self._tracer())  # the import may start threads
        if os.environ.get(IMPORTS_VARIABLE):
            self.start()

    def start(self) -> None:
        """Record this thread too, if a file is open."""
        if self._file < 0:
            return
        if _MONITORING is None:
            sys.settrace(self._tracer())
        elif _MONITORING.get_tool(_TOOL) is None:
            _MONITORING.use_tool_id(_TOOL, "fencepost")
            _MONITORING.register_callback(_TOOL, _MONITORING.events.PY_START, self._first_call)
            _MONITORING.register_callback(_TOOL, _MONITORING.events.LINE, self._first_run)
            _MONITORING.set_events(_TOOL, _MONITORING.events.PY_START)
            for top in sys._current_frames().values():  # threads that the import has started
                for frame, _ in traceback.walk_stack(top):
                    self._first_call(frame.f_code, 0)

    def add(self, code: CodeType, line: int) -> None:
        unseen = self._unseen_in(code)
        if line in unseen:
            unseen.discard(line)
            with contextlib.suppress(OSError):  # a full disk must not raise inside the lock's code
                self._write(self._file, b"[%b,%d]\n" % (json.dumps(code.co_filename).encode(), line))

    def _unseen_in(self, code: CodeType) -> set[int]:
        if id(code) not in self._unseen:
            self._codes.append(code)
            self._unseen[id(code)] = _body(code, self._library)
        return self._unseen[id(code)]

    def _first_call(self, code: CodeType, _offset: int) -> object:
        if self._unseen_in(code):
            _MONITORING.set_local_events(_TOOL, code, _MONITORING.events.LINE)
        return _MONITORING.DISABLE

    def _first_run(self, code: CodeType, line: int) -> object:
        self.add(code, line)
        return _MONITORING.DISABLE

    def _tracer(self) -> Any:
        known = self._unseen.get

        def call(frame: FrameType, _event: str, _argument: object) -> Any:
            unseen = known(id(frame.f_code))
            if unseen is None:
                unseen = self._unseen_in(frame.f_code)
            return step if unseen else None

        def step(frame: FrameType, event: str, _argument: object) -> Any:
            if event == "line":
                self.add(frame.f_code, frame.f_lineno)
            return step

        return call


def _stop() -> None:
    """Stop recording. While the interpreter takes its modules apart, a callback would raise in the lock's `__del__`."""
    sys.settrace(None)
    if _MONITORING is not None:
        _MONITORING.register_callback(_TOOL, _MONITORING.events.PY_START, None)
        _MONITORING.register_callback(_TOOL, _MONITORING.events.LINE, None)


def _body(code: CodeType, library: frozenset[str]) -> set[int]:
    """Return the lines of one of the lock's functions, without those of nested ones; none for any other code."""
    if not code.co_flags & inspect.CO_OPTIMIZED or not line_trace.is_own(code, library):
        return set()
    lines = {line for _, line in dis.findlinestarts(code) if line}
    return lines - {code.co_firstlineno} or lines  # the first is the header, unless the function has only one


def _functions(code: CodeType, library: frozenset[str], name: str = "") -> Iterator[tuple[str, int, list[int]]]:
    """Yield the name, the first line and the body's lines of each function that is defined in `code`."""
    for inner in code.co_consts:
        if isinstance(inner, CodeType):
            # A lambda, a comprehension or an annotation counts as a part of its statement.
            named = not inner.co_name.startswith(("<", "__annotate__"))
            if named and (lines := _body(inner, library)):
                yield name + inner.co_name, inner.co_firstlineno, sorted(lines)
            yield from _functions(inner, library, f"{name}{inner.co_name}." if named else name)


def main(library: str, *files: str) -> None:
    """Print the functions of each file that can be compiled, as JSON."""
    own = line_trace.files_of(library)
    found = {}
    for file in files:
        with contextlib.suppress(OSError, SyntaxError, ValueError), open(file, "rb") as source:
            found[file] = list(_functions(compile(source.read(), file, "exec", dont_inherit=True), own))
    print(json.dumps(found))


if __name__ == "__main__":
    main(*sys.argv[1:])
