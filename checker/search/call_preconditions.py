"""Finds the state that each call needs and the state that it produces, for models whose state is a single value.

The search prunes with this: a state must not be left if a call still needs it and no call can restore it in time.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Sequence
from dataclasses import dataclass
from enum import Enum

from checker.search.calls import Call
from checker.search.models import BLANK, CasRegister, Model, Mutex, OwnerMutex, Register, Unread, hashable


class Any(Enum):
    """Used in place of a state: the call accepts any state, or produces none."""

    ANY = "any"


ANY = Any.ANY


@dataclass(frozen=True, slots=True)
class Preconditions:
    """The state that each call requires (`needs`) and produces (`makes`), by call index.

    `needed` is the set of all required states.
    """

    needs: Sequence[Hashable]
    makes: Sequence[Hashable]
    needed: frozenset[Hashable]

    def left(self, state: Hashable, after: Hashable) -> Iterable[Hashable]:
        """Return the states that a change from `state` to `after` leaves behind, and that some call requires."""
        gone = BLANK if state is Unread.UNREAD else (state,)
        return [one for one in gone if one in self.needed and one != after]


def preconditions(calls: Sequence[Call], model: Model) -> Preconditions | None:
    """Return the state that each call requires and produces; None if the model's state is not a single value."""
    of_call = _OF.get(type(model))
    if of_call is None:
        return None
    found = [of_call(call, model) for call in calls]
    needs = [needed for needed, _ in found]
    # A call that leaves the state unchanged produces nothing.
    makes = [ANY if made == needed else made for needed, made in found]
    return Preconditions(needs, makes, frozenset(needs) - {ANY})


def _of_register(call: Call, model: Model) -> tuple[Hashable, Hashable]:
    assert isinstance(model, Register)
    if call.f == "write":
        return ANY, hashable(call.value)
    if call.f == "cas":
        return hashable(call.value[0]), hashable(call.value[1])
    return ANY if model.says_nothing(call) else hashable(call.result), ANY


def _of_mutex(call: Call, _: Model) -> tuple[Hashable, Hashable]:
    acquires = call.f == "acquire"
    return (True, ANY) if call.outcome == "fail" else (not acquires, acquires)


def _of_owner_mutex(call: Call, _: Model) -> tuple[Hashable, Hashable]:
    if call.outcome == "fail":
        return ANY, ANY
    return (None, call.owner) if call.f == "acquire" else (call.owner, None)


# Only these exact classes qualify, because a subclass may override `step`.
_OF: dict[type[Model], Callable[[Call, Model], tuple[Hashable, Hashable]]] = {
    Register: _of_register,
    CasRegister: _of_register,
    Mutex: _of_mutex,
    OwnerMutex: _of_owner_mutex,
}
