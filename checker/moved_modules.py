"""Keeps the released import paths of modules that have moved.

An old path yields the same module object as the new one, so classes and patches are shared. The finder runs first,
or Python would load the modules of a moved package a second time under their old names. `fencepost` has its own
table.
"""

from __future__ import annotations

import importlib
import sys
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from types import ModuleType

#: (old package, new package): the modules that moved between them.
_MOVES = {
    ("checker.claims", "checker.faults"): ("affected_clients", "exemptions", "fault_scope", "faults_during_calls"),
    ("checker.claims", "checker.service"): ("outages", "slow_service"),
    ("workloads", "workloads.generators"): (
        "client_state_machine",
        "combinators",
        "generator",
        "seeds",
        "thread_combinators",
    ),
    ("workloads", "workloads.behaviours"): (
        "abandoned_locks",
        "disconnecting_clients",
        "final_generator",
        "guarded_resource",
        "hedged_releases",
        "holder_queries",
        "library_workloads",
        "mixed_leases",
        "mutex",
        "protected_register",
        "retrying_clients",
        "waiters",
    ),
}
MOVED = {f"{old}.{name}": f"{new}.{name}" for (old, new), names in _MOVES.items() for name in names}


class _OldPaths(MetaPathFinder, Loader):
    """A finder and loader for the keys of `MOVED`."""

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        return ModuleSpec(name, self) if name in MOVED else None

    def exec_module(self, module: ModuleType) -> None:
        # An import returns whatever its loader leaves in `sys.modules`.
        sys.modules[module.__name__] = importlib.import_module(MOVED[module.__name__])


sys.meta_path.insert(0, _OldPaths())
