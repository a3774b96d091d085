"""Derives a scenario's fault schedule, and which fault capabilities, such as killing nodes, it needs and has."""

from __future__ import annotations

from collections.abc import Sequence

from cluster import places, systems
from cluster.container_spec import ADD_MEMBER, REMOVE_MEMBER, TRANSFER
from cluster.places.base import DISK_FAULTS, Capability, lacking, usable
from cluster.places.ssh.hosted_service import HostedService
from cluster.systems.base import Feature
from cluster.systems.base import roles as system_roles
from cluster.systems.server import reports_leader
from fencepost.scenario import adapters
from fencepost.scenario.model import Scenario
from nemesis import elections, kinds, random_faults, schedule
from nemesis.schedule import PlannedFault
from nemesis.spec import FaultSpec, Lacking, Unavailable
from nemesis.walk import moves
from workloads.spec import LEAD

_DECLARE = "under `commands` of `compose` or `image` (`fencepost docs compose`)"
#: The capabilities that the user's containers have only with a declaration.
_UNDECLARED = {
    Capability.REPLACE_IMAGES: Unavailable(
        "which needs an earlier release", "`previous: IMAGE` in `compose` or `image`"
    ),
    Capability.RUN_COMMANDS: Unavailable("but no command is declared", f"the command {_DECLARE}"),
    Capability.MOVE_LEADERSHIP: Unavailable("but no command for it is declared", f"`transfer` {_DECLARE}"),
    Capability.CHANGE_MEMBERS: Unavailable(
        "but no commands for it are declared", f"`remove-member` and `add-member` {_DECLARE}"
    ),
}


def capabilities(scenario: Scenario) -> frozenset[Capability]:
    """Return the fault capabilities of the scenario's place with its system. Raises UnknownNameError."""
    system = systems.create(scenario.system, scenario.mutant)
    able = usable(places.capabilities(scenario.place, scenario.deployment), system).difference(scenario.unavailable)
    if scenario.on_hosts and not scenario.unavailable:  # a test has listed these there, to report them
        able = able.difference(HostedService.of(system).ruled_out())
    return able | harness_capabilities(scenario.place, library=scenario.library is not None)


def harness_capabilities(place: str, *, library: bool) -> frozenset[Capability]:
    """Return the fault capabilities that the harness itself provides, such as dropping replies.

    `library` is whether the run tests a library, whose client processes can be targeted. Raises UnknownNameError.
    """
    replies = [] if places.loop_factory(place) is not None else [Capability.LOSE_REPLIES]
    return frozenset([*replies, *([Capability.HAVE_CLIENT_PROCESSES] if library else [])])


def lacking_features(scenario: Scenario) -> Lacking:
    """Explain the fault capabilities that the system, this machine or the user's containers rule out.

    Raises UnknownNameError.
    """
    system = systems.create(scenario.system, scenario.mutant)
    offered, own = places.capabilities(scenario.place, scenario.deployment), scenario.deployment is not None
    found: dict[Capability, Feature | Unavailable] = {**lacking(offered, system)}
    if own:
        remedy = "another fault, or a service that a system module starts (`fencepost docs systems`)"
        ruled_out = Unavailable("which is not available with `compose` or `image`", remedy)
        found |= dict.fromkeys(set(Capability) - offered, ruled_out)
        found |= {able: lack for able, lack in _UNDECLARED.items() if able not in offered}
    else:
        only = Unavailable("which needs your own containers", "`compose` or `image` (`fencepost docs compose`)")
        found |= dict.fromkeys({Capability.RUN_COMMANDS, Capability.REPLACE_IMAGES} - offered, only)
    if scenario.on_hosts:
        for able, reason in HostedService.of(system).ruled_out().items():
            found[able] = Unavailable(f"but {reason}", "another fault")
    if scenario.place in ("local", "docker") and Capability.CUT_POWER not in offered:
        from cluster.places import fuse_mount  # it needs Linux

        problem = fuse_mount.unsupported_for_volumes() if own else fuse_mount.unsupported()
        no_fuse = Unavailable(f"which needs FUSE, but {problem}", "another fault, or a machine with FUSE")
        found |= dict.fromkeys(DISK_FAULTS, no_fuse) if problem else {}
    return found


