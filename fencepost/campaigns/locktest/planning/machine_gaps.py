"""Lists the kinds of fault that a test wants but this machine cannot inject.

Their cases are never planned, so the test would otherwise pass without a word about them.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from cluster.places.networks import privileges
from cluster.places.processes import faketime, vdso_clock
from fencepost.campaigns.locktest.cases import server_cases
from fencepost.campaigns.locktest.clusters import disk_faults, faults
from fencepost.campaigns.locktest.clusters.cases import Plan
from fencepost.campaigns.locktest.judging.omissions import Omissions
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest, with_nodes
from fencepost.runs.host_turn import on_any_hosts


def record(subject: LockUnderTest, plan: Plan | None, omissions: Omissions) -> None:
    """Record each such kind as not tested. The test is incomplete if `-k` selected one."""
    for row, reason in (*_of_cluster(subject, plan), *_of_clocks(subject, plan)):
        omissions.not_supported(row, reason, blocks=bool(subject.spec.only))
    if plan is not None and subject.base.on_hosts:
        _record_hosts(subject, plan, omissions)


def _of_cluster(subject: LockUnderTest, plan: Plan | None) -> Iterator[tuple[str, str]]:
    if plan is not None:
        rows = [planned.fault.row for planned in plan.on_disks() if plan.selects(planned)]
        # A service without volumes has no disks on any machine.
        if rows and plan.no_disks is not None and plan.no_disks == disk_faults.machine_problem(plan.base):
            yield from ((row, plan.no_disks) for row in rows)
    elif server_cases.is_clustered(subject.base) and (problem := privileges.unsupported()):
        wanted = Plan(subject, with_nodes(subject.base, server_cases.CLUSTER_NODES))
        if any(map(wanted.selects, (*wanted.planned(), *wanted.on_disks()))):
            yield "cluster faults", f"the nodes need network namespaces: {problem}"


def _of_clocks(subject: LockUnderTest, plan: Plan | None) -> Iterator[tuple[str, str]]:
    rows = [] if plan is None else [one.fault.row for one in plan.on_clocks() if plan.selects(one)]
    if subject.networked and subject.base.nodes == 1 and subject.spec.selects(server_cases.CLOCK_CASE):
        rows.append(server_cases.CLOCK_JUMP)
    if rows and (problem := _clock_problem(subject.base.place)):
        yield from ((row, problem) for row in rows)


def _record_hosts(subject: LockUnderTest, plan: Plan, omissions: Omissions) -> None:
    """Record what the hosts rule out. Only what better hosts would allow keeps an audit from passing."""
    base, is_filtered = subject.base, bool(subject.spec.only)
    if not is_filtered:
        reason = "all clients run on this machine, so none can be cut off together with a host"
        omissions.not_tested(faults.CLIENTS_SPLIT, reason)
    possible = {one.name: one.fault.row for one in plan.planned()}
    for able, reason in base.unavailable.items():
        wanted = Plan(subject, replace(plan.base, unavailable=dict.fromkeys(base.unavailable.keys() - {able}, "")))
        omit = omissions.not_tested if able in on_any_hosts(base) and not is_filtered else omissions.not_supported
        for row in (one.fault.row for one in wanted.planned() if one.name not in possible and plan.selects(one)):
            partly = "only some of its cases are possible: " if row in possible.values() else ""
            omit(row, partly + reason, blocks=is_filtered)


def _clock_problem(place: str) -> str | None:
    if place == "ssh":  # the hosts decide
        return None
    if place == "local":
        problem = vdso_clock.refusal()
        return problem if problem and faketime.library() is None else None
    # In Docker a privileged helper patches the nodes, so this process's own privileges say nothing.
    return vdso_clock.refusal(privileged=True)
