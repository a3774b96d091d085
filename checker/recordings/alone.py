"""The claim `alone`: whoever worked under a lock was alone with it.

A client works from the answer of its acquire until it gives the lock back. Two that do so at once are what a lock is
there to prevent, whoever is to blame: a lock that lets a second one in, or a holder that went on after its lease. The
finding says which, where the lease is known.

Times of one host are exact. Those of two hosts may be `apart_ns` from each other: then only those had the lock at once
of whom each had it while the other did for more than that, before and after. Without a word on how far clocks are
apart, two hosts give doubts and no violation.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from typing import NamedTuple

from checker.explain.narrator import FINDINGS_MAX, Narrator
from checker.history import Operation
from checker.lock.grants import Terms, by_time
from checker.recordings.calls import Recording
from checker.recordings.joined import Joined
from checker.timeline import NANOSECONDS
from checker.verdict import ClaimResult, Finding, Verdict

CLAIM = "alone"

#: What comparing the clocks of two hosts adds by itself.
MARGIN_NS = 1_000_000


class Work(NamedTuple):
    """What one client did under one grant, in nanoseconds of the history."""

    start: int
    end: int
    grant: Operation
    clock: str


class Pair(NamedTuple):
    first: Work
    second: Work
    #: Within these, the clocks of their hosts agree; None: nobody knows.
    apart_ns: int | None

    @property
    def sure(self) -> bool:
        if self.apart_ns is None:
            return False
        return min(self.first.end - self.second.start, self.second.end - self.first.start) > self.apart_ns


def work(joined: Joined, recording: Recording) -> dict[str, list[Work]]:
    """By key, in the order of their starts."""
    found = {}
    for key, operations in joined.history.by_key.items():
        done = []
        for hold in by_time(operations, Terms(endless=True)):
            grant = operations[hold.grant]
            clock = recording.writers[joined.writers[grant.process]].clock
            # Of whom nobody knows how long it worked, it is sure that it did when it was told.
            if hold.given_up[0] >= hold.shown[0]:
                done.append(Work(hold.shown[0], hold.given_up[0], grant, clock))
        found[key] = sorted(done, key=lambda one: one.start)
    return found


def pairs(done: Sequence[Work], recording: Recording, apart_ns: int | None) -> Iterator[Pair]:
    """Of each that began while others of the key were at work, the surest pair."""
    active: list[Work] = []
    for one in done:
        active = [other for other in active if other.end > one.start]
        met = [
            Pair(other, one, _apart(other, one, recording, apart_ns))
            for other in active
            if other.grant.process != one.grant.process
        ]
        if met:
            yield max(met, key=lambda pair: pair.sure)
        active.append(one)


def _apart(first: Work, second: Work, recording: Recording, apart_ns: int | None) -> int | None:
    if first.clock == second.clock:
        return 0
    if apart_ns is None:
        return None
    return apart_ns + MARGIN_NS + recording.clocks[first.clock].unsure + recording.clocks[second.clock].unsure


def check(
    joined: Joined, recording: Recording, narrator: Narrator, apart_ns: int | None, clock_error: float = 0.0
) -> ClaimResult:
    done = work(joined, recording)
    findings: list[Finding] = []
    violations = doubts = within = 0
    told: set[int] = set()
    for key, of_key in done.items():
        for pair in pairs(of_key, recording, apart_ns):
            if not pair.sure and pair.apart_ns is not None:
                within += 1
                continue
            violations += pair.sure
            doubts += not pair.sure
            # Whom one holder met in a row is one story.
            if pair.sure and pair.first.grant.index not in told and len(told) < FINDINGS_MAX:
                told.add(pair.first.grant.index)
                findings.append(_finding(key, pair, joined, narrator, clock_error))
    grants = sum(map(len, done.values()))
    numbers = {"grants": grants, "violations": violations, "between_hosts": doubts, "within_clock_error": within}
    verdict = Verdict.INVALID if violations else Verdict.UNKNOWN if doubts or not grants else Verdict.VALID
    if not grants:
        message = "nobody is known to have worked under a lock"
        findings.append(Finding(CLAIM, Verdict.UNKNOWN, message, data={"kind": "no-grants"}))
    return ClaimResult(verdict, tuple(findings), numbers)


def _finding(key: str, pair: Pair, joined: Joined, narrator: Narrator, clock_error: float) -> Finding:
    first, second = pair.first, pair.second
    both_s = (min(first.end, second.end) - second.start) / NANOSECONDS
    lasted = f" for {both_s:.{3 if both_s >= 0.001 else 6}f} s" if both_s else ""
    headline = (
        f"key {key!r}: two had the lock at once{lasted}: {_who(first)} from"
        f" {_day(first.start, joined):%Y-%m-%d} {_clock(first, joined)} UTC, and {_who(second)} from"
        f" {_clock(second, joined)}"
    )
    roles = [(first.grant, _whose(pair, clock_error)), (second.grant, "got the lock meanwhile")]
    holders = [
        {"who": _who(one), "from": _day(one.start, joined).isoformat(), "until": _day(one.end, joined).isoformat()}
        for one in (first, second)
    ]
    data = {"kind": "two-at-work", "both_s": both_s, "holders": holders}
    return narrator.finding(CLAIM, Verdict.INVALID, headline, roles, key=key, data=data)


def _whose(pair: Pair, clock_error: float) -> str:
    """Whose fault it is, as far as times tell."""
    lease_ns, asked = pair.first.grant.lease_ns, pair.first.grant.invoke.time
    if lease_ns is None:
        return "got the lock, and had not given it back"
    length = f"{lease_ns / NANOSECONDS:g} s"
    if asked + lease_ns * (1 - clock_error) > pair.second.start + (pair.apart_ns or 0):
        return f"got the lock, whose lease of {length} cannot have been over: the lock let a second one in"
    over_s = (pair.first.end - asked - lease_ns) / NANOSECONDS
    if over_s > 0:
        return f"got the lock, and went on for up to {over_s:.3f} s after its lease of {length}"
    return f"got the lock, with a lease of {length}"


def _who(one: Work) -> str:
    return one.grant.node or f"process {one.grant.process}"


def _day(time: int, joined: Joined) -> datetime:
    return datetime.fromtimestamp((time + joined.origin) / NANOSECONDS, UTC)


def _clock(one: Work, joined: Joined) -> str:
    """From when to when, to the millisecond."""
    start, end = (f"{_day(time, joined):%H:%M:%S.%f}"[:-3] for time in (one.start, one.end))
    return f"{start} to {end}"
