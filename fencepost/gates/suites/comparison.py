"""Compares the bugs of two versions or stores, scenario by scenario.

A version number often stays while the code changes. The bugs of an abandoned build must not pass for the release's, so
only the newest build of each version counts. A bug that the earlier side never showed is always a regression. For known
bugs, a difference in their rate counts if it is significant by Fisher's exact test at 5%.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import asdict, dataclass
from enum import StrEnum
from itertools import filterfalse
from math import comb, sqrt
from typing import Any

from checker.grouping import grouped
from cluster.code_identity import build_digests
from cluster.plurals import counted
from fencepost.basics.exits import Exit, UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.seeded_runs import name_of_test
from fencepost.findings.replaced_cases import is_replaced
from fencepost.findings.replay_record import story_of
from fencepost.results.bugs import fair_replay, same_bug
from fencepost.results.bugs.bug import Bug
from fencepost.results.lock_test import LockTestResult, State, read_test
from fencepost.results.stored_results import read_results
from fencepost.runs.analysis import stored_bugs
from fencepost.runs.store.index import Run

#: The significance level.
LEVEL = 0.05
#: The standard normal quantile for 95% intervals.
_Z = 1.96


class Change(StrEnum):
    WORSE = "got worse"
    BETTER = "got better"
    SAME = "as before"
    TOO_FEW = "too few runs to say"
    MISSING = "not run in both"


@dataclass(frozen=True, slots=True)
class Rate:
    """The number of violating runs out of all runs."""

    violated: int
    runs: int

    @property
    def interval(self) -> tuple[float, float]:
        """The 95% Wilson score interval for the true violation rate."""
        if not self.runs:
            return 0.0, 1.0
        share, square = self.violated / self.runs, _Z * _Z / self.runs
        middle = (share + square / 2) / (1 + square)
        half = _Z * sqrt(share * (1 - share) / self.runs + square / (4 * self.runs)) / (1 + square)
        return max(0.0, middle - half), min(1.0, middle + half)

    def describe_interval(self) -> str:
        low, high = self.interval
        return f"{low:.0%} to {high:.0%}"

    def describe(self) -> str:
        return f"{self.violated} of {self.runs} ({self.describe_interval()})" if self.runs else "-"


@dataclass(frozen=True, slots=True)
class Row:
    scenario: str
    before: Rate
    after: Rate
    new: tuple[Bug, ...] = ()
    known: tuple[Bug, ...] = ()
    fixed: tuple[Bug, ...] = ()
    #: The earlier bugs that did not show again, although nothing shows that they are fixed.
    unseen: tuple[Bug, ...] = ()

    @property
    def bugs(self) -> dict[str, tuple[Bug, ...]]:
        return {"new": self.new, "known": self.known, "fixed": self.fixed, "unseen": self.unseen}

    @property
    def change(self) -> Change:
        before, after = self.before, self.after
        if not before.runs or not after.runs:
            return Change.MISSING
        if self.new or (after.violated and not before.violated):
            return Change.WORSE
        if _p_value(before, after) <= LEVEL:
            return Change.WORSE if after.violated / after.runs > before.violated / before.runs else Change.BETTER
        if self.fixed:
            return Change.BETTER
        if before.violated and not after.violated:
            return Change.TOO_FEW
        return Change.SAME

    def to_dict(self) -> dict[str, Any]:
        return {
            "scenario": self.scenario,
            "before": asdict(self.before),
            "after": asdict(self.after),
            "change": str(self.change),
            "bugs": {state: list(map(_as_json, bugs)) for state, bugs in self.bugs.items()},
        }


def compare(before: Iterable[Run], after: Iterable[Run]) -> list[Row]:
    """Return the bugs and violation rates of the newest builds for each scenario, changed ones first."""
    old = _by_scenario(newest_builds(before))
    new = _by_scenario(newest_builds(after))
    rows = [_row(name, old.get(name, []), new.get(name, [])) for name in {*old, *new}]
    order = list(Change)
    return sorted(rows, key=lambda row: (order.index(row.change), row.scenario))


def _row(scenario: str, before: Sequence[Run], after: Sequence[Run]) -> Row:
    if not before or not after:
        return Row(scenario, _rate(before), _rate(after))
    earlier = bugs_of(before)
    later = bugs_of(after)
    # Several stories can have one name. What one of them showed does not explain the failure of another.
    passed = {story_of(RunFolder(run.path)) for run in before if run.path and earlier and later} - {""}
    passed -= {story_of(RunFolder(old.folder)) for old in earlier if passed}

    def is_known(bug: Bug) -> bool:
        return any(same_bug.covers(old, bug) for old in earlier) and story_of(RunFolder(bug.folder)) not in passed

    new, known = _distinct(filterfalse(is_known, later)), _distinct(filter(is_known, later))
    gone = _distinct(old for old in earlier if not any(same_bug.across_runs(old, bug) for bug in later))
    fixed = tuple(bug for bug in gone if _is_fixed(bug, after))
    unseen = tuple(bug for bug in gone if bug not in fixed)
    return Row(scenario, _rate(before), _rate(after), new, known, fixed, unseen)


def bugs_of(runs: Iterable[Run]) -> list[Bug]:
    """Return every sighting of a bug in the runs."""
    return [bug for run in runs if run.violated and run.path for bug in stored_bugs.read(RunFolder(run.path))]


def name_of(bug: Bug) -> str:
    """Return what a comparison knows a bug by: its ID, or the claim that a scenario's run violated."""
    return bug.id if bug.cases else bug.claim


