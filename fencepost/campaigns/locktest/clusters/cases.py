"""Selects the cluster cases of a lock, builds each for the cluster's current state, and states its evidence."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property, partial

from checker import Verdict
from checker.claims import availability, fencing
from checker.claims.catalog import EXCLUSION
from checker.claims.unexpected_exceptions import CLAIM as ERRORS
from checker.faults.fault_scope import FOREVER, nanoseconds
from checker.promises import EVERYTHING, Quorum
from checker.timeline import NANOSECONDS
from cluster import systems
from cluster.container_spec import Role
from cluster.places.base import Capability
from cluster.places.networks import privileges
from cluster.systems.base import client_nodes
from cluster.systems.server import reports_leader
from fencepost.campaigns.locktest.cases import requirements
from fencepost.campaigns.locktest.cases.case_scenario import Case, Cause
from fencepost.campaigns.locktest.cases.requirements import Evidence, Requirement
from fencepost.campaigns.locktest.cases.server_cases import CLUSTER_NODES, is_clustered
from fencepost.campaigns.locktest.clusters import (
    deposed_leaders,
    disk_faults,
    failing_links,
    failovers,
    faults,
    keep_alives,
    lock_states,
    many_locks,
    operator_commands,
    other_services,
    restarts,
    stores,
    takeovers,
    upgrades,
)
from fencepost.campaigns.locktest.clusters.faults import Aim, ClusterFault
from fencepost.campaigns.locktest.clusters.pace import Pace, Timing
from fencepost.campaigns.locktest.clusters.power_rounds import PowerRound
from fencepost.campaigns.locktest.clusters.rounds import ClusterScript, Placement, Round, kind_of
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest, needs_namespaces, with_nodes
from fencepost.scenario import Scenario, fault_plan
from nemesis import kinds
from nemesis.spec import CLIENTS_WITH_LINKS

#: The first part of every cluster case's name.
PREFIX = "cluster"
LEADER, FOLLOWER, PRIMARY, REPLICA = "leader", "follower", "primary", "replica"

#: The role of each node that reports one.
Roles = Mapping[str, str]


def cluster_of(subject: LockUnderTest) -> Scenario | None:
    """Return the scenario fields of the lock's cluster; None if its server runs alone, or no cluster can run here."""
    base = subject.base
    if not is_clustered(base):
        return None
    nodes = systems.default_nodes(base.system) if _is_sharded(base) else max(base.nodes, CLUSTER_NODES)
    cluster = with_nodes(base, nodes)
    if cluster.is_deployed:
        return cluster
    return None if needs_namespaces(cluster) and privileges.unsupported() else cluster


def with_store_or_peers(subject: LockUnderTest) -> Scenario | None:
    """Return the scenario fields for the cluster cases. A single node gets those of its store, if it has one."""
    return cluster_of(subject) or (subject.base if subject.base.stores() else None)


def _is_sharded(base: Scenario) -> bool:
    return bool(getattr(systems.create(base.system), "shards", ()))


def usable(candidates: Sequence[ClusterFault], base: Scenario) -> list[ClusterFault]:
    """Return the faults that the cluster's place can inject."""
    able = fault_plan.capabilities(base)
    nodes = base.node_names()
    aim = faults.aim_at(nodes[0], nodes)

    def needs(fault: ClusterFault) -> set[Capability | None]:
        of_clients = CLIENTS_WITH_LINKS if fault.row == faults.CLIENTS_SPLIT else ()
        return {*of_clients, *(kinds.needs(spec.fault, dict(spec.options)) for spec in fault.specs(aim))}

    return [fault for fault in candidates if needs(fault) <= able]


@dataclass(frozen=True, slots=True)
class Planned:
    """A cluster case before it runs. `target` is a node, a role, or None if the fault has no target."""

    fault: ClusterFault
    target: str | None

    @property
    def name(self) -> str:
        return ".".join(filter(None, (PREFIX, self.fault.name, self.target)))


@dataclass(frozen=True, slots=True)
class ClusterCase:
    """A case, the script that says what its keys and steps are for, and the roles that it was built for."""

    case: Case
    script: ClusterScript
    roles: Roles


