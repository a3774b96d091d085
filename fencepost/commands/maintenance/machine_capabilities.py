"""Works out which places and faults this machine supports, from the doctor's failed checks."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from types import MappingProxyType

from cluster import places, systems
from cluster.places.base import Capability, Clock, usable
from fencepost.scenario import Scenario, fault_plan
from nemesis.kinds import CLOCK, KINDS, RANDOM, STARVE, Value, needs

#: The `fencepost doctor` checks that each place, and each capability, requires.
NEEDED_BY_PLACE: Mapping[str, Collection[str]] = MappingProxyType({"docker": ("docker", "image"), "ssh": ("paramiko",)})
NEEDED_BY_CAPABILITY: Mapping[Capability, Collection[str]] = MappingProxyType(
    {Capability.TURN_WALL_CLOCKS: ("proc mem",), Capability.MOUNT_DISKS: ("fuse",), Capability.CUT_POWER: ("fuse",)}
)

#: Fault kinds whose requirements depend on their options.
_VARIANTS: Mapping[str, Mapping[str, Mapping[str, Value]]] = MappingProxyType(
    {
        CLOCK: {"clock: lease": {"clock": Clock.LEASE}, "clock: wall": {"clock": Clock.WALL}},
        STARVE: {"starve of CPU time": {"cpu": 0.5}, "starve of memory": {"memory": 2**26}},
    }
)


def failed_requirements(scenario: Scenario, failed: Collection[str]) -> set[str]:
    """Return the `failed` checks of `fencepost doctor` that prevent the scenario from running."""
    found = set(unusable_places(failed).get(scenario.place, ()))
    return found.union(*(_lacks(scenario.place, ability, failed) for ability in fault_plan.needs(scenario)))


def unusable_places(failed: Collection[str]) -> dict[str, tuple[str, ...]]:
    """Map each place that cannot run nodes to the failed checks that it requires."""
    found = {place: tuple(name for name in needed if name in failed) for place, needed in NEEDED_BY_PLACE.items()}
    return {place: lacking for place, lacking in found.items() if lacking}


def unsupported_faults(failed: Collection[str]) -> dict[str, dict[str, str]]:
    """Map each usable place to the faults that it cannot inject into lockd, with the reasons."""
    found: dict[str, dict[str, str]] = {}
    for place in places.names():
        if place in unusable_places(failed) or places.takes_servers(place):
            continue
        able = usable(places.load(place).capabilities, systems.create("lockd"))
        able |= fault_plan.harness_capabilities(place, library=True)
        found[place] = {}
        for kind in KINDS.keys() - {RANDOM}:
            if KINDS[kind].needs in (Capability.RUN_COMMANDS, Capability.REPLACE_IMAGES):
                continue  # only the user's own containers have commands and a previous image
            for label, options in _VARIANTS.get(kind, {kind: {}}).items():
                need = needs(kind, options)
                lacking = _lacks(place, need, failed)
                if lacking:
                    found[place][label] = ", ".join(lacking)
                elif need is not None and need not in able:
                    found[place][label] = "unsupported at this place"
        found[place] = dict(sorted(found[place].items()))
    return found


def _lacks(place: str, ability: Capability | None, failed: Collection[str]) -> list[str]:
    """Return the failed `fencepost doctor` checks that make a capability unusable at this place.

    Simulations and SSH hosts need nothing from this machine.
    """
    if ability is None or places.loop_factory(place) is not None or places.needs_hosts(place):
        return []
    if ability is Capability.TURN_WALL_CLOCKS and place == "local" and "libfaketime" not in failed:
        return []
    return [name for name in NEEDED_BY_CAPABILITY.get(ability, ()) if name in failed]
