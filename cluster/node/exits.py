"""Exit codes and error output of `lockd`."""

import json
import sys
from typing import NoReturn

import typer

EXIT_REFUSED, EXIT_UNKNOWN, EXIT_USAGE, EXIT_FAILED = 1, 2, 254, 255


def fail(message: str) -> NoReturn:
    print(f"lockd: {message}", file=sys.stderr)
    raise typer.Exit(report_json(message, EXIT_FAILED))


def report_json(message: str, code: int) -> int:
    """Print the error on stdout too if `--json` was given. Return `code`."""
    if "--json" in sys.argv:
        print(json.dumps({"error": message, "exit_code": code}))
    return code
