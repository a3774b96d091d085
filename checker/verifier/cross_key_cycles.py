"""Verifies a cycle across several keys that share one token order.

The rules of `checker.verifier.cycles` apply to each key. Two rules are added, and three are extended:

- `grants`: a larger token was granted later, whatever its key.
- `gaps`: if tokens are consecutive, each one that no successful acquire returned needs an acquire of unknown outcome. A
  token is therefore granted only after enough of those were invoked to account for all tokens up to it.
- `order`: applies to operations of any keys.
- `once`: also applies to one token granted on two keys.
- `counted`: is checked for one key, assuming that the grants and releases of all other keys are as late as possible.

Edges of the rules `leave` and `nobody` stay within one key, but the edges that justify them may involve other keys.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from checker.history import Operation
from checker.verifier.cycles import (
    InvalidEdgeError,
    Key,
    Point,
    PositionBounds,
    Step,
    describe_point,
    require_closed,
    shows_token,
)

Keys = Mapping[str, Sequence[Operation]]


def verify(
    keys: Keys,
    cycle: Sequence[Step],
    count: Callable[[], Mapping[str, Sequence[PositionBounds]]],
    *,
    dense: bool = False,
) -> None:
    """Raise InvalidEdgeError unless the cycle is closed and every edge holds."""
    require_closed(cycle)
    joint = EdgeVerifier(keys, count, dense=dense)
    for step in cycle:
        joint.check(step)


class EdgeVerifier:
    def __init__(
        self, keys: Keys, count: Callable[[], Mapping[str, Sequence[PositionBounds]]], *, dense: bool = False
    ) -> None:
        self._operations = [operation for operations in keys.values() for operation in operations]
        self._by_index = {operation.index: operation for operation in self._operations}
        self._dense = dense
        self._count = count
        self._counted: Mapping[str, Sequence[PositionBounds]] | None = None
        self._key_of: dict[int, str | None] = {}
        for operation in self._operations:
            if shows_token(operation) and operation.token is not None:
                # A token that two keys show has one grant moment, but belongs to neither key.
                known = self._key_of.setdefault(operation.token, operation.key)
                self._key_of[operation.token] = known if known == operation.key else None
        self._keys = {name: self._key(name, operations) for name, operations in keys.items()}

    def _key(self, name: str, operations: Sequence[Operation]) -> Key:
        tokens = sorted({one.token for one in operations if shows_token(one) and one.token is not None})
        return Key(operations, tokens, lambda: self._reaches(name), known=self._by_index, check=self.check)

    def _reaches(self, name: str) -> Sequence[PositionBounds]:
        if self._counted is None:
            self._counted = self._count()
        return self._counted.get(name, ())

    def check(self, step: Step) -> None:
        own = {"grants": self._in_order, "gaps": self._missing}.get(step.rule)
        if own is not None:
            if step.since or not own(step.before, step.after):
                raise InvalidEdgeError(
                    f"{describe_point(step.before)} need not come before {describe_point(step.after)} "
                    f"by the rule {step.rule!r}"
                )
        elif not (step.rule == "once" and self._shared(step.before, step.after) and not step.since):
            self._keys[self._concerned(step)].check(step)

    def _in_order(self, before: Point, after: Point) -> bool:
        known = before[1] in self._key_of and after[1] in self._key_of
        return before[0] == after[0] == "enter" and known and before[1] < after[1]

    def _missing(self, before: Point, after: Point) -> bool:
        shown = self._by_index.get(before[1])
        if (
            not self._dense
            or before[0] != "end"
            or shown is None
            or after[0] != "enter"
            or after[1] not in self._key_of
        ):
            return False
        granted = {one.token for one in self._operations if one.f == "acquire" and one.outcome == "ok"}
        first = min(self._key_of)
        owned = sum(1 for token in granted if token is not None and first <= token <= after[1])
        asked = sum(
            1 for one in self._operations if one.f == "acquire" and one.outcome == "info" and one.index < shown.end
        )
        return after[1] - first + 1 - owned > asked

    def _shared(self, before: Point, after: Point) -> bool:
        one, other = self._by_index.get(before[1]), self._by_index.get(after[1])
        if one is None or other is None or before[0] != "end" or after[0] != "end":
            return False
        shown = shows_token(one) and shows_token(other) and one.token is not None
        return shown and one.token == other.token and one.key != other.key

    def _concerned(self, step: Step) -> str:
        """Return the lock key that an edge belongs to.

        For the rules `leave` and `effect`, prefer the key of the edge's operation; otherwise, the key of its token.
        """
        points = (step.before, step.after)
        moments = [self._key_of.get(of) for what, of in points if what in ("enter", "exit")]
        events = [self._by_index[of].key for what, of in points if what in ("invoke", "end") and of in self._by_index]
        for name in (*events, *moments) if step.rule in ("leave", "effect") else (*moments, *events):
            if name is not None:
                return name
        raise InvalidEdgeError(
            f"the edge from {describe_point(step.before)} to {describe_point(step.after)} belongs to no key"
        )