def roles(scenario: Scenario) -> Sequence[str]:
    """Return the roles that a node of the system can have. Raises UnknownNameError."""
    return system_roles(systems.create(scenario.system, scenario.mutant))


def has_leader(scenario: Scenario) -> bool:
    """Return whether the system or the user's containers report which node leads. Raises UnknownNameError."""
    probed = scenario.deployment is not None and bool(scenario.deployment.leader or scenario.deployment.known_server)
    return probed or reports_leader(systems.create(scenario.system, scenario.mutant))


def commands(scenario: Scenario) -> list[str]:
    """Return the names of the declared commands that have no meaning to the testbed."""
    declared = () if scenario.deployment is None else scenario.deployment.commands
    return [name for name, _ in declared if name not in (TRANSFER, REMOVE_MEMBER, ADD_MEMBER)]


def walkable(scenario: Scenario) -> list[str]:
    """Return the kinds of fault that a walk can inject into the scenario's cluster. Raises UnknownNameError."""
    able = {None, *capabilities(scenario)}
    if not commands(scenario):
        able.discard(Capability.RUN_COMMANDS)
    if not has_leader(scenario):
        able.discard(Capability.MOVE_LEADERSHIP)
    return [kind for kind in moves.MOVES if kinds.needs(kind, dict(moves.sample(kind).options)) in able]


def faults(scenario: Scenario) -> tuple[FaultSpec, ...]:
    """Return the scenario's faults, with `random` expanded from the seed. Raises UnknownNameError.

    A walk and a `lead` step choose their faults as they run, so one sample stands for each of their kinds.
    """
    walked = (kind for spec in scenario.nemesis if spec.is_walk for kind in spec.named_kinds if kind in moves.MOVES)
    steers = any(step.do == LEAD for step in scenario.workload.steps or ())
    steering = elections.means(capabilities(scenario)) if steers else ()
    return *_scheduled(scenario), *map(moves.sample, (*walked, *steering))


def _scheduled(scenario: Scenario) -> tuple[FaultSpec, ...]:
    specs = [spec for spec in scenario.nemesis if not spec.is_walk]
    drawn = any(spec.fault == kinds.RANDOM for spec in specs)
    failovers = drawn and scenario.library is not None and scenario.nodes > 1
    able = capabilities(scenario)
    if drawn and not _draws_disk_faults(scenario):
        able -= DISK_FAULTS
    return random_faults.expand(
        specs,
        scenario.seed,
        scenario.node_names(),
        scenario.time_limit_ns,
        able,
        scenario.workload.clients,
        has_leader(scenario),
        failovers=failovers,
        pause_holder=failovers and _outlasts_pause(scenario),
    )


def _draws_disk_faults(scenario: Scenario) -> bool:
    """Return whether `random` may draw disk faults.

    The user's containers may have no volume that can get them, and a lock may declare that it loses unsynced writes.
    """
    promises = adapters.promises(scenario)
    suitable = scenario.deployment is None and (promises is None or promises.fsync != "deferred")
    named = {kinds.needs(name, {}) for spec in scenario.nemesis for name in spec.named_kinds if name in kinds.KINDS}
    return suitable or not DISK_FAULTS.isdisjoint(named)


def _outlasts_pause(scenario: Scenario) -> bool:
    """Return whether a paused client keeps its lock. Otherwise a pause would exempt what a failover does to it."""
    promises = adapters.promises(scenario)
    return promises is not None and promises.lease in ("ends", "never")


def plan(scenario: Scenario) -> tuple[PlannedFault, ...]:
    return schedule.plan(_scheduled(scenario), scenario.seed, scenario.time_limit_ns)


def needs(scenario: Scenario) -> frozenset[Capability]:
    """Return the capabilities that the scenario's faults require."""
    wanted = {kinds.needs(fault.fault, dict(fault.options)) for fault in faults(scenario)}
    if any(fault.linked_clients for fault in scenario.nemesis):
        wanted.add(Capability.HOST_CLIENTS)
    return frozenset(need for need in wanted if need is not None)
