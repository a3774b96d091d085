"""What a scenario's nemesis is going to do: its faults, drawn and planned."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from cluster import places, systems
from cluster.places.base import Capability, lacking, usable
from cluster.systems.base import MAIN_PORT, Feature, data_files, other_ports
from cluster.systems.base import roles as system_roles
from fencepost.scenario.model import Scenario
from nemesis import kinds, schedule, swarm
from nemesis.schedule import Planned
from nemesis.spec import FaultSpec


def capabilities(scenario: Scenario) -> frozenset[Capability]:
    """What its place can do to its system. Raises UnknownNameError."""
    system = systems.create(scenario.system, scenario.mutant)
    able = usable(places.capabilities(scenario.place, scenario.deployment), system)
    return able | by_testbed(scenario.place, library=scenario.library is not None)


def by_testbed(place: str, *, library: bool) -> frozenset[Capability]:
    """What is done at a place without its doing, to clients of a library or others. Raises UnknownNameError."""
    replies = [] if places.loop_factory(place) is not None else [Capability.LOSE_REPLIES]
    return frozenset([*replies, *([Capability.HAVE_CLIENT_PROCESSES] if library else [])])


def lacking_features(scenario: Scenario) -> Mapping[Capability, Feature]:
    """What its place could do as well if its system had such features. Raises UnknownNameError."""
    system = systems.create(scenario.system, scenario.mutant)
    return lacking(places.capabilities(scenario.place, scenario.deployment), system)


def ports(scenario: Scenario) -> tuple[str, ...]:
    """The names of the ports of its system. Raises UnknownNameError."""
    return MAIN_PORT, *other_ports(systems.create(scenario.system, scenario.mutant))


def files(scenario: Scenario) -> Sequence[str] | None:
    """The names of the files that a node of its system keeps; None: they aren't known. Raises UnknownNameError."""
    return data_files(systems.create(scenario.system, scenario.mutant))


def roles(scenario: Scenario) -> Sequence[str]:
    """What a node of its system may be. Raises UnknownNameError."""
    return system_roles(systems.create(scenario.system, scenario.mutant))


def faults(scenario: Scenario) -> tuple[FaultSpec, ...]:
    """Its nemesis, with what `random` draws. Raises UnknownNameError."""
    return swarm.expand(
        scenario.nemesis,
        scenario.seed,
        scenario.node_names(),
        scenario.time_limit_ns,
        capabilities(scenario),
        scenario.workload.clients,
    )


def plan(scenario: Scenario) -> tuple[Planned, ...]:
    return schedule.plan(faults(scenario), scenario.seed, scenario.time_limit_ns)


def needs(scenario: Scenario) -> frozenset[Capability]:
    """What its faults need of the place."""
    wanted = {kinds.needs(fault.fault, dict(fault.options)) for fault in faults(scenario)}
    return frozenset(need for need in wanted if need is not None)
