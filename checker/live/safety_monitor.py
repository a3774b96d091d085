"""Checks a run online: it observes each event as it is recorded, and raises an alarm when a safety claim is violated.

    monitor = Monitor(clock_error=0.01)
    for event in events:
        alarm = monitor.observe(event)

An alarm is never false: the events so far are contradictory, whatever follows. It may come a few hundred events late,
or not at all. The check of the complete history gives the final verdict and the explanation. So after an event that
the lock does not promise to survive, the claims that a known limit may excuse are left to that check.

`fencing`, `resource` and `mutual-exclusion` are checked at each completion. `linearizable` is checked periodically for
each key, by the algorithm of `checker.lock.sweep`. Across keys that share a token order, it detects only a token that
appears on two keys, or one that is granted after a larger one was observed.

The start or end of a grant is *settled* once it certainly precedes the invoke of every open operation. Operations that
complete later began after it, so they cannot constrain it or put another token before it. Each check resumes from the
last settled point and discards what concerns only earlier ones. Memory and time therefore depend on the concurrency,
not on the length of the run. Open operations count as having an unknown outcome, which can only make the check more
lenient.
"""

from __future__ import annotations

from bisect import insort
from dataclasses import dataclass, field

from checker.claims.mutual_exclusion import CLOCK_ERROR, PROOFS
from checker.events import Event
from checker.faults.traits import traits
from checker.live.double_holders import Leases, PlainHolder, RunningMaximum
from checker.lock.operation_index import OperationIndex
from checker.lock.sweep import Frontier, PartialLinearization, Sweep
from checker.operations import LOST, OPEN, Operation, operation_of
from checker.promises import EVERYTHING, Promises

#: A key is swept after this many new completions, or a quarter of its retained operations if that is more.
NEW_COMPLETIONS_MIN = 50

_PROOFS = frozenset(PROOFS)
_MOVES = frozenset(("acquire", "release", "renew"))


@dataclass(frozen=True, slots=True)
class Alarm:
    """A violation found by the online checker: `claim` is violated as of the event at `index`."""

    claim: str
    index: int
    key: str

    def describe(self) -> str:
        return f"{self.claim} is violated on key {self.key!r}, as of event {self.index}"


class Monitor:
    """The online checker. Pass every event of a well-formed history to `observe`, in order."""

    def __init__(
        self, *, clock_error: float = 0.0, tokens_span_keys: bool = False, promises: Promises | None = None
    ) -> None:
        self._promises = promises or Promises(survives=EVERYTHING)
        self._clock_error = clock_error
        self._spans = tokens_span_keys
        self._open: dict[int, Event] = {}
        self._locks: dict[str, Lock] = {}
        self._fencing: dict[str, RunningMaximum] = {}
        # Across all keys: the tokens shown so far, and the key of each.
        self._shown = RunningMaximum()
        self._key_of: dict[int, str] = {}
        self._resources: dict[str, RunningMaximum] = {}
        self._leases: dict[str, Leases] = {}
        self._holders: dict[str, PlainHolder] = {}
        self._leader: object = None
        # False after the first event that may rightly end a grant early, or lose any of the servers' state.
        self._grants_last = not self._promises.several
        self._state_lasts = not self._promises.several

    def observe(self, event: Event) -> Alarm | None:
        process = event.process
        if isinstance(process, str):
            self._note_limits(event)
            return None
        if event.type == "invoke":
            self._open[process] = event
            self._lock(event.key).opened(event)
            if event.f in _MOVES and event.key is not None:
                self._leases_of(event.key).began(event)
            if (event.f in _MOVES or event.f == LOST) and event.key in self._holders:
                self._holders[event.key].began(event)
            return None
        invoke = self._open.pop(process, None)
        if invoke is None or event.key is None:
            return None
        operation = operation_of(process, invoke, event)
        claim = self._violated(operation, event)
        if claim is None or not (self._state_lasts or claim == "resource"):
            return None
        return Alarm(claim, event.index, operation.key)

    def _note_limits(self, event: Event) -> None:
        promises = self._promises
        value = event.value or {}
        fault = "fault" in value
        of_servers = fault and traits(event.f).group != "clients"
        if event.f == "leader":
            of_servers = self._leader not in (None, value.get("node"))
            self._leader = value.get("node")
        if event.f == "clock":
            loses_state = promises.clock == "wall" or "declared_by" in (value.get("detail") or {})
        elif event.f == "power-cut" and promises.fsync == "deferred":
            loses_state = True
        else:
            loses_state = of_servers and set(promises.survives) != set(EVERYTHING)
        silences = promises.lease in ("renewed", "session") and (fault or event.f == "busy")
        if loses_state:
            self._state_lasts = False
        if silences or CLOCK_ERROR in (value.get("breaks") or ()):
            self._grants_last = False

    def finish(self) -> Alarm | None:
        """Check the operations that completed since each key was last checked. Return the alarm, if any."""
        for key, lock in self._locks.items():
            if self._state_lasts and key not in self._holders and not lock.sweep():
                return Alarm("linearizable", lock.last, key)
        return None

    def _violated(self, operation: Operation, event: Event) -> str | None:
        f, ok = operation.f, operation.outcome == "ok"
        if f in ("write", "read"):
            if ok and operation.token is not None and operation.value.get("guarded") is not False:
                accepted = self._resources.setdefault(operation.key, RunningMaximum())
                if accepted.behind(operation):
                    return "resource"
                accepted.add(operation)
            self._locks[operation.key].closed(operation)
            return None
        if ok and f == "acquire" and operation.token is None and operation.key not in self._holders:
            self._holders[operation.key] = PlainHolder(self._clock_error, endless=self._promises.lease != "ends")
        if operation.key in self._holders:  # all other checks need tokens
            self._locks[operation.key].closed(operation)
            overlaps = ok and f == "acquire" and self._holders[operation.key].violated(operation)
            return "mutual-exclusion" if overlaps and self._grants_last else None
        if ok and f == "acquire" and operation.token is not None:
            grants = self._fencing.setdefault("" if self._spans else operation.key, RunningMaximum())
            if operation.token in grants.seen or grants.behind(operation):
                return "fencing"
            grants.add(operation)
        if self._spans and ok and f in _PROOFS and operation.token is not None and self._out_of_order(operation):
            return "linearizable"
        if f in _PROOFS:
            leases = self._leases_of(operation.key)
            if f != "inspect":
                leases.ended(operation)
            shows = ok and operation.token is not None
            if shows and leases.violated(operation, event.time) and self._grants_last:
                return "mutual-exclusion"
        return None if self._locks[operation.key].completed(operation) else "linearizable"

    def _out_of_order(self, proof: Operation) -> bool:
        """Return whether this operation's token violates the token order shared by all keys.

        It does if it also appeared on another key, or was granted after a larger token had been observed.
        """
        assert proof.token is not None
        if self._key_of.setdefault(proof.token, proof.key) != proof.key:
            return True
        behind = proof.f == "acquire" and self._shown.behind(proof)
        self._shown.add(proof)
        return behind

    def _lock(self, key: str | None) -> Lock:
        assert key is not None
        return self._locks.setdefault(key, Lock())

    def _leases_of(self, key: str) -> Leases:
        return self._leases.setdefault(key, Leases(self._clock_error))


