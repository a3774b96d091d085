"""Builds the scenario for the pytest fixtures from an adapter and a list of fault names."""

from __future__ import annotations

import inspect
import json
import os
import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from checker import Promises
from cluster.pip_requirements import INSTALLED
from cluster.venvs import PATH_VARIABLE
from fencepost.basics.exits import UserError
from fencepost.scenario import ScenarioError, adapters, fault_plan
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test

#: The target and duration in seconds of each named fault. Durations exceed the lease and most libraries' timeouts.
#: `after` delays a part by that many seconds from the first.
FAULTS: Mapping[str, Sequence[Mapping[str, Any]]] = {
    # A holder that outlived its lease may release a lock that now belongs to another client. That is visible only if
    # the new holder provably still holds it, so the new holder is paused too, within its lease, while the first
    # resumes.
    "client-pause": ({"target": "holder", "for": 6}, {"target": "holder", "after": 5, "for": 2}),
    "client-kill": ({"target": "holder", "for": 1},),
    "pause": ({"target": "one", "for": 7},),
    "kill": ({"target": "one", "for": 2},),
}
#: A cluster may forget its holders only when its leader is replaced, or only when no node is left to remember them.
LEADER_KILL, FULL_KILL = {"target": "leader", "for": 4}, {"target": "all", "after": 8, "for": 1}
#: The fault-free time before the first fault and after each one.
FAULT_FREE_S = 3


def header(adapter: Callable[..., Any] | str | Path, name: str, server: str | None) -> dict[str, Any]:
    """Return a scenario's first fields: its name, its system and the adapter to test. Raises UserError.

    An adapter that is given as a function or class uses the packages that are installed here.
    """
    system = {} if server is None else {"system": server}
    if isinstance(adapter, str | Path):
        return {
            "name": name,
            "library": os.path.abspath(adapter) if os.path.isfile(adapter) else str(adapter),
            **system,
        }
    if "<locals>" in adapter.__qualname__:
        raise UserError(
            f"{adapter.__name__} is defined in a function; clients can only load it from a module's top level"
        )
    file = inspect.getsourcefile(adapter)
    if file is None:
        raise UserError(f"{adapter.__name__} has no source file, so the client processes cannot import it")
    return {
        "name": name,
        "library": f"{Path(file).resolve().with_suffix('')}:{adapter.__name__}",
        "version": INSTALLED,
        **system,
    }


def scenario(
    adapter: Callable[..., Any] | str | Path,
    faults: Sequence[str | Mapping[str, Any]],
    workload: Mapping[str, Any],
    name: str,
    *,
    server: str | None = None,
    time_limit: str | None = None,
) -> dict[str, Any]:
    """Return a scenario in which clients contend for one lock while the faults occur in turn. Raises UserError.

    Each of `faults` is a name, which is scheduled automatically, or a complete `nemesis` entry. The default
    `time_limit` is just long enough for the named faults.
    """
    first_fields = header(adapter, name, server)
    at_s = FAULT_FREE_S
    nemesis = []
    for fault in faults:
        if isinstance(fault, str):
            if fault not in FAULTS:
                known = ", ".join(FAULTS)
                raise UserError(
                    f"faults: found {fault!r}; expected one of {known}, or a mapping (`fencepost docs faults`)"
                )
            begun_s = at_s
            for part in _kills(first_fields["library"], server) if fault == "kill" else FAULTS[fault]:
                from_s = begun_s + part.get("after", 0)
                nemesis.append({"fault": fault, "target": part["target"], "at": f"{from_s}s", "for": f"{part['for']}s"})
                at_s = max(at_s, from_s + part["for"] + FAULT_FREE_S)
        else:
            nemesis.append(dict(fault))
    usual = {
        "kind": "mutex",
        "clients": 3,
        "keys": 1,
        "rate": "50/s",
        "lease": "4s",
        "hold": "10ms..50ms",
        "wait": "1s",
    }
    return {
        **first_fields,
        "time_limit": time_limit or f"{max(at_s, 2 * FAULT_FREE_S)}s",
        "workload": {**usual, **workload},
        **({"nemesis": nemesis} if nemesis else {}),
    }


def _kills(library: str, server: str | None) -> Sequence[Mapping[str, Any]]:
    """Return the parts of the fault "kill" that suit the adapter's servers."""
    try:
        lock = for_test(library, LockTestSpec(), system=server)
    except ScenarioError:  # the run reports it
        return FAULTS["kill"]
    if lock.nodes == 1:
        return FAULTS["kill"]
    kills = [LEADER_KILL] if fault_plan.has_leader(lock) else [*FAULTS["kill"]]
    promises = adapters.promises(lock) or Promises()
    restarts = "restart" in promises.survives and promises.quorum != "shrinks"
    return [*kills, FULL_KILL] if restarts else kills


def write(path: Path, described: Mapping[str, Any]) -> None:
    """Write the scenario as JSON, which is valid YAML."""
    path.write_text(json.dumps(described, indent=2) + "\n", encoding="utf-8")


def module_path() -> dict[str, str]:
    """Return the environment variable that gives a run's clients this process's `sys.path`."""
    return {PATH_VARIABLE: os.pathsep.join(entry or os.getcwd() for entry in sys.path)}
