"""The races around a store and a change of owner, each as a sequence of `steps`. They need no leader.

A node in front of a store keeps a cache, a claim on some keys, and a block of tokens. Its bugs show when one of these
outlives what the store says, and a cache also hides what the store has lost. So each move changes keys behind a node's
back or disturbs its writes, asks it, and often asks again after a restart has emptied all caches.
"""

from __future__ import annotations

import random
from collections.abc import Collection, Mapping, Sequence

from nemesis import kinds
from nemesis.drawing import Options
from nemesis.kinds import CLOCK, DELAY, KILL, PARTITION, PAUSE, POWER_CUT, RESET, STALL, STOP
from nemesis.other_services import BACKEND_KINDS
from nemesis.walk import steps as do
from nemesis.walk.moves import JUMP_NS, MOVES, Part
from nemesis.walk.service_waits import Terrain
from nemesis.walk.steps import Step
from nemesis.walk.strikes import At, Strike

Steps = tuple[Step, ...]

_KILL, _PAUSE, _STOP = (Strike(kind, At.NODE, takes_away=True) for kind in (KILL, PAUSE, STOP))
_ISOLATE = Strike(PARTITION, At.LINKS, takes_away=True)
_CUT_UPLINKS = Strike(PARTITION, At.UPLINKS, takes_away=True)
#: Several round trips still fit into a timeout of a second.
_SLOW: Options = {"delay": (60, 120)}
_SLOW_HEIRS = Strike(DELAY, At.HEIRS_UPLINKS, _SLOW, is_optional=True)
_SLOW_NODE = Strike(DELAY, At.UPLINKS, _SLOW, is_optional=True)
_RESET_HEIRS = Strike(RESET, At.HEIRS_UPLINKS, {"interval": (300, 1200)}, is_optional=True)
#: After a stall, this loses what has been sent.
_RESET_ONCE = Strike(RESET, At.ALL_UPLINKS, {"interval": (60_000, 60_000)})
_KEYS = do.hold, do.hold_spares
_RELOAD = do.rest, Strike(KILL, At.ALL_NODES, is_optional=True), do.heal, do.ask
_ASK_TWICE = do.heal, do.ask_some, *_RELOAD
#: A node that has returned takes its keys back a little later.
_RETURN = do.heal, do.ask_some, do.wait(1.5, 2), do.ask


def _amid_writes(*faults: Step) -> Steps:
    """Return a move whose fault comes right after some grants and releases."""
    return do.hold, do.keep_checking, do.write, *faults, *_ASK_TWICE


def _disturbed(fault: Strike, *then: Step) -> Steps:
    """Return a move in which locks change hands during a fault, so that writes fail, are repeated or land late."""
    return *_KEYS, do.write, fault, do.pass_on, *then, *_ASK_TWICE


def _behind_back(*faults: Step) -> Steps:
    """Return a move in which the others take over, and locks change hands before the node returns."""
    return *_KEYS, do.contest, *faults, do.await_takeover, do.pass_on, do.ask_absent, *_RETURN


def _troubled_takeover(*troubles: Step) -> Steps:
    """Return a move in which the heirs load hundreds of locks over bad links."""
    load: Steps = do.contest, _SLOW_HEIRS, _KILL, *troubles, do.await_takeover
    return do.hold, do.hold_many, *load, do.end(DELAY), do.rest, do.ask


def _at_round_token(multiple: int) -> Steps:
    """Return a move that loses the first request after a round token, which may be the one that reserves more."""
    # Meanwhile other requests use up the idle connections, so that the next one gets a new connection, and works.
    loss = Strike(STALL, At.ALL_UPLINKS, meanwhile=do.retake), do.wait(0.55, 0.7), _RESET_ONCE
    return do.hold, do.count_to(multiple), *loss, do.heal, do.wait(0.5, 0.5), *_RELOAD


def _stranded(*faults: Step) -> Steps:
    """Return a move that asks a node about locks that have new holders. A write would tell it that it was replaced."""
    return do.hold_at_node, *faults, do.await_takeover, do.await_new_holders, do.ask_absent, do.heal, do.ask


def _renewed_during(outage: Strike) -> Steps:
    """Return a move whose rivals test the renewals that a node has confirmed while it could not store them."""
    holders = do.hold, do.keep_renewing, do.keep_checking
    return *holders, outage, do.outlast_lease, do.rest, do.contest, do.heal, do.ask


#: All other locks expire meanwhile, and only renewals keep these.
_RENEWED = do.keep_renewing, do.outlast_lease
_JUMP: Options = {"jump": JUMP_NS}
_HINDRANCES = [kind for kind in BACKEND_KINDS if kind in MOVES and MOVES[kind].part is not Part.OUTAGE]