class Plan:
    """The cluster cases of a lock, whose cluster has the scenario fields `base`."""

    def __init__(self, subject: LockUnderTest, base: Scenario) -> None:
        self.subject = subject
        self.base = base
        self.nodes = base.node_names()
        self._tiers = {tier.role for tier in base.deployment.tiers} if base.deployment else set()
        #: A shipped server has been tested before, so by default only what depends on the library is.
        self._short = not base.is_deployed and base.system in systems.names() and not subject.thorough
        #: The roles that faults are aimed at, the most important first. If there are none, each node gets its turn.
        self.roles = tuple(fault_plan.roles(base)) or ((LEADER, FOLLOWER) if fault_plan.has_leader(base) else ())
        self.placements = lock_states.placements(subject, short=self._short, sharded=_is_sharded(base))
        self._in_commands = [disk_faults.in_command(name) for name in fault_plan.commands(base)]
        #: The faults whose disk calls get cases of their own.
        self.recording = () if self._short else (disk_faults.CATCH_UP, disk_faults.ONE, *self._in_commands)

    @cached_property
    def no_disks(self) -> str | None:
        """Why neither the nodes nor a store can get faulty disks; None if one of them can."""
        return disk_faults.unsupported(self.base)

    @cached_property
    def without_volume(self) -> Mapping[tuple[str, ...], str]:
        """Why the disk faults with this `store` are impossible, although others are not."""
        return disk_faults.without_volume(self.base)

    def selects(self, planned: Planned) -> bool:
        """Return whether `-k` selects the case, or names one that follows from the calls that it records."""
        spec = self.subject.spec
        prefixes = (f"{planned.fault.name}.{word}" for word in ("before", "failed"))
        named = any(prefix in pattern for prefix in prefixes for pattern in spec.only)
        if named and planned.fault in self.recording:
            return True
        return spec.selects(planned.name) or self._selects_by_node(planned)

    def _selects_by_node(self, planned: Planned) -> bool:
        """Return whether `-k` names the case after a node, as a test does that cannot ask for the leader.

        Any node may have any role, so the name stands for the cases of all roles.
        """
        if planned.target not in self.roles:
            return False
        spec = self.subject.spec
        for node in self.nodes:
            naming = tuple(pattern for pattern in spec.only if node in pattern)
            if naming and replace(spec, only=naming).selects(Planned(planned.fault, node).name):
                return True
        return False

    def planned(self) -> list[Planned]:
        wanted = [fault for fault in self._wanted() if not fault.on_disk]
        targets = (self.roles or self.nodes)[: 1 if self._short else None]
        return [
            Planned(fault, target)
            for fault in usable(wanted, self.base)
            for target in ([None] if fault.untargeted else targets[: 1 if fault.first_role and self.roles else None])
        ] + list(self.on_disks() if Capability.CUT_POWER in fault_plan.capabilities(self.base) else ())

    def _wanted(self) -> list[ClusterFault]:
        subject = self.subject
        of_services = other_services.faults(self.base, thorough=subject.thorough)
        of_stores = [*self._of_stores, *many_locks.faults(self.base, subject)]
        if len(self.nodes) == 1:
            return [*of_stores, *(fault for fault in of_services if fault.store)]
        is_brief = self._short and not subject.spec.promises  # each promise needs its own fault
        of_nodes = faults.SHORT if is_brief else (*faults.FAULTS, *(faults.pairs() if subject.thorough else ()))
        return [*of_nodes, *takeovers.faults(self.base, subject), *of_stores, *self._answered(), *of_services]

    @cached_property
    def _of_stores(self) -> list[ClusterFault]:
        return list(stores.faults(self.base, self.subject.promises))

    @cached_property
    def by_majority(self) -> bool:
        """Whether any majority of three or more nodes may serve. Not if a coordination cluster elects their leader."""
        serving = client_nodes(systems.create(self.base.system), self.nodes)
        equals = len(serving) == len(self.nodes) >= CLUSTER_NODES and not fault_plan.roles(self.base)
        return equals and not _is_sharded(self.base) and Role.COORDINATION not in self._tiers

    @property
    def resilient(self) -> bool:
        """Whether the locks must survive in whichever majority is left."""
        return self.by_majority and set(self.subject.promises.survives) == set(EVERYTHING)

    @property
    def quorum(self) -> Quorum | None:
        """The service's kind of quorum; None if it has yet to be measured. No shipped server's quorum shrinks."""
        # Any cluster may speak a database's protocol, but a server that reports its leader is the shipped one.
        is_known = systems.is_shipped(self.base.system) and reports_leader(systems.create(self.base.system))
        unknown = self.by_majority and self.base.is_deployed and not is_known
        return self.subject.promises.quorum or self.base.quorum or (None if unknown else "fixed")

    @property
    def judges_progress(self) -> bool:
        """Whether a stuck majority is a violation. On a shipped server, the library may be what is stuck."""
        return self.resilient and self.base.is_deployed and availability.CLAIM in self.base.checks

    def _answered(self) -> list[ClusterFault]:
        """Return the faults whose target must answer in the end or, where it cannot, those that are telling without."""
        found = [restarts.STOP, *keep_alives.faults(self.subject), upgrades.UPGRADE]
        found += operator_commands.faults(self.base)
        if not self.resilient:
            return [replace(one, target_answers=False) for one in found]
        deposed = deposed_leaders.faults(self.subject, short=self._short)
        return [*found, restarts.ROLLING, *deposed, *operator_commands.interrupted(self.base), *failing_links.FAULTS]

    def on_clocks(self) -> list[Planned]:
        """Return the cases that shift a clock, whether or not this machine can run them."""
        wanted = (fault for fault in (faults.SHORT if self._short else faults.FAULTS) if fault.shifts_clock)
        return [Planned(fault, target) for fault in wanted for target in self.roles or self.nodes]

    def on_disks(self) -> Iterator[Planned]:
        """Yield the disk cases, whether or not this machine can run them. Most need only one target."""
        yield from (Planned(fault, None) for fault in self._of_stores if fault.on_disk)
        if len(self.nodes) == 1 or () in self.without_volume:
            return
        targets = self.roles or self.nodes
        by_majority = self.by_majority
        wanted = disk_faults.wanted(self.subject.promises, by_majority=by_majority, short=self._short)
        for fault in (*wanted, *(self._in_commands if disk_faults.ONE in wanted else ())):
            if fault.untargeted:
                yield Planned(fault, None)
            elif fault is disk_faults.STALL:
                yield from (Planned(fault, target) for target in targets[: 1 if self.roles or self._short else None])
            elif fault is disk_faults.ONE and not self._short:
                yield from (Planned(fault, target) for target in targets[:2])
            else:
                yield Planned(fault, targets[0 if fault is disk_faults.ONE else -1])

    def aim(self, target: str | None, roles: Roles) -> Aim:
        """Return the aim at the node `target`, or at the first with that role. The default is the leader."""
        wanted = target or next(iter(self.roles), None)
        node = next((one for one in self.nodes if wanted in (one, roles.get(one))), self.nodes[0])
        replicas = [one for one in self.nodes if roles.get(one) == REPLICA and roles.get(node) == PRIMARY]
        leader = next((one for one in self.nodes if roles.get(one) == LEADER), None)
        return faults.aim_at(node, self.nodes, replicas)._replace(follows=roles.get(node) == FOLLOWER, leader=leader)

    def _placements(self, fault: ClusterFault) -> list[Placement]:
        if fault.outage is not None:  # one lock from before the other writes, and one from after them
            late = fault.outage.call is None and not fault.outage.catching_up
            return [Placement(lock_states.HELD, inside=True)] * (1 + late)
        if fault is disk_faults.STALL:  # its victims may be the clients of the other nodes
            kept = (one for one in self.placements if one.state is lock_states.HELD or not self.subject.kept_alive)
            return list(dict.fromkeys([*kept, Placement(lock_states.HELD, inside=False)]))
        own = {
            faults.NONE: lock_states.RACED,
            faults.LONG_SPLIT: lock_states.HEALED,
            disk_faults.ALL: lock_states.LATEST,
        }.get(fault)
        usual = [one for one in self.placements if not fault.min_s or one.state in lock_states.LASTING]
        usual = kind_of(fault).placements(usual, self.subject)
        if own is not None and own.applies(self.subject):
            usual = [*usual, Placement(own, inside=True)]
        return [*usual, *lock_states.of_calls(fault, self.subject)]

    def _fault(self, planned: Planned, pace: Pace | None) -> ClusterFault:
        fault = planned.fault
        if fault.target_answers and self.quorum == "shrinks":
            return replace(fault, target_answers=False)
        if fault is faults.KILLED and self.by_majority and Role.BALANCER in self._tiers:
            # The other nodes answer until the balancer has taken the target back, which nothing here can observe.
            return replace(fault, aftermath_s=(pace or Pace()).timing(fault).restart_s)
        return fault

    def _lock(self, fault: ClusterFault, pace: Pace | None) -> LockUnderTest:
        if fault is not disk_faults.STALL:
            return self.subject
        return disk_faults.outlasting_election(self.subject, pace.failover_s if pace else None)

    def timing(self, fault: ClusterFault, pace: Pace | None, *, follows: bool = False) -> Timing:
        # A shard's failover shows only in the calls that start with the fault.
        blind = LEADER not in self.roles and not _is_sharded(self.base)
        # Only a load balancer can reach a node that is cut off from its clients, and only a deployment has one.
        blind &= fault.row != faults.CLIENTS_SPLIT or self.base.deployment is not None
        timing = (pace or Pace()).timing(fault, spares_leader=follows, blind=blind)
        timing = kind_of(fault).timing(timing, len(self.nodes))
        if fault.shifts_clock and self._is_unpromised(fault):
            # A timer that was set under the shifted clock fires late by the shift. Writes may wait for that timer.
            timing = replace(timing, recovery_s=timing.recovery_s + faults.JUMP_NS // NANOSECONDS)
        progress_s = pace.progress_s if pace is not None and self.judges_progress else 0
        if fault.outage is not None:
            timing = replace(timing, progress_s=progress_s)
        if not fault.target_answers:
            return replace(timing, restart_s=timing.restart_s + fault.aftermath_s * fault.restarts)
        # Each of the ending's two partitions may cause an election.
        return replace(timing, restart_s=timing.restart_s + timing.recovery_s, progress_s=progress_s)

    def shared(self, planned: Planned, roles: Roles, pace: Pace | None = None, *, fresh: bool = True) -> ClusterCase:
        """Return the case with all lock states, for a cluster whose nodes now have these `roles`."""
        fault = self._fault(planned, pace)
        aim = self.aim(planned.target, roles)
        timing = self.timing(fault, pace, follows=aim.follows)
        if pace is not None and not fresh:
            timing = pace.on_used_cluster(timing)
        script = ClusterScript(self._lock(fault, pace), self.base, timing, fresh=fresh)
        round = script.add_round(fault, aim, self._placements(fault))
        own = round.requirements() if isinstance(round, PowerRound) else self._requirements(round, roles.get(aim.node))
        requires = [*own, *round.must_serve]
        if planned.target in self.roles and roles.get(aim.node) != planned.target:
            requires.insert(0, lambda _: f"no node reported the role {planned.target}")
        title = fault.title.format(f"the {roles[aim.node]} {aim.node}" if aim.node in roles else aim.node)
        scenario = _with_waits(script.scenario(planned.name), script, requires)
        if fault is not faults.NONE:  # `errors` judges calls before any fault, and this cluster has had some
            scenario = replace(scenario, checks=tuple(one for one in scenario.checks if one != ERRORS))
        # Losing a follower shows nothing about a failover.
        essential = fault.essential or (planned.target in self.roles[:1] and self.must_fail_over(fault))
        case = self._case(planned, fault, title, script, scenario)
        return ClusterCase(replace(case, requires=tuple(requires), essential=essential), script, roles)

    def must_fail_over(self, fault: ClusterFault) -> bool:
        replicated = not {"failover", "minority"}.isdisjoint(self.subject.promises.survives)
        return fault.fails_over and replicated and not fault.optional and not self._is_unpromised(fault)

    def _is_unpromised(self, fault: ClusterFault) -> bool:
        promises = self.subject.promises
        if fault.shifts_clock:
            return promises.clock == "wall"
        return fault.row == disk_faults.POWER_FAILURE and promises.fsync == "deferred"

    def _case(
        self, planned: Planned, fault: ClusterFault, title: str, script: ClusterScript, scenario: Scenario
    ) -> Case:
        # Without known roles, the target's name is chance. A rerun tries each node, but stands for the planned role.
        circumstance = f"fault at the {planned.target}" if planned.target in self.roles else "after the fault began"
        cause_of = partial(_cause, fault, script, "" if fault is faults.NONE else circumstance)
        return Case(
            fault.row,
            title,
            scenario,
            unpromised=self._is_unpromised(fault),
            cause_of=cause_of,
            optional=fault.optional,
        )

    def alone(
        self,
        planned: Planned,
        placement: Placement | None,
        roles: Roles,
        copies: int = 1,
        order: Sequence[str] = (),
        pace: Pace | None = None,
        earlier: Sequence[Round] = (),
    ) -> Case:
        """Return the case that repeats a failure on a fresh cluster, whose nodes start with these `roles`.

        It has one lock state on `copies` keys, or all states if `placement` is None. A fresh cluster may elect any
        leader, so each node gets its turn, in this `order`. The `earlier` rounds of other cases come first.
        """
        fault = self._fault(planned, pace)
        placements = self._placements(fault)
        if placement is not None and fault.outage is None:  # a sharded service has several copies already
            placements = [placement] * max(self.placements.count(placement), 1 if placement.state.symmetric else copies)
        if fault.untargeted:
            aims = [self.aim(None, roles)]
            who = ""
        elif planned.target in fault_plan.roles(self.base):
            aims = [self.aim(planned.target, roles)]
            who = f"the {planned.target}"
        else:
            aims = [self.aim(node, {}) for node in order or self.nodes]
            who = "each node in turn"
        script = ClusterScript(self._lock(fault, pace), self.base, self.timing(fault, pace))
        for round in earlier:
            script.timing = self.timing(round.fault, pace)
            # A role that an election gave its target does not hold on another cluster.
            aim = round.aim._replace(follows=False, leader=None)
            script.add_round(round.fault, aim, self._placements(round.fault))
        script.timing = self.timing(fault, pace)
        for aim in aims:
            script.add_round(fault, aim, placements)
        state = "locks are in use" if placement is None else placement.state.title
        name = f"{PREFIX}.{fault.name}.{'all' if placement is None else placement.state.name}.alone"
        scenario = _with_waits(script.scenario(name), script, self.shared(planned, roles, pace).case.requires)
        case = self._case(planned, fault, f"{state}, and {fault.title.format(who)}", script, scenario)
        if len(aims) == 1:
            return case
        return replace(
            case, title_of=lambda evidence: f"{state}, and {fault.title.format(_struck(script, evidence) or who)}"
        )

    def orders(self, node: str, roles: Roles, fresh: Roles) -> list[list[str]]:
        """Return two orders in which to repeat a fault that hit `node`, on a cluster that starts with `fresh` roles.

        Both begin with the node that is as far from the leader as `node` was. They go opposite ways, because a service
        that passes its leadership along the list would give every turn of one order the same role.
        """
        then, now = (
            next((place for place, one in enumerate(self.nodes) if of.get(one) == LEADER), 0) for of in (roles, fresh)
        )
        first = self.nodes.index(node) - then + now
        count = len(self.nodes)
        return [[self.nodes[(first + way * turn) % count] for turn in range(count)] for way in (1, -1)]

    def _requirements(self, round: Round, role: str | None) -> Iterator[Requirement]:
        held = [key for key in round.keys if key.placement == Placement(lock_states.HELD, inside=True)]
        yield requirements.all_faults_took_effect
        for key in round.keys:
            if key.placement is not None and key.placement.state is lock_states.RACED:
                races = [step.id for step in round.script.steps if step.key == key.name and step.id is not None]
                yield requirements.contended(races)
        if round.fault.before(round.aim):
            yield _still_lagging
        yield requirements.granted(held[0].id("own"), "the holder")
        yield from round.requirements()
        if round.fault.fails_over:
            yield from self._failover_requirements(round, role)
        yield held[0].excludes(lock_states.ASK_AFTER, "after the fault, the competing client")

    def _failover_requirements(self, round: Round, role: str | None) -> Iterator[Requirement]:
        unreachable = round.fault.silences or round.fault.row == faults.CLIENTS_SPLIT
        loses_a_shard = _is_sharded(self.base) and role == PRIMARY and unreachable
        failed_over = partial(failovers.unmet, round, loses_a_shard)
        yield failed_over if self.must_fail_over(round.fault) else requirements.if_offered(failed_over)
        if self.resilient:
            served = partial(failovers.majority_served, round)
            yield served if round.script.timing.is_tentative else requirements.OfStep(round.served, served)


def _with_waits(scenario: Scenario, script: ClusterScript, requires: Sequence[Requirement]) -> Scenario:
    """Return the scenario with `must_serve` on the required steps of each round, so that the checker judges them."""
    required = [requirement.step for requirement in requires if isinstance(requirement, requirements.OfStep)]
    ids = {step + round.suffix for step in required for round in script.rounds}
    steps = (
        replace(step, must_serve=True) if step.id in ids and step.do == "acquire" and step.retry_ns else step
        for step in script.steps
    )
    return replace(scenario, workload=replace(scenario.workload, steps=tuple(steps)))


def _cause(fault: ClusterFault, script: ClusterScript, circumstance: str, claim: str, key: str | None) -> Cause:
    """Return the cause of a violation: the fault, and the lock's state. Tokens and clocks affect all states alike."""
    placement = script.placement(key)
    gone = placement is not None and placement.state is lock_states.GONE  # it has a fault of its own
    origin = "cluster" if placement is None or claim == fencing.CLAIM else placement.state.title
    # That fault may explain a lock that stays taken, but hardly a second holder that comes with a jump.
    origin = faults.FORWARD.row if fault.shifts_clock and (not gone or claim in EXCLUSION) else origin
    extends = any(origin == state.title for state in lock_states.EXTENDING)
    return Cause(
        claim,
        origin,
        faultless=fault is faults.NONE and not gone,
        fault=fault.name,
        circumstance=circumstance,
        extends=extends,
    )


def _struck(script: ClusterScript, evidence: Evidence) -> str | None:
    """Return the target of the round in which the first violation showed, by its role if known.

    If no violation cites a call, return the only target that was hit, or None if there were several.
    """
    shown_ns = _first_violation_ns(evidence)
    targets = {id: round.aim.node for round in script.rounds for id in round.fault_ids}
    earlier = [fault for fault in evidence.timeline.logged if fault.id in targets and fault.start_ns <= shown_ns]
    if not earlier or (shown_ns == FOREVER and len({targets[fault.id] for fault in earlier}) > 1):
        return None
    fault = max(earlier, key=lambda one: one.start_ns)
    leaders = [one.node for one in evidence.timeline.leaders if nanoseconds(one.time_s) <= fault.start_ns]
    if not leaders:
        return targets[fault.id]
    return "the leader" if leaders[-1] == targets[fault.id] else "a follower"


def _first_violation_ns(evidence: Evidence) -> int:
    """Return when the call began that completed the run's first violation; FOREVER if no violation cites a call."""
    findings = (finding for claim in evidence.results.claims.values() for finding in claim.findings)
    violations = (one for one in findings if one.verdict is Verdict.INVALID and one.operations)
    return min((nanoseconds(max(call.invoked_s for call in one.operations)) for one in violations), default=FOREVER)


def _still_lagging(evidence: Evidence) -> str | None:
    """Require that no fault had ended when the last one started."""
    faults = [one for one in evidence.timeline.faults if one.kind != kinds.CLIENT_KILL]
    last = max((one.start for one in faults), default=0)
    early = any(one.healing is not None and one.healing < last for one in faults)
    return "the lagging node could catch up, because setting up the locks took too long" if early else None
