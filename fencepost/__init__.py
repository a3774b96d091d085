"""Tests distributed locks under faults. `fencepost docs python` lists the public names.

Names are imported on first use, so that programs that only call `watch` start quickly.
"""

from __future__ import annotations

import importlib
import sys

from fencepost.basics.moved_modules import OldPaths

TYPE_CHECKING = False
if TYPE_CHECKING:
    from fencepost.api import Result, run
    from fencepost.basics.exits import UserError
    from fencepost.watching.watched_lock import watch

__all__ = ["Result", "UserError", "run", "watch"]

_HOMES = {
    "Result": "fencepost.api",
    "UserError": "fencepost.basics.exits",
    "run": "fencepost.api",
    "watch": "fencepost.watching.watched_lock",
}

# First, or Python would load the modules of a moved package a second time under their old names.
sys.meta_path.insert(0, OldPaths())


def __getattr__(name: str) -> object:
    if name not in _HOMES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")

    if name == "watch":  # `watch` needs none of our other packages, and must not touch the program's imports
        found = importlib.import_module(_HOMES[name]).watch
    else:
        from fencepost.basics.import_isolation import own_packages

        with own_packages():
            found = getattr(importlib.import_module(_HOMES[name]), name)
    globals()[name] = found
    return found


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
