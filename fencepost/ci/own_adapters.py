"""Finds the adapters of a repository that a nightly suite should test, with the Compose files that they need."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from cluster.code_identity import source_files
from cluster.libraries.adapter_metadata import Adapter
from cluster.registry import UnknownNameError
from fencepost.scenario import Scenario, ScenarioError, adapters, program_adapter_file
from fencepost.scenario.syntax.yaml_document import open_yaml

#: The files that Compose looks for, in its order.
COMPOSE_FILES = ("compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml")
#: Every Python adapter takes the lease under this name. A project's own lock class may have `acquire` too.
_MARK = b"lease_s"


class OwnAdapter(NamedTuple):
    """An adapter, as a path that `fencepost test` accepts, and the Compose files that it does not name itself."""

    path: Path
    compose: tuple[str, ...] = ()


def of_scenario(scenario: Scenario) -> OwnAdapter | None:
    """Return the scenario's adapter if it is the project's own, and a test of it would use the same servers."""
    adapter = adapters.for_scenario(scenario)
    if adapter is None or adapter.root == adapters.SHIPPED.resolve():
        return None
    path = adapter.root / adapter.name.rpartition("/")[2]
    if adapter.cluster or (scenario.place == "local" and scenario.system == adapter.server):
        return OwnAdapter(path)
    files = () if scenario.deployment is None else scenario.deployment.files
    return OwnAdapter(path, files) if files else None


def without_scenario(folder: Path, scenarios: Sequence[Scenario]) -> Iterator[OwnAdapter]:
    """Yield the adapters under `folder` that no scenario uses, if they name their servers or a Compose file is near."""
    used = {adapter.file for adapter in map(adapters.for_scenario, scenarios) if adapter is not None}
    for file in source_files(folder):
        stored = any((parent / "versions.json").exists() for parent in file.parents if parent.is_relative_to(folder))
        if stored or file.resolve() in used or (adapter := _adapter_in(file)) is None:
            continue
        path = file.with_suffix("") if file.suffix == ".py" else file
        near = (home / name for home in (file.parent, folder) for name in COMPOSE_FILES)
        if adapter.cluster or adapter.server:
            yield OwnAdapter(path)
        elif (compose := next(filter(Path.is_file, near), None)) is not None:
            yield OwnAdapter(path, (str(compose),))


def _adapter_in(file: Path) -> Adapter | None:
    with contextlib.suppress(OSError, ScenarioError, UnknownNameError):
        if file.suffix == ".py" and _MARK in file.read_bytes():
            return program_adapter_file.find(file.stem, [file.parent])
        if file.suffix in program_adapter_file.SUFFIXES:
            document = open_yaml(file, "an adapter")
            if document.has_field("command") or document.has_field("wrap"):
                return program_adapter_file.find(file.name, [file.parent])
    return None
