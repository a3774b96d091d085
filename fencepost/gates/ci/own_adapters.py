"""Finds the adapters of a repository that a nightly suite should test, with the Compose files that they need."""

from __future__ import annotations

import ast
import contextlib
import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from cluster.code_identity import source_files
from cluster.libraries import adapter_metadata, class_lineage
from cluster.libraries.adapter_metadata import Adapter
from cluster.registry import UnknownNameError
from fencepost.scenario import Scenario, ScenarioError, adapters, program_adapter_file
from fencepost.scenario.syntax.yaml_document import open_yaml

#: The files that Compose looks for, in its order.
COMPOSE_FILES = ("compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml")
_ACQUIRES = re.compile(r"def (acquire|lock|campaign)\(")
_WORTH_PARSING = re.compile(rb"lease_s|\b(server|compose|image|packages|promises)\b")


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
    found = [adapter for file in source_files(folder) if not _is_stored(file, folder) for adapter in _adapters_in(file)]
    bases = {(base.module.file, base.node.name) for adapter in found for base in _classes(adapter)[1:]}
    for adapter in found:
        if adapter.file in used:
            continue
        path = adapter.root / adapter.name
        near = (home / name for home in (adapter.root, folder) for name in COMPOSE_FILES)
        compose = next(filter(Path.is_file, near), None)
        if adapter.cluster or adapter.server:
            yield OwnAdapter(path)
        elif compose is not None and (adapter.file, adapter.class_name) not in bases:
            yield OwnAdapter(path, (str(compose),))


def _is_stored(file: Path, folder: Path) -> bool:
    return any((parent / "versions.json").exists() for parent in file.parents if parent.is_relative_to(folder))


def _adapters_in(file: Path) -> Iterator[Adapter]:
    with contextlib.suppress(OSError, ScenarioError, UnknownNameError):
        if file.suffix == ".py" and _WORTH_PARSING.search(file.read_bytes()):
            yield from filter(_is_for_fencepost, _lock_classes(file))
        elif file.suffix in program_adapter_file.SUFFIXES:
            document = open_yaml(file, "an adapter")
            if document.has_field("command") or document.has_field("wrap"):
                yield program_adapter_file.find(file.name, [file.parent])


def _lock_classes(file: Path) -> list[Adapter]:
    """Return the file's classes that have or may inherit a lock's methods, each under its shortest name."""
    by_class: dict[str, Adapter] = {}
    for name in (file.stem, *(f"{file.stem}:{name}" for name in class_lineage.read(file).classes)):
        with contextlib.suppress(UnknownNameError):
            adapter = adapter_metadata.find(name, [file.parent])
            by_class.setdefault(adapter.class_name, adapter)
    return list(by_class.values())


def _is_for_fencepost(adapter: Adapter) -> bool:
    """Return whether a class is an adapter. A project's own lock may have `acquire` too, but hardly `lease_s`."""
    if adapter.packages and (adapter.server or adapter.cluster):  # its methods may be in one of those packages
        return True
    source = "\n".join(ast.unparse(ancestor.node) for ancestor in _classes(adapter))
    return "lease_s" in source and _ACQUIRES.search(source) is not None


def _classes(adapter: Adapter) -> tuple[class_lineage.Class, ...]:
    """Return a Python adapter's class, and its bases in the project."""
    if adapter.program is not None:
        return ()
    return class_lineage.of(class_lineage.read(adapter.file).classes[adapter.class_name], adapter.root).classes
