"""An audit's table of faults against guarantees, read from stored runs of any release.

A row counts the faults that took effect, so tests, searches and scenarios share one table. A cell has the worst result
of its checks in the runs with that fault. If a run has faults of several rows:

1. A violation counts for the faults that a reduction showed it to need, or else for all that began before it.
2. A known limit counts for the faults that were active while it applied.
3. If that leaves several rows, their cells are `shared`: nothing shows which fault is to blame.

A pass counts only for the faults that put its guarantee to the test; see `exposure`.
"""

from __future__ import annotations

import contextlib
import math
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

import checker
from checker.claims import sight
from checker.claims.catalog import of_family
from checker.claims.claim import Family
from checker.claims.coverage import FAULT_KINDS
from checker.history import HistoryError
from checker.verdict import ClaimResult, Fault, Sight, Verdict
from cluster import systems
from fencepost.atomic_files import document
from fencepost.audit.exposure import Exposure, Tested
from fencepost.diagnosis.clusters.cluster import Cluster
from fencepost.exits import UserError
from fencepost.locktest.cases.server_cases import is_clustered
from fencepost.locktest.periods.activity import hits_leader
from fencepost.locktest.results import result as lock_test
from fencepost.locktest.results.result import BASICS, LockTestResult, State
from fencepost.locktest.results.search_figures import SearchFigures
from fencepost.run_folder import RunFolder
from fencepost.runs.results.stored_run import StoredRun
from fencepost.scenario import ScenarioError, read
from fencepost.stored_results import results_of

