"""An audit's table of faults against guarantees, read from stored runs of any release.

A row counts the faults that took effect, so tests, searches and scenarios share one table. A cell has the worst result
of its checks in the runs with that fault. If a run has faults of several rows:

1. A violation counts for the faults that a reduction showed it to need, or else for all that began before it.
2. A known limit counts for the faults that were active while it applied.
3. If that leaves several rows, their cells are `shared`: nothing shows which fault is to blame.

A pass counts only for the faults across which its guarantee had a chance in a stored history (`checker.chances`). The
checks without a count of their own need a lock that was in use before and after the fault.
"""

from __future__ import annotations

import contextlib
import math
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

import checker
from checker import chance_counts
from checker.chance_counts import ONE_HOLDER, TOKENS, Chances, Count, FaultCounts
from checker.claims.catalog import of_family
from checker.claims.claim import AuditColumn, Family
from checker.claims.coverage import FAULT_KINDS
from checker.grouping import grouped
from checker.history import HistoryError
from checker.verdict import ClaimResult, Fault, Verdict
from cluster import systems
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.cases.server_cases import is_clustered
from fencepost.campaigns.locktest.periods.activity import hits_leader
from fencepost.campaigns.replays import promise_changes
from fencepost.results.diagnosis.clusters.cluster import Cluster
from fencepost.results.fault_rows import (
    CLIENT_KILLS,
    CLIENT_PAUSES,
    FAILOVERS,
    FULL_CRASHES,
    KILLS,
    NO_FAULT,
    PARTITIONS,
    PAUSES,
    POWER,
    ROWS,
    STOPS,
    by_row,
    row_of,
)
from fencepost.results.lock_test import BASICS, LockTestResult, State, read_test
from fencepost.results.search_figures import SearchFigures
from fencepost.results.stored_results import read_results
from fencepost.runs.analysis.stored_run import StoredRun
from fencepost.scenario import ScenarioError, read

OTHER_CHECKS, SERVES = AuditColumn.OTHER.value, AuditColumn.SERVES.value
COLUMNS: Mapping[str, Sequence[str]] = {
    column.value: [name for name, claim in checker.CATALOG.items() if claim.audited is column] for column in AuditColumn
}
#: The version of an audit's rules, the checker's included.
RULES = 5
#: Under earlier rules than these, every fault of a run shares its passes; see `FaultTable.as_stated`.
RULES_WITH_CHANCES = 4
#: If one of these faults took effect, a lock must have been held across it, unless the lock need not survive it.
_RESTARTS = (KILLS, FULL_CRASHES, POWER, STOPS)
_OUTAGES = (PARTITIONS, PAUSES)
_STATES = {
    Verdict.VALID: State.HELD,
    Verdict.INVALID: State.BROKEN,
    Verdict.UNKNOWN: State.UNKNOWN,
    Verdict.NOT_PROMISED: State.NOT_PROMISED,
}


class Cell(NamedTuple):
    state: State = State.NOT_EXERCISED
    shared: bool = False

    @property
    def rank(self) -> tuple[int, bool]:
        return list(State).index(self.state), not self.shared


@dataclass(slots=True)
class Row:
    times: int = 0
    kinds: set[str] = field(default_factory=set)
    #: None if no leader was known, or the faults are those of clients.
    on_leader: int | None = None
    #: The longest time without a successful call. Only a search has the steady load that measures it.
    outage_s: float = 0
    cells: dict[str, Cell] = field(default_factory=dict)

    def count(self, kind: str, times: int, on_leader: int | None) -> None:
        self.times += times
        self.kinds.add(kind)
        if on_leader is not None and kind not in FAULT_KINDS["clients"]:
            self.on_leader = (self.on_leader or 0) + on_leader

    def mark(self, claim: str, state: State, *, shared: bool = False, counts: FaultCounts | None = None) -> None:
        """Add a check's result. A pass needs a chance among the `counts`, if they are given."""
        if state is State.NOT_EXERCISED or claim in of_family(Family.INFORMATION):
            return
        column = next((name for name, claims in COLUMNS.items() if claim in claims), OTHER_CHECKS)
        cell = Cell(state, shared and state is not State.HELD)
        if state is State.HELD and counts is not None and not _had_a_chance(column, counts):
            cell = Cell()
        self.cells[column] = max(cell, self.cells.get(column, Cell()), key=lambda cell: cell.rank)

    @property
    def state(self) -> State:
        return State.worst(cell.state for cell in self.cells.values())


