"""Verifies a proof by cases, for a violation that no single cycle shows.

An acquire of unknown outcome can explain only one grant. Each way of assigning such acquires to grants may fail for a
different reason. The proof then splits into two cases: a grant's start or end lies either at or before some history
position, or after it. Each case is split again, or is refuted by counting the acquires that it needs.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping

from checker.history import OPEN
from checker.verifier.certificate_format import Split
from checker.verifier.cycles import NEVER, InvalidEdgeError, PositionBounds, describe_point
from checker.verifier.reference_sweep import BEFORE_ALL, Bounds, Lock, count

#: The most cases that a proof may have.
CASES_MAX = 1000


class Cases:
    """Verifies a proof by cases.

    Set `one_order` if tokens increase across all keys, and `dense` if they are also consecutive.
    """

    def __init__(self, locks: Mapping[str, Lock], *, one_order: bool = False, dense: bool = False) -> None:
        self._locks = locks
        self._one_order = one_order
        self._dense = dense
        self._left = CASES_MAX

    def refute(self, split: Split | None) -> None:
        """Raise InvalidEdgeError unless every case of the proof leads to a contradiction."""
        self._refute(split, {}, {})

    def _refute(self, split: Split | None, latest: Bounds, earliest: Bounds) -> None:
        if split is None:
            self._left -= 1
            if self._left < 0:
                raise InvalidEdgeError(f"the proof has more than {CASES_MAX} cases")
            found = count(self._locks, one_order=self._one_order, latest=latest, earliest=earliest)
            if all(reaches[-1].latest for reaches in found.values()) and not (self._dense and self._short(found)):
                raise InvalidEdgeError("one of the proof's cases is not contradictory")
            return
        moment = split.key, split.moment
        if split.key not in self._locks or split.moment not in self._locks[split.key].latest:
            raise InvalidEdgeError(f"the proof splits on {describe_point(split.moment)}, which key {split.key!r} lacks")
        gap = split.gap if split.ns is None else split.gap + split.ns
        self._refute(split.until, {**latest, moment: min(latest.get(moment, OPEN), gap)}, earliest)
        self._refute(split.later, latest, {**earliest, moment: max(earliest.get(moment, BEFORE_ALL), gap + 1)})

    def _short(self, found: Mapping[str, list[PositionBounds]]) -> bool:
        """Return whether too few acquires of unknown outcome exist to account for all tokens.

        Tokens are consecutive here, so each one that no successful acquire returned needs its own such acquire.
        """
        asked = sorted(invoke for lock in self._locks.values() for invoke in lock.unknown)
        granted = sorted(
            (reach.moment[1], max(reach.latest.values()), reach.moment[1] in self._locks[name].owned)
            for name, reaches in found.items()
            for reach in reaches
            if reach.moment[0] == "enter" and reach.moment != NEVER
        )
        owned = 0
        for token, latest, by_ok in granted:
            owned += by_ok
            if token - granted[0][0] + 1 - owned > bisect_right(asked, latest):
                return True
        return False
