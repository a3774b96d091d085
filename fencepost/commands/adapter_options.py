"""Turns the ADAPTER argument and its options into a scenario."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from cluster.libraries.adapter_metadata import NoSuchAdapterError
from cluster.registry import UnknownNameError
from fencepost.basics.exits import UserError
from fencepost.runs import runner
from fencepost.scenario import Scenario, adapters, program_adapter_file, shipped
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test


def adapter_scenario(
    adapter: str, spec: LockTestSpec, system: str | None, compose: Sequence[Path] | None, hosts: Path | None = None
) -> Scenario:
    """Return the scenario that tests an adapter, given the options of those names. Raises UserError, ScenarioError."""
    if compose and hosts:
        raise UserError("give either --compose or --hosts")
    try:
        found = adapters.find(adapter, None)
    except UnknownNameError as problem:
        raise UserError(str(problem)) from problem
    for file in compose or ():
        if not file.is_file():
            raise UserError(f"--compose: there is no file {file}")
    if not (system or compose or hosts or found.server or {"compose", "image"} & found.cluster.keys()):
        remedy = 'add `server = "redis"` or `compose = "compose.yaml"`, or use --system or --compose'
        raise UserError(f"{found.file} names no server: {remedy}")
    return for_test(
        adapter, spec, system=system, compose=[str(file) for file in compose or ()], hosts=str(hosts) if hosts else None
    )


def scenario_or_adapter(path: Path, compose: Sequence[Path] | None, hosts: Path | None = None) -> Scenario:
    """Load a scenario, or return one without faults for the adapter of that name. Raises UserError, ScenarioError."""
    if names_adapter(path):
        return replace(adapter_scenario(str(path), LockTestSpec(), None, compose, hosts), name=path.name, test=None)
    if compose:
        raise UserError(f"--compose needs an adapter, but {path} is none; a scenario has the field `compose`")
    scenario = runner.load(path, place="ssh" if hosts else None, hosts=hosts)
    if hosts and scenario.library is None:
        raise UserError(f"--hosts needs an adapter or a scenario with a `library`; `fuzz` only simulates {path}")
    return scenario


def names_adapter(path: Path) -> bool:
    """Return whether an argument is meant as an adapter, even one with a mistake, which must then be reported."""
    if shipped.resolve(path) != path:
        return False
    if path.suffix.lower() in program_adapter_file.SUFFIXES:
        return program_adapter_file.is_adapter(path) or program_adapter_file.is_adapter(adapters.SHIPPED / path)
    try:
        adapters.find(str(path), None)
    except NoSuchAdapterError:
        return path.suffix == ".py" or (":" in path.name and not path.exists())
    except UnknownNameError:
        return path.suffix == ".py" or not path.is_file()
    return True
