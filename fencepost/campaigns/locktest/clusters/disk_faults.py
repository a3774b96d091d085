"""The cluster faults that need a faulty disk: power cuts, and a stalled disk.

A crash bug usually needs the crash between two particular disk calls. So two of the cases also record their target's
calls: `power-catch-up` while it restarts and receives what it has missed, and `power-one` while it leads or follows and
takes a snapshot. If such a case holds, it is repeated with the cut just before each kind of call on each kind of file.

`--thorough` also tries later occurrences of a call, and an I/O error in its place. In `disk-stall`, a lock that renews
itself needs a lease that outlasts an election: if the servers fix it, configure 24 s and pass `--lease 24s`.
"""

from __future__ import annotations

import math
import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from checker.faults.exemptions import RENEWED_WITH_LEFT
from checker.promises import EVERYTHING, Promises
from checker.timeline import NANOSECONDS, Timeline
from cluster.faulty.power import CREATE, RENAME, SYNC, UNLINK, WRITE
from cluster.places import fuse_mount
from cluster.places.base import Capability
from fencepost.campaigns.locktest.clusters.faults import Aim, ClusterFault, Outage
from fencepost.campaigns.locktest.clusters.power_rounds import PowerRound, power_spec
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest
from fencepost.scenario import Scenario, container_fields, fault_plan
from nemesis.kinds import COMMAND, DISK_STALL, PARTITION, POWER_CUT
from nemesis.spec import FaultSpec

#: The rows that these faults add to the table of guarantees.
POWER_FAILURE, STALLED = "power failure", "disk stalled"
ADVICE = (
    "a lock that survives a restart must survive a power failure too. If the service is meant to confirm writes before"
    " it syncs them, declare the promise `fsync: deferred`"
)
#: The most kinds of call of one phase that a default test cuts before. A database has hundreds of files.
CALLS_MAX = 20
#: `--thorough` cuts before each of this many occurrences of a call.
OCCURRENCES_MAX = 3
#: A quarter of the shortest covers the usual election of one or two seconds. The stall lasts for the whole lease.
STALL_LEASE_S_MIN, STALL_LEASE_S_MAX = 12, 24


def _with_partitions(aim: Aim) -> list[FaultSpec]:
    return [power_spec((aim.node,)), FaultSpec(PARTITION)]


ALL = ClusterFault(
    "power-all",
    POWER_FAILURE,
    "all nodes lose power",
    lambda aim: [power_spec(aim.nodes)],
    for_s=0.5,
    restarts=True,
    untargeted=True,
    on_disk=True,
)
ONE = ClusterFault(
    "power-one",
    POWER_FAILURE,
    "{} loses power, and the majority then depends on it",
    _with_partitions,
    restarts=True,
    on_disk=True,
    outage=Outage(),
    round=PowerRound,
)
MAJORITY = replace(
    ONE,
    name="power-majority",
    title="a majority with {} loses power, and must then serve alone",
    outage=Outage(majority=True),
)
CATCH_UP = replace(
    ONE,
    name="power-catch-up",
    title="{} loses power after it has caught up, and the majority then depends on it",
    outage=Outage(catching_up=True),
)
STALL = ClusterFault(
    "disk-stall",
    STALLED,
    "the disk of {} stalls for longer than a lease",
    lambda aim: [FaultSpec(DISK_STALL, (aim.node,))],
    deposes=True,
    on_disk=True,
    aftermath_s=1,
)


def in_command(name: str) -> ClusterFault:
    """Return the fault that records the disk calls of a declared command."""
    return replace(
        ONE,
        name=f"power-command-{name}",
        title=f"{{}} loses power after the command {name}, and the majority then depends on it",
        outage=Outage(command=name),
    )


def wanted(promises: Promises, *, by_majority: bool, short: bool) -> list[ClusterFault]:
    """Return the faults for a lock. `by_majority` is whether any majority of its three or more nodes may serve."""
    if "restart" not in promises.survives:
        return [STALL]
    if promises.fsync == "deferred" or not by_majority or set(promises.survives) != set(EVERYTHING):
        return [ALL, STALL]
    return [ALL, STALL, ONE, MAJORITY, *([] if short else [CATCH_UP])]


def outlasting_election(subject: LockUnderTest, failover_s: float | None) -> LockUnderTest:
    """Return the lock with a lease that it can keep alive through an election of `failover_s`, if that is possible.

    With the test's short lease, the election alone would excuse every lock that the stalled leader ends later.
    """
    lease_s = max(STALL_LEASE_S_MIN, math.ceil((failover_s or 0) / RENEWED_WITH_LEFT))
    if not subject.kept_alive or subject.promises.session_timeout_s or lease_s <= subject.lease_s:
        return subject
    return replace(subject, spec=replace(subject.spec, lease_ms=1000 * min(lease_s, STALL_LEASE_S_MAX)))


