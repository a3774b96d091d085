"""Records each node's position and the digest of its state, for the claim `agreement`.

Under load, nodes are rarely at the same position. If the system keeps earlier states, the most advanced node is
therefore read again at the others' positions. Otherwise the comparison that counts is the one after the load has ended.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Sequence

import msgspec
from msgspec.structs import replace

from checker.claims.replica_digests import EVENT, Reading, Round
from checker.history import NEMESIS
from cluster.concurrency import DeadlineError, all_of, within
from cluster.places.base import Place, SupportsReplicaProbe
from cluster.redaction import redact
from cluster.systems.base import NodeUnreachable, ReplicaState, SupportsPastReplicaStates, SupportsReplicaStates
from nemesis.nemesis import Recorder

INTERVAL_S = 1.0
#: A probe that is expensive, such as a command or a large state, is polled for at most this share of the time.
POLLING_SHARE_MAX = 0.05
TIMEOUT_S = 2.0
#: How long followers get to reach the leader's position after the load has ended, and how often they are asked.
CATCH_UP_S = 1.0
CATCH_UP_INTERVAL_S = 0.1


class ReplicaMonitor:
    """Reads the nodes with the user's probe, or else the system's. Without either, it does nothing."""

    def __init__(self, place: Place, record: Recorder) -> None:
        self._place = place
        self._record = record
        self._probe = place.replica_probe() if isinstance(place, SupportsReplicaProbe) else None
        has_probe = self._probe is not None or isinstance(place.system, SupportsReplicaStates)
        self._enabled = has_probe and len(place.nodes) > 1
        self._recorded: Round | None = None
        self._compared: set[str] = set()
        #: How long each node's latest reading took.
        self._took_s: dict[str, float] = {}

    async def run(self) -> None:
        """Poll all nodes until cancelled."""
        while self._enabled:
            # The quickest node shows what a reading costs; the others may be under a fault.
            cost_s = min(self._took_s.values(), default=0)
            await asyncio.sleep(max(INTERVAL_S, cost_s / POLLING_SHARE_MAX))
            await self._take_round(self._place.nodes)

    async def read_settled(self, nodes: Sequence[str], recovery_s: float = 0) -> None:
        """Read nodes that have no faults and little load, until all that answer were compared or CATCH_UP_S is over.

        A node that is behind then has `recovery_s` to make any progress.
        """
        time = asyncio.get_running_loop().time
        deadline = time() + CATCH_UP_S
        while self._enabled:
            taken = await self._take_round(nodes)
            compared = {reading.node for pair in taken.pairs() for reading in pair}
            if compared == {reading.node for reading in taken.readings} or time() >= deadline:
                await self._await_progress(nodes, taken, recovery_s)
                return
            await asyncio.sleep(CATCH_UP_INTERVAL_S)

    async def _await_progress(self, nodes: Sequence[str], first: Round, recovery_s: float) -> None:
        time = asyncio.get_running_loop().time
        deadline = time() + recovery_s
        # Positions that never met may not count the same thing.
        stalled = [node for node in first.behind() if node in self._compared]
        while stalled and recovery_s:
            await asyncio.sleep(CATCH_UP_INTERVAL_S)
            taken = await self._take_round(nodes)
            stalled = [node for node in stalled if taken.positions().get(node) == first.positions()[node]]
            if stalled and time() >= deadline:
                self._note(replace(taken, stalled=tuple(stalled)))
                return

    async def _take_round(self, nodes: Sequence[str]) -> Round:
        answers = await all_of(self._read(node) for node in nodes)
        readings = [answer for answer in answers if isinstance(answer, Reading)]
        readings += await self._read_past(readings)
        error = next((answer for answer in answers if isinstance(answer, str)), None)
        taken = Round(tuple(readings), error)
        self._compared.update(reading.node for pair in taken.pairs() for reading in pair)
        self._note(taken)
        return taken

    def _note(self, taken: Round) -> None:
        if taken != self._recorded:
            self._recorded = taken
            self._record(NEMESIS, "info", EVENT, value=msgspec.to_builtins(taken))

    async def _read(self, node: str) -> Reading | str:
        """Return the node's reading, or why there is none."""
        time = asyncio.get_running_loop().time
        started_s = time()
        try:
            state = await within(self._ask(node), TIMEOUT_S)
        except DeadlineError:
            return f"{node} did not answer within {TIMEOUT_S:g} s"
        except NodeUnreachable as problem:
            return redact(f"{node}: {problem}")
        self._took_s[node] = time() - started_s
        return Reading(node, *state)

    def _ask(self, node: str) -> Awaitable[ReplicaState]:
        if self._probe is not None:
            return self._probe(node, TIMEOUT_S)
        system = self._place.system
        assert isinstance(system, SupportsReplicaStates)
        return system.replica_state(self._place.address(node), TIMEOUT_S)

    async def _read_past(self, readings: Sequence[Reading]) -> list[Reading]:
        """Return readings of the most advanced node at the positions of the others."""
        system = self._place.system
        if not readings or self._probe is not None or not isinstance(system, SupportsPastReplicaStates):
            return []
        ahead = max(readings, key=lambda reading: reading.position)
        past = []
        for position in sorted({reading.position for reading in readings} - {ahead.position}):
            with contextlib.suppress(NodeUnreachable):
                state = await system.replica_state_at(self._place.address(ahead.node), position, TIMEOUT_S)
                past.append(Reading(ahead.node, *state))
        return past