class FaultTable:
    """The table of these run directories. Raises ScenarioError, UserError."""

    def __init__(self, runs: Iterable[RunFolder] = (), rules: int = RULES) -> None:
        self._rules = rules
        self.rows: defaultdict[str, Row] = defaultdict(Row)
        self.has_cluster = False
        self.has_library = False
        self._survives_restart = False
        #: The chances of all runs, and of those whose histories are stored. A search deletes most of its periods.
        self.chances: dict[str, FaultCounts] = {}
        self._stored: dict[str, FaultCounts] = {}
        self._stated_missing: Sequence[str] = ()
        #: The reduced runs of a test's bugs, by each run that showed them.
        self._stories: defaultdict[Path, list[RunFolder]] = defaultdict(list)
        by_origin = grouped(runs, is_added)
        for run in by_origin.get(False, ()):
            self._add(run)
        #: How often each row's event happened in the suite's own runs. What the audit adds raises no demand on it.
        self.in_suite = {name: self.times(name) for name in ROWS}
        demands = self.has_cluster, self._survives_restart
        for run in by_origin.get(True, ()):
            self._add(run)
        if False in by_origin:
            self.has_cluster, self._survives_restart = demands

    def _add(self, run: RunFolder) -> None:
        self.has_library |= bool(run.section("library"))
        self._survives_restart |= self._rules >= RULES_WITH_CHANCES and _must_survive_restart(run)
        test = read_test(run.path)
        chances = self._add_run(run) if test is None else self._add_test(run, test)
        self.chances = chance_counts.total([self.chances, chances])

    def as_stated(self, faults: Mapping[str, Any], missing: Sequence[str]) -> None:
        """Withdraw the passes that a statement under earlier rules did not claim. Those rules are no longer applied."""
        self._stated_missing = missing
        for name, row in self.rows.items():
            stated = msgspec.convert(faults.get(name, {}).get("guarantees", {}), dict[str, str])
            for column, cell in row.cells.items():
                if stated.get(column) == State.NOT_EXERCISED and cell.state in (State.HELD, State.NOT_PROMISED):
                    row.cells[column] = Cell()

    @property
    def basic(self) -> tuple[str, ...]:
        """The faults without which an audit says little about this kind of lock."""
        if self.has_cluster:
            return KILLS, PARTITIONS, PAUSES
        if not self.has_library:
            return (KILLS,)
        return (KILLS, CLIENT_KILLS, CLIENT_PAUSES) if self._survives_restart else (CLIENT_KILLS, CLIENT_PAUSES)

    def missing(self) -> list[str]:
        """Return the basic faults that the audit has not tested."""
        return list(dict.fromkeys([*self._stated_missing, *self._not_run(), *self.unchallenged()]))

    def _not_run(self) -> Iterator[str]:
        """Yield each basic fault under which nothing was exercised, or which always spared the leader."""
        for name in self.basic:
            if self.rows[name].state is State.NOT_EXERCISED:
                yield name
            elif self.has_cluster and self.rows[name].on_leader == 0:
                yield f"leader {name.removeprefix('node ')}"

    def unchallenged(self) -> list[str]:
        """Return the faults that ran, and that the lock promises to survive, without a chance of two holders.

        A lock that promises to survive none of them must have had that chance elsewhere.
        """
        is_violated = any(row.cells.get(ONE_HOLDER, Cell()).state is State.BROKEN for row in self.rows.values())
        if self._rules < RULES_WITH_CHANCES or is_violated:
            return []
        promised = [*_OUTAGES]
        promised += _RESTARTS if self._survives_restart else ()
        promised += [FAILOVERS] if self.has_cluster else []
        required = [*self.basic, *(name for name in promised if self.in_suite[name])]
        is_ever_exclusive = any(self.count(name).chances for name in ROWS)
        ran = ((name, self.count(name)) for name in ROWS if name in required and self.times(name))
        return [name for name, count in ran if not (count.chances or (count.unpromised and is_ever_exclusive))]

    def times(self, name: str) -> int:
        """Return how often a row's event happened. A failover is no fault, so only the chances count it."""
        return self.rows[name].times or by_row(self.chances).get(name, FaultCounts()).times

    def count(self, name: str, guarantee: str = ONE_HOLDER) -> Count:
        """Return the calls of one cell, with only the chances that a stored history has."""
        stored = by_row(self._stored).get(name, FaultCounts())[guarantee]
        in_all = by_row(self.chances).get(name, FaultCounts())[guarantee]  # only this one allows for a case's waiver
        return replace(in_all, chances=min(stored.chances, in_all.chances))

    def to_dict(self) -> dict[str, Any]:
        return {
            name: {
                "times": row.times,
                "onLeader": row.on_leader,
                "guarantees": {column: str(cell.state) for column, cell in row.cells.items()},
            }
            for name in ROWS
            if (row := self.rows[name]).times or row.cells
        }

    def _add_test(self, run: RunFolder, test: LockTestResult) -> Chances:
        """Add a test or a search, and return its chances."""
        scenario = StoredRun(run).scenario
        self.has_library = True
        # The request cases of a shipped cluster run on a single node.
        self.has_cluster |= (
            scenario.deployment is None and scenario.system in systems.names() and is_clustered(scenario)
        )
        for bug in test.failures:
            # Only a bug's first symptom is reduced, so it stands for the others of its case.
            stories = {name: part.folder for part in reversed(bug.parts) for name in part.cases if part.folder}
            for case in test.runs:
                if case.folder is not None and case.name in stories:
                    self._stories[run.path / case.folder].append(RunFolder(run.path / stories[case.name]))
        of_cases = [
            self._add_run(RunFolder(run.path / case.folder), case.guarantees, counts=test.search is None)
            for case in test.cases
            if case.folder is not None
        ]
        for rerun in test.reruns:  # a case is listed by its worst run, but another may violate another check
            if rerun.folder is not None and rerun.state is State.BROKEN and not rerun.disturbed:
                broken = dict.fromkeys(rerun.claims_in(State.BROKEN), State.BROKEN)
                self._add_run(RunFolder(run.path / rerun.folder), broken, counts=False)
        for failure in test.parts:
            if failure.claim == BASICS:
                self.rows[NO_FAULT].mark(failure.violated, State.BROKEN)
        if test.search is not None:
            self._add_search(test, test.search)
        return test.chances or chance_counts.total(of_cases)  # earlier releases stored none

    def _add_search(self, test: LockTestResult, search: SearchFigures) -> None:
        """Count a search's faults. Those of the periods that it deleted give no pass: nothing shows what they met."""
        no_chances = None if self._rules < RULES_WITH_CHANCES else FaultCounts()
        for kind, times in search.faults.items():
            row = self.rows[row_of(kind)]
            figures = search.activity.faults.get(kind) if search.activity else None
            row.count(kind, times, figures.on_leader if figures else None)
            if figures and figures.longest_outage_s:
                row.outage_s = max(row.outage_s, figures.longest_outage_s)
            for period in () if row.cells else test.cases:
                for claim, state in period.guarantees.items():
                    row.mark(claim, State.UNKNOWN if state is State.BROKEN else state, shared=True, counts=no_chances)

    def _add_run(self, run: RunFolder, states: Mapping[str, State] | None = None, *, counts: bool = True) -> Chances:
        """Add a run with a history, and return its chances. `states` are a test's judgement of it."""
        try:
            cluster = Cluster(checker.read(run.history), None)
        except (HistoryError, OSError):  # it ended before its workload began
            return {}
        self.has_cluster |= cluster.size > 1
        faults = [fault for fault in cluster.timeline.faults if fault.took_effect]
        for fault in faults if counts else ():
            has_leader = cluster.size > 1 and cluster.leader_at(fault.start) is not None
            on_leader = hits_leader(fault, cluster) if has_leader else None
            self.rows[row_of(fault.kind)].count(fault.kind, 1, on_leader)
        results = read_results(run)
        chances = {} if self._rules < RULES_WITH_CHANCES else results.chances or _recounted(run, cluster.history)
        self._stored = chance_counts.total([self._stored, chances])
        rows = by_row(chances)
        met = {name: None if self._rules < RULES_WITH_CHANCES else rows.get(name, FaultCounts()) for name in ROWS}
        for claim, checked in results.claims.items():
            state = _state_of(checked) if states is None else states.get(claim, State.NOT_EXERCISED)
            stories = self._stories.get(run.path, [run])
            blamed = {name for story in stories for name in _blamed(story, state, checked, faults)}
            for name in blamed:
                self.rows[name].mark(claim, state, shared=len(blamed) > 1, counts=met[name])
            if checked.verdict is Verdict.VALID:  # a known limit leaves the other faults their pass
                for name in _rows_of(faults) - blamed:
                    self.rows[name].mark(claim, State.HELD, counts=met[name])
        return chances


