"""Decides whether the grants of one key satisfy the lock's sharing policy when no tokens give their order.

Two grants whose replies crossed may have been made in either order. But a grant that is still in force when its reply
arrives cannot precede a conflicting grant that was answered earlier, so nearly all grants come in reply order. The
exception is a waiter whose lease expired before its reply arrived: it may have come *early*, before grants that were
answered first.

For each set of early grants, the search keeps the possible schedules of all grants so far. A schedule (`way` in the
code) is described by the moments at which the lock's slots become free (`checker.lock.sharing_policies`). Each grant
begins as early as possible, because it then ends earliest. Usually no grant is early and there is only one schedule. In
general this is scheduling with release times and deadlines, which is NP-hard, so the number of schedules tried is
limited.
"""

from __future__ import annotations

from collections.abc import Sequence

from checker.lock.sharing_policies import ALONE, Places, SharingPolicy, no_later
from checker.lock.token_order_exclusion import Hold, Moment, Overlap, Undecided

#: The number of ways to try before the result is `Undecided`.
STATES_MAX = 200_000

#: The ways for each set of early grants, which are identified by their index in reply order.
States = dict[frozenset[int], list[Places]]


def in_any_order(holds: Sequence[Hold], policy: SharingPolicy = ALONE) -> list[Overlap] | Undecided:
    """Return the overlaps among grants whose order is unknown."""
    holds = sorted(holds, key=lambda hold: hold.shown)
    early = [place for place, hold in enumerate(holds) if hold.over(hold.asked) < hold.shown]
    found = _Search(holds, policy, ()).run()
    return _Search(holds, policy, early).run() if found and early else found


class _Search:
    """A search for a valid order of grants.

    `holds` are in reply order. Those whose index is in `early` may have been granted before ones that were answered
    first.
    """

    def __init__(self, holds: Sequence[Hold], policy: SharingPolicy, early: Sequence[int]) -> None:
        self._holds = holds
        self._policy = policy
        self._early = sorted(early, key=lambda place: holds[place].asked)
        self._tried = 0

    def run(self) -> list[Overlap] | Undecided:
        clashes: list[Overlap] = []
        ways: States = {frozenset(): [self._policy.empty]}
        waiting: list[int] = []
        following = 0
        for place, hold in enumerate(self._holds):
            while following < len(self._early) and self._holds[self._early[following]].asked < hold.shown:
                waiting.append(self._early[following])
                following += 1
            waiting = [other for other in waiting if other > place]
            self._tried -= 1  # one way per grant does not count as searching
            before = self._with_early(ways, waiting, hold.shown)
            if self._tried > STATES_MAX:
                return Undecided(self._tried)
            ways = self._then(place, before)
            if not ways:
                best = min((way for several in before.values() for way in several), key=_moments)
                clash, forced = self._policy.force(best, hold)
                clashes.append(clash)
                ways = {frozenset[int]().union(*before) - {place}: [forced]}
        return clashes

    def _with_early(self, ways: States, waiting: Sequence[int], shown: Moment) -> States:
        """Return the partial schedules `ways`, plus their extensions by grants that may have been made early.

        `waiting` has the indexes of grants that were requested before the current grant's reply, but answered after it.
        One is added only if it can end before `shown`, the moment of that reply.
        """
        reached: States = {}
        left = [(came, way) for came, several in ways.items() for way in several]
        while left:
            came, way = left.pop()
            if not _add(reached, came, way):
                continue
            self._tried += 1
            if self._tried > STATES_MAX:
                break
            for place in waiting:
                if place not in came:
                    entered = self._policy.enter(way, self._holds[place])
                    left += [(came | {place}, after) for over, after in entered if over < shown]
        return reached

    def _then(self, place: int, before: States) -> States:
        """Extend the schedules `before` with the grant at index `place`, unless they already include it."""
        ways: States = {}
        for came, several in before.items():
            for way in several:
                if place in came:
                    _add(ways, came - {place}, way)
                    continue
                for _, after in self._policy.enter(way, self._holds[place]):
                    _add(ways, came, after)
        return ways


def _add(ways: States, came: frozenset[int], way: Places) -> bool:
    """Add the partial schedule `way` to `ways`, and return whether it was added.

    It is not added if a known schedule frees every slot at least as early. Known schedules that are no better than
    `way` in any slot are dropped.
    """
    known = ways.setdefault(came, [])
    if any(no_later(one, way) for one in known):
        return False
    known[:] = [*(one for one in known if not no_later(way, one)), way]
    return True


def _moments(way: Places) -> list[Moment]:
    return [place.free for place in way]
