"""Follows the calls that the workload `steady` makes to one node: whether it is silent, and when a silence has ended.

The nemesis cannot say which grants were the last before a fault. Hundreds may follow its decision, until the fault
takes effect. But the clients see the silence that a crash or an election causes, and the grants on both sides of it.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from workloads.generators.client_state_machine import NS_PER_MS

#: A call that has been open for this long may stay so until its timeout.
STUCK_NS = 500 * NS_PER_MS
#: A silence is longer than a busy machine's usual stalls, plus this many usual gaps between two answers.
STALL_NS, SILENCE_GAPS = 100 * NS_PER_MS, 5
#: The weight of the latest gap in their moving average.
GAP_WEIGHT = 0.1


@dataclass(slots=True, eq=False)
class NodeActivity:
    clients: set[int] = field(default_factory=set)
    #: When each open call began, by client.
    calls_ns: dict[int, int] = field(default_factory=dict)
    #: When it last answered, and the usual time between two answers.
    _answered_ns: int = 0
    _gap_ns: float = STALL_NS
    #: Since when its clients have called it without getting an answer.
    _owed_ns: int | None = None
    #: While its grant is awaited: the clients that have asked for one, and when the first and the last did.
    _askers: set[int] | None = None
    _asked_ns: tuple[int, int] = (0, 0)

    def await_grant(self) -> None:
        self._askers = set()

    def saves_clients(self, now: int) -> bool:
        """Return whether its idle clients are needed to ask for the awaited grant. Any call may hang meanwhile."""
        return self._askers is not None and self.is_crowded(now)

    def needs_asker(self, now: int) -> bool:
        """Return whether another client should ask for the awaited grant. A long silence is probed ever more rarely."""
        if self._askers is None:
            return False
        first_ns, last_ns = self._asked_ns
        pause_ns = STALL_NS if self._askers.isdisjoint(self.calls_ns) else STUCK_NS
        return not self._askers or now >= last_ns + max(pause_ns, (last_ns - first_ns) // 8)

    def note_asker(self, client: int, now: int) -> None:
        if self._askers is not None:
            self._asked_ns = self._asked_ns[0] if self._askers else now, now
            self._askers.add(client)

    def note_grant(self, client: int) -> None:
        if self._askers is not None and client in self._askers:
            self._askers = None

    def is_crowded(self, now: int) -> bool:
        """Return whether its idle clients must stay in reserve."""
        allowed = len(self.clients) / 2 if now - self._answered_ns < STUCK_NS else 1
        if len(self.calls_ns) < allowed:
            return False
        return len([began for began in self.calls_ns.values() if now - began < STUCK_NS]) >= allowed

    def note_call(self, client: int, now: int) -> None:
        self.clients.add(client)
        self.calls_ns[client] = now
        if self._owed_ns is None:
            self._owed_ns = now

    def note_answer(self, now: int) -> bool:
        """Record a success or a refusal, and return whether it ends a silence."""
        silence_ns = STALL_NS + SILENCE_GAPS * self._gap_ns
        was_silent = self._owed_ns is not None and now - self._owed_ns > silence_ns
        self._gap_ns += GAP_WEIGHT * (min(now - self._answered_ns, silence_ns) - self._gap_ns)
        self._answered_ns = now
        self._owed_ns = now if self.calls_ns else None
        return was_silent
