"""Queues the acquires that the workload `steady` must make through a certain node, above all those of a read-back.

A *read-back* asks for the keys of the `key_ledger`: a held one through each node that may have lost it, and a free one
through one node, since that grant would repair the others. A free key that keeps being refused is *suspect*.
"""

from __future__ import annotations

import itertools
import random
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import replace

from checker.bounds import REFUSALS_MIN
from workloads.behaviours.key_ledger import KeyLedger
from workloads.behaviours.steady_client import RETRY_NS, Client, Hold, Request

#: The names of a read-back's calls.
MUST_BE_HELD, MUST_BE_FREE, TAKE_OVER = QUESTIONS = "must-be-held", "must-be-free", "take-over"
#: How many expired locks one read-back takes over.
TAKEOVERS_MAX = 4
#: The share of the free keys that enter the ledger again after their question.
REUSED_SHARE = 0.2


class ReadBack:
    def __init__(self, ledger: KeyLedger, draws: random.Random) -> None:
        self._ledger = ledger
        self._draws = draws
        self.queues: defaultdict[str | None, list[Request]] = defaultdict(list)
        #: The waits that the lock has been seen to end with a refusal. Any other may last until the holder releases.
        self.limited_ms: set[int] = set()
        #: The keys that have yet to be taken over.
        self.expired: set[str] = set()

    def ask(self, nodes: Sequence[str]) -> None:
        for key in self._ledger.free(nodes):
            self.queues[self._draws.choice(nodes)].append(Request(key, on_grant=self._reused, step=MUST_BE_FREE))
        for key in self._ledger.held():
            for node in self._ledger.nodes_to_ask(key, nodes):
                # First, because they write little, and the newest first, which the last fault has most likely hit.
                self.queues[node].insert(0, Request(key, step=MUST_BE_HELD))

    def take_over(self, keys: Sequence[str], nodes: Sequence[str]) -> None:
        self.expired = set(keys[-TAKEOVERS_MAX:])
        for key in keys[-TAKEOVERS_MAX:]:
            self.queues[self._draws.choice(nodes)].append(Request(key, step=TAKE_OVER))

    def drop_questions(self, nodes: Iterable[str | None]) -> None:
        for node in nodes:
            self.queues[node] = [request for request in self.queues[node] if request.step not in QUESTIONS]

    def awaits_answers(self, clients: Sequence[Client]) -> bool:
        open_ = (client.request for client in clients if client.request and 0 in self.limited_ms)
        return any(request.step in QUESTIONS for request in itertools.chain(*self.queues.values(), open_))

    def take(self, client: Client, now: int, *, ending: bool) -> Request | None:
        """Remove and return the first request that the client can make now."""
        queue = self.queues[client.node]
        for request in list(queue):
            if not self._is_current(request, ending=ending):
                queue.remove(request)
            elif request.at_ns <= now and self._may_make(client, request):
                queue.remove(request)
                return request
        return None

    def note_refusal(self, node: str | None, request: Request, now: int) -> bool:
        """Ask again for a key that must be free, and return whether it is suspect."""
        self.limited_ms.add(request.wait_ms)
        self._ledger.note_refusal(request.key, str(node))
        if request.step == TAKE_OVER and request.refusals < REFUSALS_MIN:  # an election may have extended the lease
            self.queues[node].append(replace(request, at_ns=now + RETRY_NS, refusals=request.refusals + 1))
        if request.step != MUST_BE_FREE or not self._ledger.is_free(request.key):
            return False
        if request.refusals >= REFUSALS_MIN:  # a node that has just returned may need a moment
            return True
        self.queues[node].append(replace(request, at_ns=now + RETRY_NS, refusals=request.refusals + 1))
        return False

    def _is_current(self, request: Request, *, ending: bool) -> bool:
        if request.step == MUST_BE_HELD:
            return self._ledger.is_held(request.key)
        if request.step == MUST_BE_FREE:
            return self._ledger.is_free(request.key)
        if request.step == TAKE_OVER:
            return request.key in self.expired and not ending
        return not (ending or request.key in self._ledger.unknown)

    def _may_make(self, client: Client, request: Request) -> bool:
        cannot_block = request.step in QUESTIONS and 0 in self.limited_ms
        return client.is_rival or (cannot_block and client.hold_of(request.key) is None)

    def _reused(self, hold: Hold) -> None:
        hold.is_tracked = self._draws.random() < REUSED_SHARE
