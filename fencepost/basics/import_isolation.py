"""Lets Fencepost work inside a program that has its own `checker`, `cluster`, `nemesis` or `workloads`."""

from __future__ import annotations

import contextlib
import sys
import threading
from collections.abc import Collection, Iterator
from importlib.machinery import PathFinder
from pathlib import Path
from types import ModuleType

from fencepost.startup import HOME, PACKAGES

_lock = threading.RLock()
#: Our modules whose names belong to the program outside of `own_packages`.
_parked: dict[str, ModuleType] = {}


@contextlib.contextmanager
def own_packages() -> Iterator[None]:
    """Within the block, make imports of `checker`, `cluster`, `nemesis` and `workloads` find Fencepost's packages.

    The calling program's packages of the same names are restored afterwards.
    """
    with _lock:
        if not (taken := {name for name in PACKAGES if _is_foreign(name)}):
            yield
            return
        theirs = _remove(taken)
        sys.modules.update(_parked)
        sys.path.insert(0, HOME)
        try:
            yield
        finally:
            sys.path.remove(HOME)
            _parked.update(_remove(taken))
            sys.modules.update(theirs)


def _is_foreign(name: str) -> bool:
    spec = sys.modules[name].__spec__ if name in sys.modules else PathFinder.find_spec(name)
    return spec is not None and Path(spec.origin or "").resolve() != Path(HOME, name, "__init__.py").resolve()


def _remove(packages: Collection[str]) -> dict[str, ModuleType]:
    return {name: sys.modules.pop(name) for name in list(sys.modules) if name.partition(".")[0] in packages}
