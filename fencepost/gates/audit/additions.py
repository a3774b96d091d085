"""Fills an audit's gaps: runs the cases of `fencepost test` for each promise that its suite left untested.

The added test takes its servers, credentials and subject from the suite's own scenarios. It ends at its first
confirmed bug, since one is enough to stop a release. What it cannot test is named beside the verdict.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from rich.console import Console
from rich.text import Text

from checker.chance_counts import TOKENS
from checker.grouping import grouped
from checker.operations import LOST
from checker.promise_list import Promise, rules_of, survivals_of
from fencepost.basics.exits import Exit
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest import runner as locktest
from fencepost.campaigns.locktest.clusters.cases import cluster_of
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.campaigns.locktest.seeded_runs import can_be_tested, test_of_lock
from fencepost.gates.audit.assessment import AuditedRun
from fencepost.gates.audit.fault_table import FaultTable
from fencepost.gates.audit.promise_table import LockPromises, lock_of
from fencepost.gates.suites.entry_runner import run_entry
from fencepost.results.entries.bug_entry import wrapped
from fencepost.runs.analysis.outcome import Outcome, Status
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.scenario import Scenario, adapters, fault_plan
from fencepost.scenario.lock_test import LEASE_MS, LEASES_MS, LockTestSpec
from fencepost.scenario.suite_file import SuiteEntry

#: The start of an added test's name.
PREFIX = "promises"


@dataclass
class Additions:
    store: Path
    console: Console
    only_safety: bool = False
    entries: list[SuiteRun] = field(default_factory=list)
    #: Why gaps were left open.
    notes: list[str] = field(default_factory=list)
    interrupted: bool = False

    def test_adapter(self, scenario: Scenario) -> None:
        """Test every promise of a lock that has no suite."""
        self._test([scenario], promised(scenario), f"{scenario.library} has no suite, so these are tested")

    def fill_gaps(self, runs: Sequence[AuditedRun], scenarios: Sequence[Scenario]) -> None:
        """Test what the runs of these scenarios left untested. A lock that is not the audited code gets no test."""
        if any(run.result.exit is Exit.VIOLATED for run in runs):
            self.notes.append("no cases were added for the untested promises, because the suite had found a bug")
            return
        folders = [RunFolder(run.entry.folder) for run in runs if run.entry.folder and run.tied and not run.planted]
        for name, own in grouped(folders, lock_of).items():
            if not (untested := gaps(own)):
                continue
            of_lock = [scenario for scenario in scenarios if _is_run_of(scenario, own[0])]
            if testable := [scenario for scenario in of_lock if why_not(scenario) is None]:
                self._test(testable, untested, "the suite did not test these, so cases of `fencepost test` do")
            else:
                self.notes += (f"no cases were added for {name}: {why_not(scenario)}" for scenario in of_lock[:1])

    def _test(self, scenarios: Sequence[Scenario], promises: Sequence[Promise], reason: str) -> None:
        # The largest cluster promises the most, and only one that Fencepost owns may get faults.
        base = max(scenarios, key=lambda scenario: (not scenario.on_hosts, scenario.is_deployed, scenario.nodes))
        if base.on_hosts:
            self.notes.append(f"no fault was added on SSH hosts; for all, add {{test: {base.library}}} to a suite")
            promises = [promise for promise in promises if promise.row is None and promise is not Promise.MINORITY]
        if not promises:
            return
        if self.interrupted:
            self.entries.append(SuiteRun(Path(PREFIX), PREFIX, Status.NOT_RUN, "the audit was interrupted"))
            return
        topics = ", ".join(promise.topic for promise in promises)
        self.console.print(Text("\n".join(wrapped("adding      ", f"{reason}: {topics}"))), soft_wrap=True)
        forks = all(scenario.test.fork for scenario in scenarios if scenario.test)
        spec = LockTestSpec(lease_ms=lease_ms(scenarios), fork=forks, promises=tuple(promises))

        def run(_entry: SuiteEntry) -> Outcome:
            test = test_of_lock(base, spec, f"{PREFIX}-{Path(str(base.library)).name}")
            tolerance = Tolerance(safety_only=self.only_safety)
            _, outcome = locktest.run(
                test, self.store, self.console, tolerance=tolerance, exit_first=True, with_summary=False
            )
            return outcome

        entry, self.interrupted = run_entry(SuiteEntry(Path(PREFIX)), run)
        self.entries.append(entry)


def why_not(scenario: Scenario) -> str | None:
    """Return why no cases can be added for a scenario's lock; None if they can."""
    if scenario.library is None:
        return "the cases need an adapter (`library`)"
    if scenario.servers:
        return "an audit adds nothing on servers that it did not start"
    if not can_be_tested(scenario):
        return f"the cases do not run a shipped server at the place {scenario.place}"
    return None


def promised(test: Scenario) -> list[Promise]:
    """Return all that the lock of a test promises, before any of its runs has listed that."""
    subject = subject_of(test)
    cluster = cluster_of(subject) or subject.base
    nodes = cluster.nodes if subject.networked else 0
    offers = test.workload.asks
    has_leader = fault_plan.has_leader(cluster) or bool(fault_plan.roles(cluster))
    promises = adapters.promises(cluster) or subject.promises
    return [
        *rules_of(promises, nodes=nodes, renews="renew" in offers, checks=LOST in offers),
        *survivals_of(promises, nodes=nodes, has_leader=has_leader, has_store=bool(cluster.stores())),
    ]


def gaps(runs: Sequence[RunFolder]) -> list[Promise]:
    """Return the promises that the runs of one lock did not test, or only in part."""
    lock = LockPromises()
    for run in runs:
        lock.add(run)
    return list(dict.fromkeys([*lock.untested(), *_partly_tested(lock, FaultTable(runs))]))


def _partly_tested(lock: LockPromises, table: FaultTable) -> Iterator[Promise]:
    """Yield the faults that always spared the leader, or across which no tokens were compared."""
    promises = [row.promise for row in lock.rows()]
    for promise in promises:
        if promise.row is None:
            continue
        spared_leader = table.rows[promise.topic].on_leader == 0
        lacks_tokens = Promise.TOKENS in promises and not lock.across(promise)[TOKENS].chances
        if spared_leader or lacks_tokens:
            yield promise


def lease_ms(scenarios: Sequence[Scenario]) -> int:
    """Return the usual lease of a test, unless the suite suggests that the lock needs a longer one.

    A story's lease says nothing about that, since it has to outlast the story.
    """
    leases = [scenario.test.lease_ms for scenario in scenarios if scenario.test]
    leases += [scenario.workload.lease_ms for scenario in scenarios if not (scenario.test or scenario.workload.steps)]
    whole_seconds = 1000 * math.ceil(min(leases, default=0) / 1000)
    return min(max(whole_seconds, LEASE_MS), LEASES_MS[-1])


def _is_run_of(scenario: Scenario, run: RunFolder) -> bool:
    return (scenario.library, scenario.system) == (
        run.section("library").get("name"),
        run.section("system").get("name"),
    )