@dataclass(slots=True)
class Lock:
    """The incremental linearizability check of one key.

    Grants up to the token `floor` are final: no future operation can affect them. `front` has the possible
    linearizations up to the end of that grant, from which the next check resumes.
    """

    front: Frontier | None = None
    floor: int | None = None
    kept: list[Operation] = field(default_factory=list)
    unknown: list[int] = field(default_factory=list)
    open: dict[int, Event] = field(default_factory=dict)
    news: int = 0
    last: int = 0

    def opened(self, invoke: Event) -> None:
        self.open[invoke.index] = invoke

    def closed(self, operation: Operation) -> None:
        """Stop tracking an open operation whose result gives no information about the lock's state."""
        del self.open[operation.index]

    def completed(self, operation: Operation) -> bool:
        """Record a completed operation. Return False if the key is known not to be linearizable."""
        del self.open[operation.index]
        self.last = operation.end if operation.end < OPEN else self.last
        if operation.outcome == "info":
            if operation.f == "acquire":
                insort(self.unknown, operation.index)
            return True
        if self._is_uninformative(operation):
            return True
        self.kept.append(operation)
        self.news += 1
        return self.news < max(NEW_COMPLETIONS_MIN, len(self.kept) // 4) or self.sweep()

    def sweep(self) -> bool:
        """Return whether the key is still linearizable, and forget the operations that can no longer matter."""
        self.news = 0
        kept = sorted(self.kept, key=_index)
        if self.floor is not None and any(
            o.outcome == "ok" and o.token is not None and o.token <= self.floor for o in kept
        ):
            # It shows a settled token, but began after that token had ended.
            return False
        facts = OperationIndex.of(kept)
        if facts.duplicate is not None:
            return False
        open_acquires = [index for index, invoke in self.open.items() if invoke.f == "acquire"]
        sweep = Sweep(facts, self.front, sorted([*self.unknown, *open_acquires]))
        if sweep.run() is not None:
            return False
        self._settle(sweep, facts, kept)
        return True

    def _is_uninformative(self, operation: Operation) -> bool:
        if operation.outcome == "ok":
            return False
        observed = {"acquire": "held", "release": "not-held", "renew": "not-held"}.get(operation.f)
        return operation.error != observed or observed is None

    def _settle(self, sweep: Sweep, facts: OperationIndex, kept: list[Operation]) -> None:
        open_since = min(self.open, default=OPEN)
        settled = 0
        while settled < len(sweep.fronts) and _latest(sweep.fronts[settled]) < open_since:
            settled += 1
        self.kept = kept
        if not settled:
            return
        front = sweep.fronts[settled - 1]
        self.floor = facts.token_evidence[settled - 1].token
        earliest = min(reach.latest for reach in front.reaches)
        used = min(reach.used for reach in front.reaches)
        self.front = Frontier(
            tuple(
                PartialLinearization(reach.used - used, reach.latest, -1, False, None, None) for reach in front.reaches
            ),
            front.not_before._replace(by=None),
        )
        # Every path has used the first unknown acquires. The open ones are not among them, because they began later.
        del self.unknown[:used]
        self.kept = [
            operation
            for operation in kept
            if (operation.token > self.floor if operation.token is not None else operation.index > earliest)
        ]


def _latest(front: Frontier) -> int:
    return max(reach.latest for reach in front.reaches)


def _index(operation: Operation) -> int:
    return operation.index
