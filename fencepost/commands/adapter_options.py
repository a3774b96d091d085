"""Turns the ADAPTER argument and its options into a scenario."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from cluster.registry import UnknownNameError
from fencepost.exits import UserError
from fencepost.scenario import Scenario, adapters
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
