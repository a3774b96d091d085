"""Decides linearizability of a register, with or without cas, whose values were each written once."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from checker.grouping import grouped
from checker.search.calls import Call
from checker.search.models import Model, Register, hashable
from checker.search.rules.contradiction import Contradiction
from checker.search.rules.value_periods import ValuePeriod, judge


def decide(calls: Sequence[Call], model: Model) -> bool | Contradiction | None:
    """Return True if a register's calls are linearizable, a Contradiction if not, or None if a search is needed.

    This rule assumes that a read of a written value saw that write. If the register may also have started with that
    value, a contradiction proves nothing, and the result is None.
    """
    assert isinstance(model, Register)
    makers: dict[Any, Call] = {}
    for call in calls:
        if call.f != "read":
            if call.f == "cas" and hashable(call.value[0]) == hashable(call.value[1]):
                return None
            if makers.setdefault(_made(call), call) is not call:
                return None
    answered = (call for call in calls if call.f == "read" and call.outcome == "ok" and not model.says_nothing(call))
    reads = grouped(answered, lambda call: hashable(call.result))
    found = _decide(makers, reads, model)
    if found is not True and any(model.may_begin_with(value) for value in makers):
        return None
    return found


def _made(call: Call) -> Any:
    return hashable(call.value if call.f == "write" else call.value[1])


def _decide(makers: dict[Any, Call], reads: dict[Any, list[Call]], model: Register) -> bool | Contradiction:
    # The values that were certainly present, because they were read or their write succeeded, each with its proof.
    seen = {value: of_value[0] for value, of_value in reads.items()}
    seen |= {value: call for value, call in makers.items() if call.outcome == "ok" and value not in seen}
    proofs = dict(seen)
    present: dict[Any, Call | None] = {}
    next_of: dict[Any, Call] = {}
    began: list[Any] = []
    while seen:
        value, _ = seen.popitem()
        if value in present:
            continue
        maker = present[value] = makers.get(value)
        if maker is None:
            if not model.may_begin_with(value):
                return Contradiction.of(f"{value!r} was read, but never written", *_proof(value, proofs))
            began.append(value)
            if len(began) > 1:
                by = [call for one in began for call in _proof(one, proofs)]
                return Contradiction.of(f"{began[0]!r} and {began[1]!r} were read, but neither was written", *by)
        elif maker.f == "cas":
            old = hashable(maker.value[0])
            if next_of.setdefault(old, maker) is not maker:
                by = [*_proof(_made(next_of[old]), proofs), *_proof(value, proofs)]
                return Contradiction.of(f"{old!r} was replaced twice, but present only once", next_of[old], maker, *by)
            proofs.setdefault(old, maker)
            seen.setdefault(old, maker)
    reigns = []
    placed = 0
    for value, maker in present.items():
        if maker is None or maker.f == "write":
            reign = ValuePeriod(repr(value), initial=maker is None)
            at: Any = value
            while True:
                made = present[at]
                reign.blocks += [[made]] if made is not None else []
                reign.blocks += [reads[at]] if at in reads else []
                placed += 1
                if at not in next_of:
                    break
                at = _made(next_of[at])
            reigns.append(reign)
    if placed < len(present):
        # The remaining values form a cycle of cas operations.
        circle = next(iter(present.keys() - _placed(reigns, present)))
        return _cycle(circle, next_of, proofs)
    return judge(reigns)


def _proof(value: Any, proofs: dict[Any, Call]) -> list[Call]:
    """Return the chain of calls that proves that a value was present. It ends with a successful call."""
    found = [proofs[value]]
    while found[-1].outcome != "ok":
        found.append(proofs[_made(found[-1])])
    return found


def _placed(reigns: Sequence[ValuePeriod], present: dict[Any, Call | None]) -> set[Any]:
    made = {id(call) for reign in reigns for block in reign.blocks for call in block}
    return {value for value, maker in present.items() if maker is None or id(maker) in made}


def _cycle(value: Any, next_of: dict[Any, Call], proofs: dict[Any, Call]) -> Contradiction:
    calls: dict[Any, Call] = {}
    while value not in calls:
        calls[value] = next_of[value]
        value = _made(next_of[value])
    by = [call for one in calls for call in _proof(one, proofs)]
    return Contradiction.of(
        "these cas operations form a cycle: each needs the value that another one wrote", *calls.values(), *by
    )
