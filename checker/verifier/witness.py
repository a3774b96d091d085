"""Replays a witness: checks that every operation's result is consistent with the given hold intervals."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Mapping, Sequence
from itertools import pairwise

from checker.history import OPEN, Operation
from checker.verifier.certificate_format import Rejected, Witness
from checker.verifier.cycles import observes, shows_token

Keys = Mapping[str, Sequence[Operation]]


def replay(keys: Keys, witnesses: Mapping[str, Witness]) -> None:
    """Raise Rejected unless each key's operations fit its witness."""
    if set(witnesses) != set(keys):
        raise Rejected("the witnesses' keys differ from the history's keys")
    for name, operations in keys.items():
        try:
            _replay(operations, witnesses[name])
        except Rejected as problem:
            raise Rejected(f"key {name!r}: {problem}") from None


def _replay(operations: Sequence[Operation], witness: Witness) -> None:
    if not len(witness.token) == len(witness.enter) == len(witness.exit) == len(witness.acquire):
        raise Rejected("the witness's columns differ in length")
    intervals = list(zip(witness.token, witness.enter, witness.exit, witness.acquire, strict=True))
    moments = [gap for _, enter, left, _ in intervals for gap in (enter, OPEN if left is None else left)]
    if any(one > other for one, other in pairwise(moments)) or min(moments, default=0) < 0:
        raise Rejected("the witness's hold intervals overlap or are out of order")
    tokens = [token for token in witness.token if token is not None]
    if any(one >= other for one, other in pairwise(tokens)):
        raise Rejected("the witness's tokens do not increase")
    _granted(operations, witness)
    released = [one.token for one in operations if one.f == "release" and one.outcome == "ok"]
    if len(released) != len(set(released)):
        raise Rejected("the history releases a token twice")
    place_of = {token: place for place, token in enumerate(witness.token) if token is not None}
    for operation in operations:
        # The states during the operation: 0 is free, 1 held under the first token, 2 free again, and so on.
        first, last = bisect_left(moments, operation.index), bisect_left(moments, operation.end)
        place = None if operation.token is None else place_of.get(operation.token)
        if not _seen(operation, first, last, place, witness):
            raise Rejected(f"the witness does not explain the {operation.f} at {operation.invoke.index}")


def _granted(operations: Sequence[Operation], witness: Witness) -> None:
    """Raise Rejected unless each hold interval of the witness comes from a different acquire.

    The acquire must be pending when the interval starts, and must not have failed or returned a different token.
    """
    acquires = {one.index: one for one in operations if one.f == "acquire" and one.outcome != "fail"}
    if len(set(witness.acquire)) != len(witness.acquire):
        raise Rejected("the witness grants one acquire twice")
    for token, enter, index in zip(witness.token, witness.enter, witness.acquire, strict=True):
        acquire = acquires.get(index)
        if acquire is None:
            raise Rejected(f"the witness cites event {index}, which is not an acquire that can have been granted")
        if acquire.outcome == "ok" and acquire.token != token:
            raise Rejected(f"the acquire at {index} got a different token than the witness states")
        if not acquire.index <= enter < acquire.end:
            raise Rejected(f"the acquire at {index} was not pending at position {enter}, where the witness grants it")


def _seen(operation: Operation, first: int, last: int, place: int | None, witness: Witness) -> bool:
    """Return whether the operation's result is possible in one of the lock states numbered `first` to `last`.

    The witness's states alternate: free (even numbers), held (odd numbers). `place` is the index of the hold interval
    that has the operation's token, or None if there is no such interval.
    """
    held = None if place is None else 2 * place + 1
    if shows_token(operation):
        if operation.f == "inspect" and operation.token is None:
            return first < last or first % 2 == 0
        if place is None or held is None:
            return False
        if operation.f == "acquire":
            return witness.acquire[place] == operation.index
        if operation.f == "release":
            # A release takes effect exactly at the interval's exit.
            left = witness.exit[place]
            return left is not None and operation.index <= left < operation.end
        return first <= held <= last
    if not observes(operation):
        return True
    if operation.f == "acquire":
        return first < last or first % 2 == 1
    return first < last or first != held


def in_order(witnesses: Mapping[str, Witness]) -> None:
    """Raise Rejected unless the grants of all keys are in token order."""
    grants = sorted(
        (token, enter)
        for witness in witnesses.values()
        for token, enter in zip(witness.token, witness.enter, strict=True)
        if token is not None
    )
    for (token, enter), (other, later) in pairwise(grants):
        if token == other:
            raise Rejected(f"two keys were granted token {token}")
        if enter > later:
            raise Rejected(f"token {other} was granted before token {token}")


def without_gaps(witness: Witness) -> None:
    """Raise Rejected unless the tokens are consecutive."""
    for one, other in pairwise(witness.token):
        if one is None or other is None or other != one + 1:
            raise Rejected(f"tokens must be consecutive, but {other} follows {one}")
