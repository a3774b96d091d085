"""Verifies verdicts on the claims that compare two operations at a time: `fencing` and `resource`.

A violation is proved by two operations:

- `fencing`: both were granted the same token, or the first received a larger token before the second was invoked. They
  belong to one key, or to any keys if tokens increase across keys.
- `resource`: the first shows a token accepted before the second began, and the second shows a smaller one accepted.

`valid` needs no witness: one pass compares each operation with the one that could conflict with it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence

from checker.history import History, Operation
from checker.verifier.certificate_format import Promises, Proof, Rejected

Pair = tuple[Operation, Operation]


def verify_fencing(history: History, promises: Promises, proof: Proof) -> None:
    grants = [one for one in history.operations if one.f == "acquire" and one.outcome == "ok"]
    groups = _by_key(grants) if not promises.tokens_span_keys else {"": grants}
    _verify(
        history, proof, (pair for group in groups.values() for pair in _backwards(group, once=True)), _ordered(promises)
    )


def _ordered(promises: Promises) -> Callable[[Operation, Operation], bool]:
    def conflicts(one: Operation, other: Operation) -> bool:
        grants = one.f == other.f == "acquire" and one.outcome == other.outcome == "ok"
        if not grants or one is other or not (one.key == other.key or promises.tokens_span_keys):
            return False
        return one.token == other.token or (one.end < other.index and _token(one) > _token(other))

    return conflicts


def verify_resource(history: History, _: Promises, proof: Proof) -> None:
    accepted = _by_key([one for one in history.operations if _accepted(one)])

    def conflicts(one: Operation, other: Operation) -> bool:
        both = _accepted(one) and _accepted(other) and one.key == other.key
        return both and one.end < other.index and _token(one) > _token(other)

    _verify(history, proof, (pair for of_key in accepted.values() for pair in _backwards(of_key)), conflicts)


def _accepted(one: Operation) -> bool:
    """Return whether the operation shows that the guarded resource accepted its token."""
    guarded = one.f in ("write", "read") and (one.invoke.value or {}).get("guarded") is not False
    return guarded and one.outcome == "ok" and one.token is not None


def _backwards(operations: Sequence[Operation], *, once: bool = False) -> Iterator[Pair]:
    """Yield pairs of operations in which the second began after the first had ended, but has a smaller token.

    With `once`, also yield pairs that have the same token.
    """
    ended = sorted(operations, key=lambda one: one.end)
    owner: dict[int, Operation] = {}
    place, largest = 0, None
    for one in operations:
        while ended[place].end < one.index:
            if largest is None or _token(ended[place]) > _token(largest):
                largest = ended[place]
            place += 1
        if largest is not None and _token(largest) > _token(one):
            yield largest, one
        if once and owner.setdefault(_token(one), one) is not one:
            yield owner[_token(one)], one


def _verify(
    history: History, proof: Proof, suspects: Iterator[Pair], conflicts: Callable[[Operation, Operation], bool]
) -> None:
    """Raise Rejected unless the history supports the proof's verdict.

    For `valid`, no pair of operations in `suspects` may conflict. For `invalid`, the two operations that the proof
    cites must conflict.
    """
    if proof.verdict == "valid":
        for one, other in suspects:
            if conflicts(one, other):
                raise Rejected(f"the {one.f} at {one.index} and the {other.f} at {other.index} contradict each other")
        return
    by_index = {operation.index: operation for operation in history.operations}
    named = [by_index.get(index) for index in proof.operations]
    if len(named) != 2 or named[0] is None or named[1] is None or not conflicts(named[0], named[1]):
        raise Rejected("the cited operations do not contradict each other")


def _by_key(operations: Sequence[Operation]) -> Mapping[str, list[Operation]]:
    found: dict[str, list[Operation]] = {}
    for one in operations:
        found.setdefault(one.key, []).append(one)
    return found


def _token(one: Operation) -> int:
    assert one.token is not None
    return one.token
