"""`fencepost explore`: runs the model checker, with bounds suited to each mutant.

A mutant's bounds are as tight as its bug allows, because each level of depth costs two to four times the previous one.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from types import MappingProxyType

from cluster.explore import Bounds, Event, Explored, InitialStateError, Space, elect, explore
from cluster.mutants import MUTANTS
from cluster.node.core import Core

__all__ = ["DEFAULT_SETTING", "MUTANT_SETTINGS", "InitialStateError", "Setting", "run", "setting_for"]


@dataclass(frozen=True, slots=True)
class Setting:
    """The bounds and initial state of an exploration.

    With `led`, it starts from an elected leader whose first entry is applied everywhere; otherwise from freshly started
    nodes.
    """

    bounds: Bounds
    led: bool = False


#: The default setting.
DEFAULT_SETTING = Setting(Bounds(timeouts=2, crashes=1, requests=2, leases=1, beats=3), led=True)

#: The settings of the mutants whose bugs show quickly in a small cluster.
MUTANT_SETTINGS: Mapping[str, Setting] = MappingProxyType(
    {
        "answers-before-fsync": Setting(
            Bounds(clients=1, timeouts=2, crashes=1, beats=1, requests=1, slow_disks=True), led=True
        ),
        "applies-twice": Setting(
            Bounds(nodes=1, clients=1, timeouts=2, crashes=1, requests=1, snapshot_every=2),
        ),
        "believed-unconfirmed": Setting(Bounds(nodes=2, requests=1, beats=2, patience=1), led=True),
        "commit-with-minority": Setting(Bounds(clients=1, timeouts=2, requests=1, beats=2), led=True),
        "counter-from-held-locks": Setting(
            Bounds(nodes=1, clients=1, timeouts=3, crashes=2, requests=2, gone=1, snapshot_every=2),
        ),
        "counter-not-in-snapshot": Setting(
            Bounds(nodes=1, clients=1, timeouts=2, crashes=1, requests=2, leases=1, snapshot_every=2),
        ),
        "every-node-grants": Setting(Bounds(nodes=2, timeouts=2, requests=0)),
        "expire-ignores-token": Setting(Bounds(nodes=1, timeouts=1, requests=2, leases=1, gone=1)),
        "ghost-clean-up-any-holder": Setting(Bounds(nodes=1, timeouts=1, requests=2, leases=1, gone=1)),
        "grant-before-commit": Setting(Bounds(nodes=2, requests=1, beats=2), led=True),
        "held-from-memory": Setting(Bounds(nodes=1, timeouts=1, requests=3, slow_disks=True)),
        "keeps-conflicts": Setting(Bounds(clients=1, timeouts=2, beats=2, requests=1), led=True),
        "no-consistency-check": Setting(Bounds(clients=1, timeouts=3, beats=2, requests=1), led=True),
        "no-noop": Setting(
            Bounds(nodes=1, clients=1, timeouts=2, crashes=1, requests=2, reads=True, slow_disks=True),
        ),
        "not-held-from-projection": Setting(
            Bounds(nodes=1, clients=1, timeouts=1, requests=3, leases=1, reads=True, slow_disks=True),
        ),
        "reads-before-term-start": Setting(
            Bounds(nodes=1, clients=1, timeouts=2, crashes=1, requests=2, reads=True, slow_disks=True),
        ),
        "reads-without-quorum": Setting(
            Bounds(nodes=1, timeouts=2, crashes=1, requests=3, reads=True, slow_disks=True),
        ),
        "orphans-of-dead-leaders": Setting(
            Bounds(nodes=1, clients=1, timeouts=2, crashes=1, requests=1, slow_disks=True),
        ),
        "release-ignores-token": Setting(Bounds(nodes=1, timeouts=1, requests=3, leases=1)),
        "term-not-persisted": Setting(Bounds(clients=0, timeouts=2, crashes=1, requests=0)),
        "two-grants-in-flight": Setting(Bounds(nodes=2, requests=2, beats=2), led=True),
        "vote-not-persisted": Setting(Bounds(clients=0, timeouts=2, crashes=1, requests=0)),
        "votes-twice": Setting(Bounds(timeouts=2, requests=0)),
    }
)


def setting_for(mutant: str | None) -> Setting:
    return DEFAULT_SETTING if mutant is None else MUTANT_SETTINGS.get(mutant, DEFAULT_SETTING)


def run(
    setting: Setting,
    mutant: str | None,
    *,
    depth: int | None,
    for_s: float | None,
    observe: Callable[[Explored], None] = lambda _: None,
) -> tuple[Space, list[Event], Explored]:
    """Model-check lockd or its mutant, and return the state space, the set-up events and the result.

    Raises InvariantError if the set-up itself violates an invariant.
    """
    space = Space(setting.bounds, Core if mutant is None else MUTANTS[mutant].core_type)
    begin = elect(space) if setting.led else []
    return space, begin, explore(space, begin=begin, depth=depth, for_s=for_s, observe=observe)
