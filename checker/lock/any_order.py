"""Decides whether the grants of one key can have been in force as its lock promises, where only their times are known.

Without tokens, two grants whose answers crossed may have been given in either order. But a grant that is still in force
when its client hears of it can't have come before one that was heard of earlier, if the two exclude each other. So
nearly all come in the order of their answers. Only a waiter whose lease was over before it heard of it may have come
*early*: before some that were answered earlier. The pass keeps, for each set of those that came early, the ways to have
let all of them in, by the moments at which there is room again (`checker.lock.sharing_policies`); each grant begins as
early as it can, since it is over earlier then. There is mostly one such set, the empty one, and one way. In general the
question is one of scheduling jobs with release times and deadlines, which is NP-hard, so there is a limit to the ways
that are tried.
"""

from __future__ import annotations

from collections.abc import Sequence

from checker.lock.holds import Clash, Hold, Moment, Undecided
from checker.lock.sharing_policies import ALONE, Places, SharingPolicy, no_later

#: How many ways are looked at before the answer is that nobody knows.
WAYS_MAX = 200_000

#: By the set of those that came early, each by its place.
Ways = dict[frozenset[int], list[Places]]


def in_any_order(holds: Sequence[Hold], room: SharingPolicy = ALONE) -> list[Clash] | Undecided:
    """The contradictions among grants of which only the times are known."""
    holds = sorted(holds, key=lambda hold: hold.shown)
    early = [place for place, hold in enumerate(holds) if hold.over(hold.asked) < hold.shown]
    found = _Search(holds, room, ()).run()
    return _Search(holds, room, early).run() if found and early else found


class _Search:
    """`holds` in the order in which they were shown; `early` are those that may have come before their turn."""

    def __init__(self, holds: Sequence[Hold], room: SharingPolicy, early: Sequence[int]) -> None:
        self._holds = holds
        self._room = room
        self._early = sorted(early, key=lambda place: holds[place].asked)
        self._tried = 0

    def run(self) -> list[Clash] | Undecided:
        clashes: list[Clash] = []
        ways: Ways = {frozenset(): [self._room.empty]}
        waiting: list[int] = []
        following = 0
        for place, hold in enumerate(self._holds):
            while following < len(self._early) and self._holds[self._early[following]].asked < hold.shown:
                waiting.append(self._early[following])
                following += 1
            waiting = [other for other in waiting if other > place]
            self._tried -= 1  # one way for each grant is no search
            before = self._with_early(ways, waiting, hold.shown)
            if self._tried > WAYS_MAX:
                return Undecided(self._tried)
            ways = self._then(place, before)
            if not ways:
                best = min((way for several in before.values() for way in several), key=_moments)
                clash, forced = self._room.force(best, hold)
                clashes.append(clash)
                ways = {frozenset[int]().union(*before) - {place}: [forced]}
        return clashes

    def _with_early(self, ways: Ways, waiting: Sequence[int], shown: Moment) -> Ways:
        """All ways to let some who were shown later come before the one that is shown next."""
        reached: Ways = {}
        left = [(came, way) for came, several in ways.items() for way in several]
        while left:
            came, way = left.pop()
            if not _add(reached, came, way):
                continue
            self._tried += 1
            if self._tried > WAYS_MAX:
                break
            for place in waiting:
                if place not in came:
                    entered = self._room.enter(way, self._holds[place])
                    left += [(came | {place}, after) for over, after in entered if over < shown]
        return reached

    def _then(self, place: int, before: Ways) -> Ways:
        """The ways on which the grant at this place comes next, or has come."""
        ways: Ways = {}
        for came, several in before.items():
            for way in several:
                if place in came:
                    _add(ways, came - {place}, way)
                    continue
                for _, after in self._room.enter(way, self._holds[place]):
                    _add(ways, came, after)
        return ways


def _add(ways: Ways, came: frozenset[int], way: Places) -> bool:
    """Unless a way is known that is as good; those that are no better than this one are dropped."""
    known = ways.setdefault(came, [])
    if any(no_later(one, way) for one in known):
        return False
    known[:] = [*(one for one in known if not no_later(way, one)), way]
    return True


def _moments(way: Places) -> list[Moment]:
    return [place.free for place in way]