def _as_json(bug: Bug) -> dict[str, str]:
    run = RunFolder(bug.folder).whole.path
    return {"id": name_of(bug), "claim": bug.claim, "message": bug.entry.sentence, "run": str(run)}


def _distinct(bugs: Iterable[Bug]) -> tuple[Bug, ...]:
    kept: list[Bug] = []
    for bug in bugs:
        if not any(same_bug.covers(known, bug) for known in kept):
            kept.append(bug)
    return tuple(kept)


def _is_fixed(bug: Bug, runs: Iterable[Run]) -> bool:
    """Return whether a test among the runs shows that the bug is gone.

    All the bug's cases must pass. In a whole test that passed, one suffices, since a fix can remove the requests that
    the others aim at; so do the cases that replace one. A failure of a cluster can be a race, which one pass does not
    rule out.
    """
    if bug.is_searched or not bug.cases or any(name.startswith("cluster.") for name in bug.cases):
        return False
    example = RunFolder(bug.folder)
    results, events = read_results(example), stored_bugs.history_of(example).events
    across = fair_replay.spanned(bug.claim, results, events)
    for test in filter(None, map(_test_of, runs)):
        if fair_replay.missing(bug.claim, across, test.chances):
            continue
        passed = {case.name for case in test.cases if case.state in (State.HELD, State.NOT_PROMISED)}
        whole = test.passed and not (test.only or test.is_added or test.left_out or test.failures)
        answered = any(name in passed or is_replaced(name, test) for name in bug.cases)
        if passed.issuperset(bug.cases) or (whole and answered):
            return True
    return False


def _is_superseded(replay: Run, runs: Iterable[Run]) -> bool:
    """Return whether the replay of a case found no request to aim at, and `repro` saw its call's cases pass instead."""
    if replay.exit_code != Exit.COVERAGE:
        return False
    tests = (_test_of(run) for run in runs if run.scenario == name_of_test(replay.scenario))
    return any(test.passed and test.only for test in filter(None, tests))


def _test_of(run: Run) -> LockTestResult | None:
    try:
        return None if run.path is None else read_test(run.path)
    except UserError:  # its results.json still has the violated claims
        return None


def undecided(rows: Iterable[Row], before: Iterable[Run], after: Iterable[Run]) -> list[str]:
    """Return the scenarios that both sides ran, but one without a complete verdict. They may hide a regression."""
    common = _unreplaced(newest_builds(before)) & _unreplaced(newest_builds(after))
    return sorted(common - {row.scenario for row in rows if row.change is not Change.MISSING})


