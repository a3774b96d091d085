"""Finds out whether a distributed lock really locks. `fencepost docs python` lists the public names.

Importing it takes next to no time, as programs do that only watch their locks: each name is loaded when it is used.
"""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from fencepost.api import Result, run
    from fencepost.exits import UserError
    from fencepost.watching.lock import watch

__all__ = ["Result", "UserError", "run", "watch"]

_HOMES = {
    "Result": "fencepost.api",
    "UserError": "fencepost.exits",
    "run": "fencepost.api",
    "watch": "fencepost.watching.lock",
}


def __getattr__(name: str) -> object:
    if name not in _HOMES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    import importlib

    if name == "watch":  # it needs none of our other packages, and must leave the program's imports alone
        found = importlib.import_module(_HOMES[name]).watch
    else:
        from fencepost.own_packages import own_packages

        with own_packages():
            found = getattr(importlib.import_module(_HOMES[name]), name)
    globals()[name] = found
    return found


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
