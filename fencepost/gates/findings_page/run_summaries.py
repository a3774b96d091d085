"""Summarizes the stored runs of the `field` suite (other projects' locks) and of `fencepost test`.

The summaries are saved beside docs/findings.md, so a scenario that was not run again keeps its figures.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from pathlib import Path

import msgspec

from cluster import pip_requirements
from fencepost.basics.run_folder import RunFolder
from fencepost.results.lock_test import State, read_test
from fencepost.runs.store import index
from fencepost.scenario import Scenario, adapters, load, read
from fencepost.scenario.reader import read_if_intact

_VERSION = re.compile(r"\d+(?:\.\d+)+")
#: One failure decides a claim. A case outside the promises, or without evidence, does not outweigh those that held.
_PRECEDENCE = (State.BROKEN, State.UNKNOWN, State.HELD, State.NOT_PROMISED, State.NOT_EXERCISED)


class Versions(msgspec.Struct, frozen=True):
    """The versions of the library and the server that a run used.

    `packages` are the adapter's own requirements, the library first. `server` is a name and a version.
    """

    packages: dict[str, str]
    server: str

    @property
    def library(self) -> str:
        """The version of the library or, for a server's own lock, of the server."""
        return self.release[1]

    @property
    def release(self) -> tuple[str, str]:
        """The name and version of the library or, for a server's own lock, of the server."""
        name, _, version = self.server.rpartition(" ")
        return next(iter(self.packages.items()), (name, version))

    @property
    def backend(self) -> str:
        """The server's program: setups such as redis-sentinel run the same one as redis."""
        return re.split(r"[-_:\s]", self.server)[0]


class RunCounts(Versions, frozen=True):
    """The number of runs of a scenario with these versions, and how many of them met its expectation."""

    runs: int
    as_expected: int


class LockTestSummary(Versions, frozen=True):
    """The summary of one `fencepost test`: its number of cases, and each claim's state over all of them.

    `starved` counts the cases that passed while short of CPU time.
    """

    cases: int
    claims: dict[str, State]
    starved: int = 0


def of(file: Path, store: Path, runs: Iterable[index.Run]) -> RunCounts | None:
    """Count the finished runs of the scenario in `file`, or return None if there are none.

    `runs` must be sorted newest first. The scenario's newest run sets the library and server versions; runs with other
    versions are not counted.
    """
    scenario = load(file)
    found: list[tuple[Versions, bool]] = []
    for run in runs:
        if run.scenario == scenario.name and run.expected is not None and run.verdict in ("valid", "invalid"):
            folder = RunFolder(store / run.folder)
            if _same(folder, scenario):
                found.append((_versions(folder, scenario.library), run.expected))
    if not found:
        return None
    newest = found[0][0]
    outcomes = [expected for versions, expected in found if versions == newest]
    return RunCounts(newest.packages, newest.server, len(outcomes), sum(outcomes))


def tested(adapter: str, store: Path, runs: Iterable[index.Run]) -> LockTestSummary | None:
    """Summarize the newest complete `fencepost test` of an adapter against the adapter's default server.

    `runs` must be sorted newest first.
    """
    for folder in (RunFolder(store / run.folder) for run in runs if run.scenario.startswith("test-")):
        done = read_test(folder.path)
        if done is None or done.library != adapter or done.problems:
            continue
        scenario = read(folder.scenario)
        if scenario.test is None or scenario.test.only or scenario.system != adapters.find(adapter, None).server:
            continue
        if any(case.state is State.ERROR for case in done.cases):
            continue
        claims = {
            claim: min((row[claim] for row in done.guarantees.values()), key=_PRECEDENCE.index) for claim in done.claims
        }
        versions = _versions(folder, adapter)
        starved = sum(case.starved for case in done.cases)
        return LockTestSummary(versions.packages, versions.server, len(done.cases), claims, starved)
    return None


def _same(folder: RunFolder, scenario: Scenario) -> bool:
    """Return whether a stored run had the scenario's library, nodes, workload, faults, checks and expectation.

    The library's version may differ.
    """
    ran = read_if_intact(folder.scenario)
    fields = ("library", "nodes", "workload", "nemesis", "checks", "expect")
    return ran is not None and all(getattr(ran, field) == getattr(scenario, field) for field in fields)


def _versions(folder: RunFolder, adapter: str | None) -> Versions:
    names: list[str] = []
    if adapter is not None:
        found = adapters.find(adapter, None)
        names = (
            [found.program.library]
            if found.program
            else [pip_requirements.normalized_name(one) for one in found.packages]
        )
    installed, system = folder.section("library").get("packages", {}), folder.section("system")
    version = _VERSION.search(str(system.get("version", "")))
    server = " ".join([str(system.get("name", "")), *([version.group()] if version else [])])
    return Versions({name: installed[name] for name in names if name in installed}, server)