# Statements store the names of the rows and columns, so they cannot change.
NO_FAULT, OTHER_FAULTS, OTHER_CHECKS, SERVES = "no fault", "other faults", "other checks", "serves again"
KILLS, PARTITIONS, PAUSES, CLOCKS, POWER = "node kills", "partitions", "node pauses", "clock jumps", "power cuts"
ONE_HOLDER = "one holder"
CLIENT_KILLS, CLIENT_PAUSES = "client kills", "client pauses"
#: The kinds of fault of each row. A kind belongs to the first row that has it.
ROWS: Mapping[str, Sequence[str]] = {
    NO_FAULT: (),
    KILLS: ("kill", "crash-loop"),
    PARTITIONS: ("partition", "flapping"),
    PAUSES: ("pause",),
    CLOCKS: ("clock",),
    POWER: ("power-cut", "disk-lose-unsynced"),
    "clean restarts": ("stop",),
    "upgrades": ("upgrade",),
    "faulty links": FAULT_KINDS["links"],
    "faulty disks": (*FAULT_KINDS["disks"], *FAULT_KINDS["files"]),
    CLIENT_KILLS: ("client-kill",),
    CLIENT_PAUSES: ("client-pause",),
    "client clocks": ("client-clock",),
    "request faults": FAULT_KINDS["clients"],
    OTHER_FAULTS: (),
}
COLUMNS: Mapping[str, Sequence[str]] = {
    ONE_HOLDER: of_family(Family.EXCLUSION),
    "tokens grow": ("fencing",),
    "true answers": ("linearizable", "told", "answers"),
    SERVES: of_family(Family.LIVENESS),
    OTHER_CHECKS: (),
}
#: What a fault must have tested for a pass in each column.
_NEEDS = {
    ONE_HOLDER: Tested.EXCLUSION,
    "tokens grow": Tested.TOKENS,
    "true answers": Tested.ANSWERS,
    SERVES: Tested.SERVICE,
}
#: The version of these rules. A statement is verified by its own; in version 1, every fault of a run shared its passes.
RULES = 2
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
    #: None if no leader was known, or the faults are those of clients.
    on_leader: int | None = None
    #: The longest time without a successful call. Only a search has the steady load that measures it.
    outage_s: float = 0
    cells: dict[str, Cell] = field(default_factory=dict)

    def count(self, kind: str, times: int, on_leader: int | None) -> None:
        self.times += times
        if on_leader is not None and kind not in FAULT_KINDS["clients"]:
            self.on_leader = (self.on_leader or 0) + on_leader

    def mark(
        self, claim: str, state: State, *, shared: bool = False, tested: Collection[Tested] = tuple(Tested)
    ) -> None:
        if state is State.NOT_EXERCISED or claim in of_family(Family.INFORMATION):
            return
        column = next((name for name, claims in COLUMNS.items() if claim in claims), OTHER_CHECKS)
        cell = Cell(state, shared and state is not State.HELD)
        if state is State.HELD and _NEEDS.get(column, Tested.ANYTHING) not in tested:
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
        self._sight: dict[str, Sight] = {}
        #: The reduced runs of a test's bugs, by each run that showed them.
        self._stories: defaultdict[Path, list[RunFolder]] = defaultdict(list)
        for run in runs:
            self.has_library |= bool(run.section("library"))
            if (test := lock_test.read(run.path)) is None:
                self._add_run(run)
            else:
                self._add_test(run, test)
        for name in self._blind_rows():
            if self.rows[name].cells.get(ONE_HOLDER, Cell()).state in (State.HELD, State.NOT_PROMISED):
                self.rows[name].cells[ONE_HOLDER] = Cell()

    def _blind_rows(self) -> list[str]:
        """Return the rows across whose faults a second holder would always have been exempt."""
        kinds = self._sight.keys() - {sight.ANY, sight.FAILOVER}
        return sight.blind(sight.total({row_of(kind): self._sight[kind]} for kind in kinds))

    @property
    def basic(self) -> tuple[str, ...]:
        """The faults without which an audit says little about this kind of lock."""
        if self.has_cluster:
            return KILLS, PARTITIONS, PAUSES
        return (CLIENT_KILLS, CLIENT_PAUSES) if self.has_library else (KILLS,)

    def missing(self) -> Iterator[str]:
        """Yield each basic fault under which nothing was exercised, or which always spared the leader."""
        for name in self.basic:
            if self.rows[name].state is State.NOT_EXERCISED:
                yield name
            elif self.has_cluster and self.rows[name].on_leader == 0:
                yield f"leader {name.removeprefix('node ')}"
            elif name in self._blind_rows():
                yield f"{name} that a session or lease must outlast"
        if sight.FAILOVER in sight.blind(self._sight):
            yield f"failovers with a session or lease of {self._sight[sight.FAILOVER].timeout_s} s"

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

    def _add_test(self, run: RunFolder, test: LockTestResult) -> None:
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
        for case in test.cases:
            if case.folder is not None:
                self._add_run(RunFolder(run.path / case.folder), case.guarantees, counts=test.search is None)
        for rerun in test.reruns:  # a case is listed by its worst run, but another may violate another check
            if rerun.folder is not None and rerun.state is State.BROKEN and not rerun.disturbed:
                broken = dict.fromkeys(rerun.claims_in(State.BROKEN), State.BROKEN)
                self._add_run(RunFolder(run.path / rerun.folder), broken, counts=False)
        for failure in test.parts:
            if failure.claim == BASICS:
                self.rows[NO_FAULT].mark(failure.violated, State.BROKEN)
        if test.search is not None:
            self._add_search(test, test.search)

    def _add_search(self, test: LockTestResult, search: SearchFigures) -> None:
        """Count a search's faults. Those of the periods that it deleted give no pass: nothing shows what they met."""
        tested = tuple(Tested) if self._rules < RULES else ()
        self._sight = sight.total([self._sight, search.sight])
        for kind, times in search.faults.items():
            row = self.rows[row_of(kind)]
            figures = search.activity.faults.get(kind) if search.activity else None
            row.count(kind, times, figures.on_leader if figures else None)
            if figures and figures.longest_outage_s:
                row.outage_s = max(row.outage_s, figures.longest_outage_s)
            for period in () if row.cells else test.cases:
                for claim, state in period.guarantees.items():
                    row.mark(claim, State.UNKNOWN if state is State.BROKEN else state, shared=True, tested=tested)

    def _add_run(self, run: RunFolder, states: Mapping[str, State] | None = None, *, counts: bool = True) -> None:
        """Add a run with a history. `states` are a test's judgement of it."""
        try:
            cluster = Cluster(checker.read(run.history), None)
        except (HistoryError, OSError):  # it ended before its workload began
            return
        self.has_cluster |= cluster.size > 1
        faults = [fault for fault in cluster.timeline.faults if fault.took_effect]
        for fault in faults if counts else ():
            has_leader = cluster.size > 1 and cluster.leader_at(fault.start) is not None
            on_leader = hits_leader(fault, cluster) if has_leader else None
            self.rows[row_of(fault.kind)].count(fault.kind, 1, on_leader)
        tested = self._tested(run, cluster, faults)
        for claim, checked in results_of(document(run.results)).claims.items():
            self._sight = sight.total([self._sight, checked.sight])
            state = _state_of(checked) if states is None else states.get(claim, State.NOT_EXERCISED)
            stories = self._stories.get(run.path, [run])
            blamed = {name for story in stories for name in _blamed(story, state, checked, faults)}
            for name in blamed:
                self.rows[name].mark(claim, state, shared=len(blamed) > 1, tested=tested[name])
            if state is State.NOT_PROMISED and checked.verdict is Verdict.VALID:
                for name in _rows_of(faults) - blamed:
                    self.rows[name].mark(claim, State.HELD, tested=tested[name])

    def _tested(self, run: RunFolder, cluster: Cluster, faults: Sequence[Fault]) -> Mapping[str, set[Tested]]:
        """Return what a run's faults have put to the test, by row."""
        if self._rules < RULES or not faults:
            return defaultdict(lambda: set(Tested))
        promises = StoredRun(run).drawing_options.promises
        exposure = Exposure(cluster.history, cluster.timeline, leases_end=promises is None or promises.lease == "ends")
        tested: defaultdict[str, set[Tested]] = defaultdict(set)
        for fault in faults:
            tested[row_of(fault.kind)] |= exposure.tested_by(fault)
        return tested


def row_of(kind: str) -> str:
    return next((name for name, kinds in ROWS.items() if kind in kinds), OTHER_FAULTS)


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