def _unreplaced(runs: Sequence[Run]) -> set[str]:
    return {run.scenario for run in runs if not _is_superseded(run, runs)}


def newest_builds(runs: Iterable[Run]) -> list[Run]:
    """Return the runs of the build that each scenario tested last under each version, newest first."""
    return [run for group in _by_version(runs) for run in group if _same_build(run, group[0])]


def _same_build(run: Run, other: Run) -> bool:
    """Return whether two runs tested the same code. The index knows an image only by its ID, which can change."""
    if run.build == other.build:
        return True
    if run.path is None or other.path is None:
        return False
    first, second = (set(build_digests(RunFolder(path).components())) for path in (run.path, other.path))
    return not first.isdisjoint(second)


def ambiguities(runs: Iterable[Run]) -> list[str]:
    """Return a sentence for each version that names several builds."""
    groups = _by_version(runs)
    notes = []
    for group in groups:
        newest = group[0]
        if older := [run for run in group if not _same_build(run, newest)]:
            builds = 1 + len({run.build for run in older})
            others = [label for label in labels(older) if label != newest.label] or ["other code"]
            notes.append(
                f"{newest.version} names {builds} builds in {newest.scenario}. The newest is compared,"
                f" without {counted(len(older), 'earlier run')} of {'; '.join(others)}"
            )
    for version in dict.fromkeys(group[0].version for group in groups):
        revisions = {group[0].revision or "as published" for group in groups if group[0].version == version}
        if len(revisions) > 1:
            notes.append(f"{version} names other builds in different scenarios: {'; '.join(sorted(revisions))}")
    return notes


def _by_version(runs: Iterable[Run]) -> list[list[Run]]:
    """Group the finished runs that should have tested the same code, each group newest first."""
    finished = (run for run in runs if run.verdict is not None and run.copy_of is None)
    newest_first = sorted(finished, key=lambda run: run.time, reverse=True)
    groups = grouped(newest_first, lambda run: (run.scenario, run.version, run.server, run.adapter, run.place))
    return list(groups.values())


def runs_of_version(runs: Sequence[Run], wanted: str) -> list[Run]:
    """Return the runs whose tested version matches `wanted`.

    The first rule that matches any run applies: the version, a prefix of it, the commit, or any part of the label.
    """
    text = re.escape(re.sub(r"^v(?=\d)", "", wanted))
    tests: tuple[Callable[[Run], object], ...] = (
        lambda run: wanted == run.label or re.search(rf"(^| )v?{text}$", run.version or ""),
        lambda run: re.search(rf"(?<![\d.]){text}(?!\d)", run.version or ""),
        lambda run: len(wanted) >= 4 and (run.commit_id or "").startswith(wanted),
        lambda run: re.search(rf"(?<![\d.]){text}(?!\d)", run.label or ""),
    )
    return next((found for test in tests if (found := [*filter(test, runs)])), [])


def labels(runs: Iterable[Run]) -> list[str]:
    return sorted({run.label for run in runs if run.label})


def rates(runs: Iterable[Run]) -> dict[str, Rate]:
    """Return the violation rate of each scenario, ignoring runs without a verdict."""
    return {name: _rate(own) for name, own in _by_scenario(newest_builds(runs)).items()}


def _by_scenario(runs: Iterable[Run]) -> dict[str, list[Run]]:
    judged = (run for run in runs if run.verdict in ("valid", "invalid") and run.exit_code != Exit.COVERAGE)
    return grouped(judged, lambda run: run.scenario)


def _rate(runs: Sequence[Run]) -> Rate:
    return Rate(sum(run.violated for run in runs), len(runs))


def _p_value(before: Rate, after: Rate) -> float:
    """Return the two-sided p-value of Fisher's exact test."""
    violated, runs = before.violated + after.violated, before.runs + after.runs

    def ways(count: int) -> int:
        return comb(before.runs, count) * comb(after.runs, violated - count)

    possible = range(max(0, violated - after.runs), min(before.runs, violated) + 1)
    seen = ways(before.violated)
    return sum(ways(count) for count in possible if ways(count) <= seen) / comb(runs, violated)
