"""The table of actions from which sequences are generated.

A row says who may take an action, what the lock must offer for it, and what it changes. `scripts` has its steps.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple

from fencepost.campaigns.locktest.sequences.model import CLIENTS, Client, Role, State, Traits

#: Returns the state after a client's action, or None if the action makes no sense now.
Effect = Callable[[State, int], State | None]
PREFIX = "sequence."


def _unchanged(state: State, _: int) -> State:
    return state


def _ask(state: State, number: int, *, reads: bool = False) -> State | None:
    state = state.with_client(number, state.clients[number]._replace(reads=reads, can_reuse=not reads))
    shares = reads and all(state.clients[one].reads for one in state.holders) and not state.having(Role.WAITER)
    if shares or not state.holders:
        return state.granted_to(number)
    return state.with_role(number, Role.REFUSED) if "refuses" in state.traits else None


def _reuse(state: State, number: int) -> State | None:
    return _ask(state, number) if state.clients[number].can_reuse else None


def _wait(state: State, number: int) -> State | None:
    if state.having(Role.WAITER) or not (state.holders or state.abandoned):  # two waiters are served in any order
        return None
    return state.with_client(number, state.clients[number]._replace(role=Role.WAITER, reads=False, can_reuse=False))


def _give_up(state: State, number: int) -> State | None:
    refused = state.clients[number]._replace(role=Role.REFUSED, can_reuse=False)
    return state.with_client(number, refused) if state.holders else None


def _release(state: State, number: int) -> State:
    return state.with_role(number, Role.RELEASED)


def _release_to_queue(state: State, number: int) -> State | None:
    if state.holders != [number] or state.abandoned or state.having(Role.WAITER) or "election" in state.traits:
        return None
    return _release(state, number)


def _second_lock(state: State, number: int, *, holds: bool) -> State | None:
    client = state.clients[number]
    if client.has_second_lock == holds:
        return None
    return state.with_client(number, client._replace(has_second_lock=holds))


def _drop(state: State, number: int) -> State | None:
    client = state.clients[number]
    if client.role not in _GRANTED:
        return state.with_client(number, client._replace(can_reuse=False))
    if client.role is Role.EXPIRED:
        return state.with_role(number, Role.DROPPED)
    if "fixed lease" in state.traits:
        return state.with_role(number, Role.DROPPED)._replace(abandoned=True)
    return _end(state, number)  # the lock may rightly last as long as the process, so that has to end too


def _move(state: State, number: int) -> State | None:
    promise = "safe_for handover" if state.clients[number].role is Role.HOLDER else "safe_for threads"
    any_task = "tasks" in state.traits and state.clients[number].role is not Role.HOLDER
    return state if any_task or promise in state.traits else None


def _end(state: State, number: int) -> State | None:
    client = state.clients[number]
    if "expires" not in state.traits and (client.role in (Role.HOLDER, Role.WAITER) or client.has_second_lock):
        return None  # nothing would free the lock
    return state.with_client(number, Client())._replace(abandoned=state.abandoned or client.role is Role.HOLDER)


def _pause(state: State, number: int) -> State:
    return state.after_lease().with_role(number, Role.EXPIRED)


def _lease_passes(state: State, _: int) -> State | None:
    return state.after_lease() if any(client.did for client in state.clients) else None


@dataclass(frozen=True, eq=False)
class Action:
    """`code` stands for it in a case's name. An action without `roles` is no client's.

    The `topic`s of a failure's fewest actions make its ID. The lock must have the traits in `needs`. Without `promise`
    in its `safe_for`, a failure is a known limit. Shrinking tries the `simpler` actions in its place.
    """

    code: str
    phrase: str
    topic: str
    roles: tuple[Role, ...]
    effect: Effect = _unchanged
    needs: tuple[str, ...] = ()
    promise: str = ""
    simpler: tuple[str, ...] = ()

    def is_promised(self, traits: Traits) -> bool:
        return not self.promise or f"safe_for {self.promise}" in traits


_HOLDER = (Role.HOLDER,)
_GRANTED = (Role.HOLDER, Role.EXPIRED)
_DONE = (Role.REFUSED, Role.RELEASED)
_ASKS = (Role.NEWCOMER, *_DONE)
_IDLE = (*_GRANTED, *_DONE)
_USED = (*_IDLE, Role.WAITER)
_TWO = ("several locks",)
#: By action: whether each waiter reads, in order of arrival. A lock may serve them in any order, so they are further
#: clients, which have all released again when the action ends.
QUEUES = {"qww": (False, False), "qrw": (True, False), "qwr": (False, True)}


def _queue(code: str, waiters: str) -> Action:
    reads = any(QUEUES[code])
    needs = ("refuses", "shared") if reads else ("refuses",)
    simpler = ("rel", "qww") if reads else ("rel",)
    return Action(code, f"releases while {waiters} wait", "wait", _HOLDER, _release_to_queue, needs, simpler=simpler)


_TABLE = (
    Action("acq", "acquires", "", _ASKS, _ask),
    Action("rel", "releases", "", _GRANTED, _release),
    Action("shr", "acquires a read lock", "readers", _ASKS, partial(_ask, reads=True), ("shared",), simpler=("acq",)),
    Action("obj", "acquires with the same lock object", "reuse", _DONE, _reuse, ("reuse",), simpler=("acq",)),
    Action("wai", "waits", "wait", _ASKS, _wait, simpler=("acq",)),
    Action("giv", "waits and gives up", "wait", _ASKS, _give_up, ("refuses",), simpler=("acq",)),
    Action("can", "waits and is cancelled", "cancel-wait", _ASKS, _give_up, ("cancel",), simpler=("giv",)),
    _queue("qww", "two clients"),
    _queue("qrw", "a reader and then a writer"),
    _queue("qwr", "a writer and then a reader"),
    Action("ren", "renews", "renewals", _GRANTED, needs=("renew",)),
    Action("rep", "renews many times", "renewals", _HOLDER, needs=("renew",), simpler=("ren",)),
    Action("chk", "checks its lock", "asked", _GRANTED, needs=("held",)),
    Action("exc", "raises inside the lock", "exception", _GRANTED, _release, ("raise",), simpler=("rel",)),
    Action("two", "takes a second lock", "two locks", _IDLE, partial(_second_lock, holds=True), _TWO),
    Action("one", "releases its second lock", "two locks", _IDLE, partial(_second_lock, holds=False), _TWO),
    Action("drp", "drops its lock object", "clean-up", _IDLE, _drop, ("drop",), simpler=("rel",)),
    Action("mov", "moves to another thread or task", "handover", (*_HOLDER, *_DONE), _move, ("thread",)),
    Action("thr", "tries from a second thread or task", "threads", _IDLE, needs=("thread",), promise="threads"),
    Action("nst", "acquires again and releases once", "nested", _HOLDER, promise="nesting"),
    Action("ins", "tries through a second client", "second-object", _HOLDER, needs=("instance",), promise="nesting"),
    Action("frk", "forks a child that tries", "fork-acquire", _IDLE, needs=("fork",), promise="fork"),
    Action("fex", "forks a child that exits", "fork-exit", _HOLDER, needs=("fork",), promise="fork"),
    Action("end", "exits normally", "clean-up", (Role.NEWCOMER, *_IDLE), _end, simpler=("kil",)),
    Action("trm", "is terminated", "clean-up", _USED, _end, simpler=("end", "kil")),
    Action("kil", "is killed", "client killed", _USED, _end, simpler=("new",)),
    Action("new", "starts", "new client", (Role.NEWCOMER,), _end),
    Action("stp", "is paused until its lease ends", "expiry", _HOLDER, _pause, ("renewed lease",)),
    Action("cut", "loses its connection", "client disconnected", _USED, needs=("network",)),
    Action("ttl", "a lease passes", "expiry", (), _lease_passes),
    Action("srv", "the server restarts", "server-restart", (), needs=("one server",)),
)
ACTIONS = {action.code: action for action in _TABLE}


class Move(NamedTuple):
    """An action, and the client that takes it; 0 if it is no client's."""

    action: Action
    client: int = 0

    def __str__(self) -> str:
        return f"{self.client}{self.action.code}" if self.action.roles else self.action.code

    def apply(self, state: State) -> State | None:
        """Return the state after this move, or None if it is not possible."""
        action = self.action
        if action.roles and state.clients[self.client].role not in action.roles:
            return None
        if not state.traits.issuperset(action.needs) or (after := action.effect(state, self.client)) is None:
            return None
        if action.roles:
            client = after.clients[self.client]
            role = state.clients[self.client].role
            was = role if client.role not in (role, Role.NEWCOMER) else None
            after = after.with_client(self.client, client._replace(did=action.code, was=was))
        return after.settled()


Moves = tuple[Move, ...]
MOVES = tuple(Move(action, client) for action in _TABLE for client in range(CLIENTS if action.roles else 1))
_BY_WORD = {str(move): move for move in MOVES}


def played(traits: Traits, moves: Iterable[Move]) -> Iterator[tuple[State, Move, State]]:
    """Yield each move with the states before and after it. A move that is not possible is left out."""
    state = State(traits)
    for move in moves:
        if (after := move.apply(state)) is not None:
            yield state, move, after
            state = after


def is_possible(traits: Traits, moves: Moves) -> bool:
    return sum(1 for _ in played(traits, moves)) == len(moves)


def name_of(moves: Moves) -> str:
    return PREFIX + "-".join(map(str, moves))


def parse(name: str) -> Moves:
    """Return the moves of the sequence with this name; none if it is not such a name."""
    words = name.removeprefix(PREFIX).split("-")
    known = name.startswith(PREFIX) and all(word in _BY_WORD for word in words)
    return tuple(_BY_WORD[word] for word in words) if known else ()


def topics(moves: Moves) -> frozenset[str]:
    return frozenset(move.action.topic for move in moves) - {""}
