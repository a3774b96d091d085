"""The console script `fencepost`, from its start to its exit code, which is always one of `fencepost.exits`.

The commands are imported after `start.ours_first`. Until then there is nothing to heal, so Ctrl-C ends the process
at once, without a traceback.
"""

from __future__ import annotations

import contextlib
import json
import os
import signal
import sys
import tempfile
import threading
import traceback
import warnings
from collections.abc import Callable
from typing import NoReturn

from fencepost import defaults, start
from fencepost.exits import Exit, Finished, UserError
from fencepost.terminal import harmless

#: What the interpreter may take to end once all is done and said.
END_S_MAX = 10.0


def main() -> NoReturn:
    """The console script."""
    # Not where whoever started this wants Ctrl-C to be ignored.
    quiet = signal.getsignal(signal.SIGINT) is signal.default_int_handler
    if quiet:
        signal.signal(signal.SIGINT, _leave)
    start.ours_first()
    start.write_anything()
    try:
        from fencepost import commands

        start.silence_the_log()
        warnings.formatwarning = _warning
        if quiet:
            signal.signal(signal.SIGINT, signal.default_int_handler)
        code = _exit_code(commands.app)
    except KeyboardInterrupt:  # once more, while the first was answered
        code = 255
    except Exception as problem:  # while what explains a failure was loaded
        code = 255
        with contextlib.suppress(Exception):  # whatever else is broken, the code stays
            message = start.intruder() or f"the harness failed: {type(problem).__name__}: {problem}"
            sys.stderr.write(f"fencepost: {message}\n")
            _as_json(message, code)
    _end_in_time(code)
    sys.exit(code)


def _warning(message: Warning | str, *_: object, **__: object) -> str:
    """Without the line of our source that gave it."""
    return harmless(f"fencepost: warning: {message}") + "\n"


def _leave(number: int, frame: object) -> NoReturn:  # noqa: ARG001
    os.write(2, b"fencepost: interrupted\n")
    os._exit(Exit.HARNESS)


def _end_in_time(code: int) -> None:
    """Python waits at its end for every thread, and one of a library under test may never end."""
    if signal.getsignal(signal.SIGINT) is signal.default_int_handler:
        signal.signal(signal.SIGINT, lambda *_: os._exit(code))
    with contextlib.suppress(OSError, ValueError):  # nobody reads it, or it is closed
        sys.stdout.flush()
    timer = threading.Timer(END_S_MAX, os._exit, [code])
    timer.daemon = True
    timer.start()


def _exit_code(app: Callable[[], object]) -> int:
    try:
        app()
    except Finished as finished:
        return finished.code
    except SystemExit as left:
        # --help and --version leave with 0, wrong arguments with 2, a broken pipe with 1, Ctrl-C with 130.
        if left.code == 130:
            return _complain("interrupted", Exit.HARNESS)
        if left.code == 2:  # said already
            said = getattr(left.__context__, "format_message", lambda: "wrong arguments")  # with the option's name
            return _as_json(said(), Exit.BAD_INPUT)
        if left.code == 1:
            return _complain("stopped, since nobody reads what it prints", Exit.HARNESS)
        return {0: Exit.VALID, None: Exit.VALID}.get(left.code, Exit.HARNESS)  # type: ignore[arg-type]
    except KeyboardInterrupt:
        return _complain("interrupted", Exit.HARNESS)
    except Exception as problem:
        return _explain(problem)
    return Exit.VALID


def _explain(problem: Exception) -> int:
    """Whose fault it is, and what to say."""
    from checker import HistoryError, OptionsError
    from cluster.errors import PlaceError
    from fencepost.scenario.yaml_file import ScenarioError

    match problem:
        case ScenarioError():
            # Each line begins with the file and the place in it, as those of a compiler do.
            print(harmless(str(problem)), file=sys.stderr)
            return _as_json(str(problem), Exit.BAD_INPUT)
        case UserError() | HistoryError() | OptionsError():
            return _complain(str(problem), Exit.BAD_INPUT)
        case MemoryError():
            return _complain(
                "too little memory; a long history takes least with --jobs 1 and without --report or --certificate",
                Exit.HARNESS,
            )
        case PlaceError():
            return _complain(str(problem), Exit.HARNESS)
    return _complain(_unexpected(problem), Exit.HARNESS)


def _complain(message: str, code: Exit) -> Exit:
    with contextlib.suppress(BrokenPipeError):  # as after `2>&1 | head`
        print(harmless(f"fencepost: {message}"), file=sys.stderr)
        _as_json(message, code)
    return code


def _as_json(message: str, code: int) -> int:
    """Who reads JSON on standard output gets a document also where nothing came of the command."""
    if "--json" in sys.argv or defaults.asks_for_json(sys.argv[1:]):
        print(json.dumps({"error": message, "exit_code": int(code)}, indent=2))
    return code


def _unexpected(problem: Exception) -> str:
    """One line for the user; the traceback goes to a file."""
    text = "".join(traceback.format_exception(problem))
    says = start.intruder() or f"the harness failed: {type(problem).__name__}: {problem}"
    try:
        with tempfile.NamedTemporaryFile(
            "w", encoding="utf-8", prefix="fencepost-", suffix=".log", delete=False, errors="replace"
        ) as file:
            file.write(text)
    except OSError:
        return says
    return f"{says}; where: {file.name}"
