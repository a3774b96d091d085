"""The entry point of `fencepost`. It turns every result, exception and interrupt into an exit code.

The commands are imported only after `startup.prefer_own_packages` has reordered `sys.path`. No fault can be active that
early, so Ctrl-C during start-up exits immediately without a traceback.
"""

from __future__ import annotations

import atexit
import contextlib
import gc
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

from fencepost import startup
from fencepost.basics import option_defaults
from fencepost.basics.exits import Exit, Finished, UserError
from fencepost.basics.terminal_escaping import escape_controls, indented

#: How long the interpreter may take to shut down after the command has finished.
END_S_MAX = 10.0


def main() -> NoReturn:
    """Run the command line and exit."""
    # Leave SIGINT alone if the parent process chose to ignore it.
    quiet = signal.getsignal(signal.SIGINT) is signal.default_int_handler
    if quiet:
        signal.signal(signal.SIGINT, _leave)
    # Imports make many objects and no garbage, and at the exit nothing is worth collecting.
    gc.set_threshold(100_000, 1, 1)  # the garbage of a long search must not wait a hundred times as long
    atexit.register(gc.freeze)
    startup.prefer_own_packages()
    startup.escape_unencodable_output()
    try:
        from fencepost import commands

        startup.silence_logging()
        warnings.formatwarning = _warning
        if quiet:
            signal.signal(signal.SIGINT, signal.default_int_handler)
        code = _exit_code(commands.app)
    except KeyboardInterrupt:  # a second Ctrl-C while the first was being handled
        code = 255
    except Exception as problem:  # importing the commands or the error handlers failed
        code = 255
        with contextlib.suppress(Exception):  # keep the exit code even if reporting fails
            message = startup.package_conflict() or f"Fencepost failed: {type(problem).__name__}: {problem}"
            sys.stderr.write(f"fencepost: {message}\n")
            _as_json(message, code)
    _end_in_time(code)
    sys.exit(code)


def _warning(message: Warning | str, *_: object, **__: object) -> str:
    """Format a warning without its source location."""
    return indented(f"fencepost: warning: {message}") + "\n"


def _leave(number: int, frame: object) -> NoReturn:  # noqa: ARG001
    code = _interrupted()
    with contextlib.suppress(OSError):
        sys.stdout.flush()
    os._exit(code)


def _interrupted() -> Exit:
    """Report a Ctrl-C that no command handled. A test handles all but those during its start-up."""
    if sys.argv[1:2] == ["test"]:
        return _report_error("interrupted during start-up; no case ran", Exit.UNKNOWN, "UNKNOWN")
    return _report_error("interrupted", Exit.HARNESS)


def _end_in_time(code: int) -> None:
    """Force the process to exit after `END_S_MAX` seconds.

    At exit Python waits for all threads, and those of a library under test may never end.
    """
    if signal.getsignal(signal.SIGINT) is signal.default_int_handler:
        signal.signal(signal.SIGINT, lambda *_: os._exit(code))
    with contextlib.suppress(OSError, ValueError):  # the pipe is broken or closed
        sys.stdout.flush()
    timer = threading.Timer(END_S_MAX, os._exit, [code])
    timer.daemon = True
    timer.start()


def _exit_code(app: Callable[[], object]) -> int:
    from fencepost.basics import masked_output

    with masked_output.standard_streams():
        return _run(app)


def _run(app: Callable[[], object]) -> int:
    try:
        app()
    except Finished as finished:
        return finished.code
    except SystemExit as left:
        # Typer exits with 0 for --help and --version, 2 for bad arguments, 1 for a broken pipe and 130 for Ctrl-C.
        if left.code == 130:
            return _interrupted()
        if left.code == 2:  # Typer has printed the message
            format_message = getattr(
                left.__context__, "format_message", lambda: "wrong arguments"
            )  # with the option's name
            return _as_json(format_message(), Exit.BAD_INPUT)
        if left.code == 1:
            return _report_error("stopped because the output pipe was closed", Exit.HARNESS)
        return {0: Exit.VALID, None: Exit.VALID}.get(left.code, Exit.HARNESS)  # type: ignore[arg-type]
    except KeyboardInterrupt:
        return _interrupted()
    except Exception as problem:
        return _explain(problem)
    return Exit.VALID


def _explain(problem: Exception) -> int:
    """Print the message for an exception, and return the exit code for bad input or a harness failure."""
    from checker import HistoryError, OptionsError
    from cluster.errors import DeploymentError, PlaceError
    from fencepost.scenario.syntax.yaml_document import ScenarioError

    match problem:
        case ScenarioError():
            # Each line starts with FILE:LINE, like a compiler's.
            print(escape_controls(str(problem)), file=sys.stderr)
            return _as_json(str(problem), Exit.BAD_INPUT)
        case UserError() | DeploymentError() | HistoryError() | OptionsError():
            return _report_error(str(problem), Exit.BAD_INPUT)
        case MemoryError():
            return _report_error(
                "out of memory; to check a long history with less, use --jobs 1 and omit --report and --certificate",
                Exit.HARNESS,
            )
        case PlaceError():
            return _report_error(str(problem), Exit.HARNESS)
    return _report_error(_unexpected(problem), Exit.HARNESS)


def _report_error(message: str, code: Exit, label: str = "fencepost") -> Exit:
    with contextlib.suppress(BrokenPipeError):  # as after `2>&1 | head`
        print(indented(f"{label}: {message}"), file=sys.stderr)
        _as_json(message, code)
    return code


def _as_json(message: str, code: int) -> int:
    """In JSON mode, print the error as a JSON document on stdout. Return `code`."""
    if "--json" in sys.argv or option_defaults.asks_for_json(sys.argv[1:]):
        print(json.dumps({"error": message, "exit_code": int(code)}, indent=2))
    return code


def _unexpected(problem: Exception) -> str:
    """Write the traceback to a temporary file and return a one-line message that names it."""
    from cluster.redaction import redact

    text = redact("".join(traceback.format_exception(problem)))
    message = startup.package_conflict() or f"Fencepost failed: {type(problem).__name__}: {problem}"
    try:
        with tempfile.NamedTemporaryFile(
            "w", encoding="utf-8", prefix="fencepost-", suffix=".log", delete=False, errors="replace"
        ) as file:
            file.write(text)
    except OSError:
        return message
    return f"{message}; traceback: {file.name}"