def machine_problem(base: Scenario) -> str | None:
    """Return why this machine can give no cluster of this kind faulty disks; None if it can."""
    if base.deployment is None:
        return fuse_mount.unsupported(hosts=base.place == "local")
    from cluster.places.docker.compose import node_disks  # the Docker SDK is slow to import

    return node_disks.machine_problem()


def unsupported(base: Scenario) -> str | None:
    """Return why the cluster's nodes cannot get faulty disks; None if they can."""
    if (deployment := container_fields.for_scenario(base)) is not None:
        from cluster.places.docker.compose import node_disks  # the Docker SDK is slow to import

        return node_disks.unsupported(deployment, base.system)
    if Capability.CUT_POWER in fault_plan.capabilities(base):
        return None
    if base.place not in ("local", "docker"):
        return f"the place {base.place} cannot cut the power of nodes"
    return machine_problem(base) or f"the system {base.system} does not declare where its data is (Feature.DATA)"


def without_volume(base: Scenario) -> dict[tuple[str, ...], str]:
    """Return the stores that cannot get a faulty disk although others can, each with the reason. () is the nodes."""
    if not base.stores() or (deployment := container_fields.for_scenario(base)) is None:
        return {}
    from cluster.places.docker.compose import node_disks  # the Docker SDK is slow to import

    if not (with_data := node_disks.with_data(deployment, base.system)):
        return {}
    lacking = {}
    for store in ((), *(store.services for store in base.stores())):
        if bare := [name for name in store or base.node_names() if name not in with_data]:
            lacking[store] = node_disks.no_volume(deployment, bare[0])
    return lacking


def recorded(timeline: Timeline) -> tuple[dict[str, int], int] | None:
    """Return the calls that the target of a case's power cut made, and the milliseconds to wait for one of them.

    Return None if the power was not cut.
    """
    cut = next((one for one in timeline.logged if one.kind == POWER_CUT), None)
    if cut is None or not timeline.details.get(cut.id, {}).get("calls"):
        return None
    (calls,) = timeline.details[cut.id]["calls"].values()
    # The phase began with its command, or when the latest fault before the cut started or ended.
    edges = (edge for one in timeline.logged for edge in (one.start_ns, one.end_ns or 0) if edge < cut.start_ns)
    began_ns = next((one.start_ns for one in timeline.logged if one.kind == COMMAND), max(edges, default=0))
    return calls, 1000 * min(60, math.ceil(3 + 2 * (cut.start_ns - began_ns) / NANOSECONDS))


def commits(call: str) -> bool:
    """Return whether a call changes which files a restart reads. Each phase has an order of its own for those."""
    return call.startswith((RENAME, UNLINK))


def chosen(calls: Mapping[str, int], covered: Collection[str], *, thorough: bool) -> list[str]:
    """Return the calls to cut before. A default test leaves out those that are `covered` already.

    It keeps the most frequent sync, which is that of the log. It also leaves out the writes to a file that is synced:
    a cut before that sync loses them too, and leaves the node more time to confirm them. The same cut stands for the
    creation of a temporary file, which it leaves empty.
    """
    if thorough:
        return list(calls)
    log = max((call for call in calls if call.startswith(SYNC)), key=lambda call: calls[call], default=None)
    new = (call for call in calls if call not in covered or call == log)
    return [call for call in new if not _has_stand_in(call, calls)]


def _has_stand_in(call: str, calls: Collection[str]) -> bool:
    kind, _, path = call.partition(" ")
    return f"{SYNC} {path}" in calls and (kind == WRITE or (kind == CREATE and f"{RENAME} {path}" in calls))


def cuts_before(
    parent: ClusterFault, call: str, count: int, within_ms: int, *, thorough: bool
) -> Iterator[ClusterFault]:
    """Yield the variants of a recording fault that strike at a call, which it has seen `count` times."""
    assert parent.outage is not None
    doing = "catching up" if parent.outage.catching_up else "serving"
    doing = doing if parent.outage.command is None else f"running the command {parent.outage.command}"
    variants = [(nth, False) for nth in range(1, min(count, OCCURRENCES_MAX) + 1)] + [(1, True)]
    for nth, fails in variants if thorough else variants[:1]:
        quoted = f"`{call}`".replace("{", "{{").replace("}", "}}")
        if nth > 1:
            quoted += f" (number {nth})"
        moment = f"after {quoted} has failed" if fails else f"just before {quoted}"
        words = re.sub(r"[^\w.]+", "-", call.replace(" ./", " dir/"), flags=re.ASCII).strip("-.")
        yield replace(
            parent,
            name=f"{parent.name}.{'failed' if fails else 'before'}-{words}" + (f"-{nth}" if nth > 1 else ""),
            title=f"{{}} loses power {moment} while {doing}, and the majority then depends on it",
            outage=replace(parent.outage, call=call, nth=nth, fails=fails, within_ms=within_ms),
        )