def is_added(run: RunFolder) -> bool:
    """Return whether the run is a test that its audit has added to the suite."""
    test = read_test(run.path)
    return test is not None and test.is_added


def _must_survive_restart(run: RunFolder) -> bool:
    """Return whether the lock promises to survive a restart of a server that Fencepost can kill."""
    if "restart" not in promise_changes.recorded(run).get("survives", ()):
        return False
    scenario = StoredRun(run).scenario
    return scenario.system != "files" and not scenario.servers


def _recounted(run: RunFolder, history: checker.History) -> Chances:
    """Return the chances of a run of an earlier release, which did not count them."""
    with contextlib.suppress(HistoryError, ScenarioError, UserError, checker.OptionsError):
        stored = StoredRun(run)
        return stored.judge(history, stored.planned_rules).chances if stored.has_rules else {}
    return {}


def _had_a_chance(column: str, counts: FaultCounts) -> bool:
    if column in (ONE_HOLDER, TOKENS):
        return bool(counts[column].chances)
    return bool(counts.reused or any(count.calls for count in counts.guarantees.values()))


def _rows_of(faults: Iterable[Fault]) -> set[str]:
    return {row_of(fault.kind) for fault in faults} or {NO_FAULT}


def _state_of(checked: ClaimResult) -> State:
    state = _STATES.get(checked.verdict, State.NOT_EXERCISED)
    return State.worst([state, State.NOT_PROMISED]) if checked.excused else state


def _blamed(story: RunFolder, state: State, checked: ClaimResult, faults: Sequence[Fault]) -> set[str]:
    """Return the rows for which a check's result counts."""
    if state is State.NOT_PROMISED:
        return _rows_of([fault for fault in faults if _was_excused(fault, checked)] or faults)
    violations = [finding for finding in checked.findings if finding.verdict is Verdict.INVALID]
    if state is not State.BROKEN or not violations:
        return _rows_of(faults)
    with contextlib.suppress(ScenarioError, UserError):
        bug = read(story.repro).reproduces
        if bug is not None and bug.needs and (needed := _rows_of(faults) & set(map(row_of, bug.needs))):
            return needed
    calls = (call for finding in violations for call in finding.operations)
    shown_s = max((call.completed_s or math.inf for call in calls), default=math.inf)
    return _rows_of(fault for fault in faults if fault.start_s <= shown_s)


def _was_excused(fault: Fault, checked: ClaimResult) -> bool:
    return any(
        fault.start_s <= excused.last_s and excused.start_s <= (fault.end_s or math.inf) for excused in checked.excused
    )
