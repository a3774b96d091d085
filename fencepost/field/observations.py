"""What the runs in a store say of a story: how often it happened, after how long, and with which versions.

Only runs of the story as it is, and with the versions of the newest one, count. The numbers are kept beside the page
that shows them, so a story that was not run again keeps its own.
"""

from __future__ import annotations

import re
import statistics
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from cluster import requirements
from fencepost.files import document
from fencepost.run_folder import RunFolder
from fencepost.scenario import Scenario, ScenarioError, adapters, load, read
from fencepost.store import index

_VERSION = re.compile(r"\d+(?:\.\d+)+")


@dataclass(frozen=True, slots=True)
class Seen:
    """`as_expected` of the `runs` ended as the scenario expects; where it expects a violation, that showed after
    `after_s`, the median. `packages` are those that the adapter asks for, `server` the system's name and version."""

    runs: int
    as_expected: int
    after_s: float | None
    packages: Mapping[str, str]
    server: str

    def to_dict(self) -> dict[str, Any]:
        return {**asdict(self), "packages": dict(self.packages)}


def of(file: Path, store: Path, runs: Iterable[index.Run]) -> Seen | None:
    """Of one scenario; None where it has no run that came to a verdict."""
    scenario = load(file)
    library = adapters.of(scenario)
    names = [requirements.bare(one) for one in ([] if library is None else library.packages)]
    if library is not None and library.program is not None:
        names = [library.program.library]
    found: list[tuple[RunFolder, bool, tuple[dict[str, str], str]]] = []
    for run in runs:
        if run.scenario == scenario.name and run.expected is not None and run.verdict in ("valid", "invalid"):
            folder = RunFolder(store / run.folder)
            if not _same(folder, scenario):
                continue
            versions = _versions(folder, names)
            if found and versions != found[0][2]:
                continue
            found.append((folder, run.expected, versions))
    if not found:
        return None
    claims = scenario.expect.invalid
    after = [at for folder, expected, _ in found if expected and (at := _first(folder, claims)) is not None]
    packages, server = found[0][2]
    as_expected = sum(expected for _, expected, _ in found)
    return Seen(len(found), as_expected, round(statistics.median(after), 1) if after else None, packages, server)


def _same(folder: RunFolder, scenario: Scenario) -> bool:
    """Whether the run did what the scenario says, in whatever release of the library."""
    try:
        ran = read(folder.scenario)
    except ScenarioError:
        return False
    story = scenario.library, scenario.nodes, scenario.workload, scenario.nemesis
    return (ran.library, ran.nodes, ran.workload, ran.nemesis) == story


def _versions(folder: RunFolder, names: Sequence[str]) -> tuple[dict[str, str], str]:
    recorded = folder.recorded()
    installed = recorded.get("library", {}).get("packages", {})
    system = recorded.get("system", {})
    version = _VERSION.search(str(system.get("version", "")))
    server = " ".join([str(system.get("name", "")), *([version.group()] if version else [])])
    return {name: installed[name] for name in names if name in installed}, server


def _first(folder: RunFolder, claims: Sequence[str]) -> float | None:
    """When the first of these claims was seen to be violated, in seconds since the load began."""
    told = document(folder.results).get("claims", {})
    ends = [
        max(one["completed_s"] for one in finding["operations"] if one.get("completed_s") is not None)
        for claim in claims
        for finding in told.get(claim, {}).get("findings", ())
        if any(one.get("completed_s") is not None for one in finding.get("operations", ()))
    ]
    return min(ends, default=None)
