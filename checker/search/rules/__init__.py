"""Polynomial-time deciders for histories in which every value is written only once.

It is then known which write each read saw, or which enqueue each dequeue answers, and only comparisons of intervals
remain. A decider returns None if it does not apply (a value written twice, an unsupported operation), and the search
takes over. A call of unknown outcome counts only if a result proves that it took effect, and then ends at the first
such proof. Otherwise it is safe to omit.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from checker.search.calls import Call
from checker.search.models import CasRegister, FifoQueue, KeyValue, Model, Register, Set
from checker.search.rules import queues, registers, sets, strings
from checker.search.rules.contradiction import Contradiction

__all__ = ["Contradiction", "decide"]


def decide(calls: Sequence[Call], model: Model) -> bool | Contradiction | None:
    """Return True if one key's calls are linearizable, a Contradiction if they are not, or None if a search is
    needed."""
    decider = _DECIDERS.get(type(model))
    return None if decider is None else decider(calls, model)


_DECIDERS: dict[type[Model], Callable[[Sequence[Call], Model], bool | Contradiction | None]] = {
    Register: registers.decide,
    CasRegister: registers.decide,
    KeyValue: strings.decide,
    FifoQueue: queues.decide,
    Set: sets.decide,
}