#: By the `steps` of a scenario. A move's name ends before its plus sign.
DECKS: Mapping[str, Mapping[str, Steps]] = {
    kinds.STORES: {
        "cut-store": _disturbed(Strike(PARTITION, At.ALL_UPLINKS)),
        "crash-store": _amid_writes(Strike(KILL, At.STORE)),
        "power-off-store": _amid_writes(Strike(POWER_CUT, At.STORE)),
        "jump-store-clock": (do.hold, Strike(CLOCK, At.STORE, _JUMP), Strike(KILL, At.NODE), do.end(KILL), do.ask),
    },
    kinds.OWNERS: {
        "replace-owner": _behind_back(_SLOW_HEIRS, _ISOLATE),
        "stop-owner": (do.hold, do.contest, do.write, _STOP, do.await_takeover, do.ask_some, do.heal, do.ask),
        "cut-peers": (*_KEYS, do.write, Strike(PARTITION, At.PEER_LINKS), do.pass_on, do.heal, do.ask),
        "pause-owner": _behind_back(do.write, _PAUSE),
        "take-over-many": _troubled_takeover(_RESET_HEIRS, do.wait(4, 5), do.end(RESET)),
        "write-late": _disturbed(Strike(STALL, At.ALL_UPLINKS)),
        "lose-writes+token-100": _at_round_token(100),
    },
    kinds.LAPSES: {
        "renew-without-store": _renewed_during(Strike(PARTITION, At.ALL_UPLINKS)),
        "expire-together": (*_KEYS, do.renew_at_expiry, do.wait(0.5, 0.5), do.ask),
        "strand-holders": _stranded(*_RENEWED, _ISOLATE),
    },
    kinds.RENEWALS: {
        "hand-over-renewed": (do.hold, *_RENEWED, do.contest, _STOP, do.await_takeover, do.rest, do.await_new_holders),
        "hand-over-extended": (do.hold, do.renew_for_longer, _KILL, do.await_takeover, do.outlast_lease, do.ask),
        "strand-holders+paused": _stranded(_SLOW_NODE, _PAUSE),
        "strand-holders+uplinks": _stranded(*_RENEWED, _SLOW_NODE, _CUT_UPLINKS),
        "renew-without-store+killed": _renewed_during(Strike(KILL, At.STORE)),
    },
    kinds.VARIANTS: {
        "replace-owner+uplinks": _behind_back(_CUT_UPLINKS, do.wait(3, 5)),
        "replace-owner+replies": _behind_back(do.write, Strike(PARTITION, At.REPLIES, takes_away=True)),
        "replace-owner+killed": _behind_back(_SLOW_HEIRS, do.write, _KILL),
        "stop-owner+slow": _behind_back(_SLOW_NODE, do.write, _STOP),
        "take-over-many+stalled": _troubled_takeover(
            do.wait(1, 3), Strike(STALL, At.HEIRS_UPLINKS), do.wait(2, 4), do.end(STALL)
        ),
        "write-late+replies": _disturbed(Strike(STALL, At.REPLIES)),
        "write-late+peers": _disturbed(Strike(STALL, At.PEER_LINKS)),
        "lose-writes": _disturbed(Strike(STALL, At.ALL_UPLINKS), _RESET_ONCE),
        "lose-writes+peers": _disturbed(Strike(RESET, At.PEER_LINKS)),
        **{f"lose-writes+token-{multiple}": _at_round_token(multiple) for multiple in (256, 1000)},
        "jump-owner-clock": _disturbed(Strike(CLOCK, At.NODE), do.contest, do.wait(1, 2)),
        "crash-store+member": _disturbed(Strike(KILL, At.STORE_MEMBER)),
        "hinder-store": _disturbed(Strike(PAUSE, At.STORE)),
        **{f"hinder-store+{kind}": _disturbed(Strike(kind, At.STORE)) for kind in (STOP, *_HINDRANCES)},
    },
}
HANDOVERS: Mapping[str, Steps] = {move: steps for deck in DECKS.values() for move, steps in deck.items()}


def around(race: Step, promote: Step) -> Steps:
    """Return a race after which its node answers for held, released and newly granted keys. Those take few writes."""
    return do.hold_few, race, do.pass_on, promote, do.ask


def _strikes(move: str) -> Sequence[Strike]:
    return [step for step in HANDOVERS[move] if isinstance(step, Strike) and not step.is_optional]


def kinds_of(move: str) -> set[str]:
    return {strike.kind for strike in _strikes(move)}


def kinds_in(steps: str) -> list[str]:
    """Return the kinds of fault that the moves of a deck can use."""
    return sorted({step.kind for move in DECKS[steps].values() for step in move if isinstance(step, Strike)})


def needs_store(move: str) -> bool:
    return any(strike.at in (At.STORE, At.STORE_MEMBER) for strike in _strikes(move))


def needs_longer_renewals(move: str) -> bool:
    return do.renew_for_longer in HANDOVERS[move]


def deck(steps: str, named: Collection[str], terrain: Terrain, draws: random.Random) -> list[str]:
    """Return the moves that this cluster allows, in their order. A period may end before its last."""
    moves = [move for move in DECKS.get(steps, ()) if kinds_of(move).issubset(named)]
    moves = [move for move in moves if terrain.stores or not needs_store(move)]
    moves = [move for move in moves if terrain.renews_for_longer or not needs_longer_renewals(move)]
    # A store's faults go from mild to severe, so that a bug is blamed on the mildest that shows it.
    fixed = {kinds.STORES: len(moves), kinds.VARIANTS: 0}.get(steps, 3)
    return moves[:fixed] + draws.sample(moves[fixed:], len(moves[fixed:]))
