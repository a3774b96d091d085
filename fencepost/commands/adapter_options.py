"""Turns the ADAPTER argument and its options into a scenario."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from cluster.registry import UnknownNameError
from fencepost.exits import UserError
from fencepost.runs import runner
from fencepost.scenario import Scenario, adapters, shipped
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test


def adapter_scenario(adapter: str, spec: LockTestSpec, system: str | None, compose: Sequence[Path] | None) -> Scenario:
    """Return the scenario that tests an adapter, given `--system` and `--compose`. Raises UserError, ScenarioError."""
    try:
        found = adapters.find(adapter, None)
    except UnknownNameError as problem:
        raise UserError(str(problem)) from problem
    for file in compose or ():
        if not file.is_file():
            raise UserError(f"--compose: there is no file {file}")
    if not (system or compose or found.server or {"compose", "image"} & found.cluster.keys()):
        remedy = 'add `server = "redis"` or `compose = "compose.yaml"`, or use --system or --compose'
        raise UserError(f"{found.file} names no server: {remedy}")
    return for_test(adapter, spec, system=system, compose=[str(file) for file in compose or ()])


def scenario_or_adapter(path: Path, compose: Sequence[Path] | None) -> Scenario:
    """Load a scenario, or return one without faults for the adapter of that name. Raises UserError, ScenarioError."""
    try:
        is_adapter = shipped.resolve(path) == path and adapters.find(str(path), None) is not None
    except UnknownNameError:
        is_adapter = path.suffix == ".py"  # whose mistake is reported below
    if is_adapter:
        return replace(adapter_scenario(str(path), LockTestSpec(), None, compose), name=path.name, test=None)
    if compose:
        raise UserError(f"--compose needs an adapter, but {path} is none; a scenario has the field `compose`")
    return runner.load(path)
