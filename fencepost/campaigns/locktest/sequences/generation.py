"""Chooses sequences of actions: a fixed covering set for a test, and random ones for a search.

In the covering set, each role takes each of its actions while the lock is held, which is when it can do harm. Each
action of a client is also followed by that client's next acquire or release, and each of a holder by the end of a
lease. It depends only on the lock's traits, so every test of a lock runs the same sequences.
"""

from __future__ import annotations

import random
from collections import deque
from collections.abc import Container, Hashable, Iterator
from functools import cache

from fencepost.campaigns.locktest.sequences.actions import (
    MOVES,
    PREFIX,
    QUEUES,
    Action,
    Move,
    Moves,
    is_possible,
    parse,
    played,
)
from fencepost.campaigns.locktest.sequences.model import Role, State, Traits

#: One failure hides the rest of its sequence. A candidate of an election needs a lease for each acquire.
ACTIONS_MAX, ELECTION_ACTIONS_MAX, RANDOM_ACTIONS_MAX = 8, 5, 12
#: How often a sequence may wait for a lease.
LEASES_MAX = 2
#: A restart needs a server of its own, so a search draws it this much less often than another action.
RESTART_WEIGHT = 0.1
#: The actions that make the roles for the others are drawn this much more often.
BASIC_WEIGHT = 4
#: The actions that have sequences of their own in the covering set. A restart excuses too much of what follows it,
#: and to its client a release to a queue is only a release.
_APART = ("srv", *QUEUES)
_THEIR_SEQUENCES = ("0acq-1wai-srv-0rel-1rel", "0acq-0rel-srv-0acq-0rel", *(f"0acq-0{code}" for code in QUEUES))


@cache
def _is_generated(action: Action, traits: Traits) -> bool:
    """Return whether an action is promised, and sure to end so that others can follow. `named_cases` has the rest."""
    if action.code in ("thr", "nst", "ins", "frk") and "refuses" not in traits:
        return False
    return action.is_promised(traits) and (action.code != "can" or "tasks" in traits)


def _options(state: State) -> Iterator[tuple[Move, State]]:
    """Yield the promised moves that are possible, with their results. Of clients in one state, only the first acts."""
    for move in MOVES:
        if state.clients.index(state.clients[move.client]) != move.client or not _is_generated(
            move.action, state.traits
        ):
            continue
        if (after := move.apply(state)) is not None and after.leases <= LEASES_MAX:
            yield move, after


def situation(state: State, move: Move) -> Hashable:
    """Return who takes the action, and in which state of the lock."""
    role = state.clients[move.client].role if move.action.roles else None
    return move.action.code, role, bool(state.holders), state.abandoned


def _features(state: State, move: Move, after: State) -> Iterator[Hashable]:
    """Yield what the covering set must contain at least once, of the things that this move has."""
    code = move.action.code
    client = state.clients[move.client]
    holders = state.holders
    changes_hands = holders != after.holders
    if code in _APART:
        return
    late = client.role is Role.EXPIRED and code in ("ren", "chk", "rel")
    if changes_hands or late or (holders and not state.abandoned):
        yield situation(state, move)
    if state.having(Role.WAITER) and (changes_hands or code in ("giv", "can", "shr", "ren", "ttl")):
        yield code, "beside a waiter"
    if len(holders) > 1 and changes_hands:
        yield code, "beside a reader"
    if code == "ttl":
        yield from ((state.clients[holder].did, state.clients[holder].was, code) for holder in holders)
    elif code in ("acq", "obj", "rel") and changes_hands:
        yield client.did, client.was is Role.EXPIRED, code
        if code != "rel" and state.having(Role.EXPIRED):
            yield code, "after an expiry"
    if code in ("rel", "acq") and client.has_second_lock:
        yield code, changes_hands, "with a second lock"


def _shortest(traits: Traits) -> dict[Hashable, Moves]:
    """Return a short sequence for each feature. The search is breadth-first, and goes on only from something new."""
    found: dict[Hashable, Moves] = {}
    seen: set[Hashable] = set()
    queue: deque[tuple[Moves, State]] = deque([((), State(traits))])
    while queue:
        moves, state = queue.popleft()
        for move, after in _options(state):
            for feature in _features(state, move, after):
                found.setdefault(feature, (*moves, move))
            roles = tuple(sorted(client.role for client in after.clients if client.role is not Role.NEWCOMER))
            news = {(roles[:2], after.abandoned), *((client, bool(after.holders)) for client in after.clients)}
            if move.action.code not in _APART and not news <= seen:
                seen |= news
                queue.append(((*moves, move), after))
    return found


def _gains(state: State, missing: Container[Hashable]) -> dict[Move, int]:
    """Return how many missing features each possible move has."""
    return {move: sum(one in missing for one in _features(state, move, after)) for move, after in _options(state)}


@cache
def covering(traits: Traits) -> tuple[Moves, ...]:
    """Return few sequences that together have every feature. Each starts with the hardest one left."""
    missing = _shortest(traits)
    length = ELECTION_ACTIONS_MAX if "election" in traits else ACTIONS_MAX
    sequences = []
    while missing:
        moves = max(missing.values(), key=len)
        while True:
            for before, move, state in played(traits, moves):
                for feature in _features(before, move, state):
                    missing.pop(feature, None)
            gains = _gains(state, missing)
            if not any(gains.values()) and len(moves) + 1 < length:  # a new role may open something up
                basic = ((move, after) for move, after in _options(state) if not move.action.topic)
                gains = {move: max(_gains(after, missing).values()) for move, after in basic}
            if len(moves) >= length or not any(gains.values()):
                break
            moves = (*moves, max(gains, key=gains.__getitem__))
        sequences.append(moves)
    apart = (parse(PREFIX + name) for name in _THEIR_SEQUENCES)
    return (*sequences, *(moves for moves in apart if is_possible(traits, moves)))


def drawn(traits: Traits, draws: random.Random, like: Moves = ()) -> Moves:
    """Return a random sequence. With `like`, it is that sequence with new moves at one place."""
    place = draws.randint(min(1, len(like)), len(like))
    moves = list(like[:place])
    state = [State(traits), *(after for _, _, after in played(traits, moves))][-1]
    for _ in range(draws.randint(1, 4) if like else draws.randint(4, RANDOM_ACTIONS_MAX)):
        options = list(_options(state))
        move, state = draws.choices(options, [_weight(move) for move, _ in options])[0]
        moves.append(move)
    possible = (move for _, move, after in played(traits, (*moves, *like[place:])) if after.leases <= LEASES_MAX)
    return tuple(possible)[:RANDOM_ACTIONS_MAX]


def _weight(move: Move) -> float:
    if move.action.code == "srv":
        return RESTART_WEIGHT
    return 1 if move.action.topic else BASIC_WEIGHT
