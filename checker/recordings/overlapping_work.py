"""The claim `alone`: no two clients worked under one lock at the same time.

A client works from the return of its acquire until it calls release. An overlap is a violation whether the lock
admitted a second client or a holder outlived its lease; where the lease is known, the finding says which.

Times of one host are exact. Clocks of two hosts may differ by `apart_ns`, and an overlap must survive a shift by that
much in either direction. Without that bound, an overlap between hosts makes the claim `unknown`. So does a grant made
while an unreleased one may still have been in use.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime, timedelta
from itertools import islice, pairwise
from typing import NamedTuple

from checker.explain.finding_messages import FINDINGS_MAX, FindingBuilder
from checker.operations import OPEN
from checker.recordings.calls import Recording
from checker.recordings.merge import MergedRecording, WorkInterval
from checker.timeline import NANOSECONDS
from checker.verdict import ClaimResult, Finding, Verdict

CLAIM = "alone"

UNPROVEN = "hand-overs that the log cannot prove"

#: The error of sampling two hosts' clocks.
MARGIN_NS = 1_000_000


class Pair(NamedTuple):
    first: WorkInterval
    second: WorkInterval
    #: The largest difference between their clocks, if known.
    apart_ns: int | None

    @property
    def overlap_ns(self) -> int:
        """The overlap in ns: the smallest shift of one clock that would separate the two periods of work."""
        return min(self.first.end - self.second.start, self.second.end - self.first.start)

    @property
    def sure(self) -> bool:
        return self.apart_ns is not None and self.overlap_ns > self.apart_ns


def pairs(done: Sequence[WorkInterval], recording: Recording, apart_ns: int | None) -> Iterator[Pair]:
    """Yield one overlapping pair for each grant that was made while other clients were still using the lock.

    An overlap that is longer than the possible difference between the two clocks is preferred.
    """
    active: list[WorkInterval] = []
    reach = -OPEN
    for one in done:
        if reach <= one.start:
            active, reach = [one], one.end
            continue
        reach = max(reach, one.end)
        active = [other for other in active if other.end > one.start]
        met = [
            Pair(other, one, _apart(other, one, recording, apart_ns))
            for other in active
            if other.process != one.process and one.end > other.start
        ]
        if met:
            yield max(met, key=lambda pair: pair.sure)
        active.append(one)


def _unreleased(
    done: Sequence[WorkInterval], recording: Recording, apart_ns: int | None, error: float
) -> Iterator[Pair]:
    """Yield each grant without a recorded release, paired with an adjacent grant that it may have overlapped."""
    for earlier, later in pairwise(done):
        if earlier.possible_end is None and later.possible_end is None:
            continue
        for first, second in ((earlier, later), (later, earlier)):
            if first.possible_end is None:
                continue
            apart = _apart(first, second, recording, apart_ns) or 0
            reaches = first.possible_end - second.start - apart > (first.lease_ns or 0) * error
            if reaches and (first is earlier or second.end > first.start + apart):
                yield Pair(first, second, apart)


def _apart(first: WorkInterval, second: WorkInterval, recording: Recording, apart_ns: int | None) -> int | None:
    if first.clock == second.clock:
        return 0
    if apart_ns is None:
        return None
    return apart_ns + MARGIN_NS + recording.clocks[first.clock].unsure + recording.clocks[second.clock].unsure


def check(
    joined: MergedRecording,
    recording: Recording,
    narrator: FindingBuilder,
    apart_ns: int | None,
    clock_error: float = 0.0,
) -> ClaimResult:
    findings: list[Finding] = []
    unreleased: list[Pair] = []
    violations = between_hosts = within = 0
    reported: set[tuple[int, int]] = set()
    for key, of_key in joined.work.items():
        unreleased += _unreleased(of_key, recording, apart_ns, clock_error)
        for pair in pairs(of_key, recording, apart_ns):
            violations += pair.sure
            between_hosts += pair.apart_ns is None
            within += not pair.sure and pair.apart_ns is not None
            if pair.sure and len(reported) < FINDINGS_MAX and (pair.first.process, pair.first.asked) not in reported:
                reported.add((pair.first.process, pair.first.asked))
                findings.append(_finding(key, pair, joined, narrator, clock_error))
    grants = sum(map(len, joined.work.values()))
    if not violations:
        findings += islice(_uncertain_findings(joined, recording, unreleased), FINDINGS_MAX)
    numbers = {"grants": grants, "violations": violations, "between_hosts": between_hosts, "within_clock_error": within}
    verdict = Verdict.INVALID if violations else Verdict.UNKNOWN if findings or between_hosts else Verdict.VALID
    reasons = {"within the clock error": within, UNPROVEN: recording.unproven if verdict is Verdict.VALID else 0}
    exempted = {reason: count for reason, count in reasons.items() if count}
    return ClaimResult(verdict, tuple(findings), numbers, judged=grants, exempted=exempted)


def _uncertain_findings(joined: MergedRecording, recording: Recording, unreleased: Sequence[Pair]) -> Iterator[Finding]:
    if not joined.work:
        yield Finding(CLAIM, Verdict.UNKNOWN, "no grant was recorded", data={"kind": "no-grants"})
    if recording.incomplete is not None:
        yield Finding(CLAIM, Verdict.UNKNOWN, recording.incomplete, data={"kind": "incomplete"})
    for doubt in recording.doubts:
        yield Finding(CLAIM, Verdict.UNKNOWN, doubt, data={"kind": "not-followed"})
    for first, second, _ in unreleased:
        message = (
            f"key {first.call.key!r}: {_who(first, joined)} has no recorded release and was last seen holding the"
            f" lock at {_moment(first.end):%Y-%m-%d %H:%M:%S} UTC. It may still have been working when"
            f" {_who(second, joined)} held the lock {max(0, second.start - first.end) / NANOSECONDS:.3f} s later"
        )
        yield Finding(CLAIM, Verdict.UNKNOWN, message, first.call.key, data={"kind": "never-released"})


def _finding(key: str, pair: Pair, joined: MergedRecording, narrator: FindingBuilder, clock_error: float) -> Finding:
    first, second = pair.first, pair.second
    both_s = max(0, min(first.end, second.end) - second.start) / NANOSECONDS
    lasted = f" for {both_s:.{3 if both_s >= 0.001 else 6}f} s" if both_s >= 1e-6 else ""
    headline = (
        f"key {key!r}: two clients held the lock at once{lasted}: {_who(first, joined)} from"
        f" {_moment(first.start):%Y-%m-%d} {_span(first)} UTC, and {_who(second, joined)} from"
        f" {_span(second)}"
    )
    roles = [
        (joined.acquire(first), _cause(pair, clock_error)),
        (joined.acquire(second), "acquired the lock meanwhile"),
    ]
    holders = [
        {"who": _who(one, joined), "from": start.isoformat(), "until": end.isoformat()}
        for one in (first, second)
        for start, end in [_bounds(one)]
    ]
    data = {"kind": "two-at-work", "both_s": both_s, "holders": holders}
    return narrator.finding(CLAIM, Verdict.INVALID, headline, roles, key=key, data=data)


def _cause(pair: Pair, clock_error: float) -> str:
    """Describe what the earlier of two overlapping holders did.

    If the times allow, also say whether the lock admitted a second client or the holder outlived its lease.
    """
    lease_ns, asked = pair.first.lease_ns, pair.first.asked
    if lease_ns is None:
        return "acquired the lock and had not released it"
    length = f"{lease_ns / NANOSECONDS:g} s"
    if lease_ns * (1 - clock_error) > pair.second.start - asked + (pair.apart_ns or 0):
        return f"acquired the lock, and its lease of {length} cannot have expired: the lock admitted a second client"
    over_s = (pair.first.end - asked - lease_ns) / NANOSECONDS
    if over_s > 0:
        return f"acquired the lock and kept working for up to {over_s:.3f} s after its lease of {length}"
    return f"acquired the lock with a lease of {length}"


def _who(one: WorkInterval, joined: MergedRecording) -> str:
    return joined.recording.writers[one.call.writer].description or f"process {one.process}"


def _moment(time: int) -> datetime:
    return datetime(1970, 1, 1, tzinfo=UTC) + timedelta(microseconds=time // 1000)


def _bounds(one: WorkInterval) -> tuple[datetime, datetime]:
    return _moment(min(one.start, one.end)), _moment(one.end)


def _span(one: WorkInterval) -> str:
    return " to ".join(f"{moment:%H:%M:%S.%f}"[:-3] for moment in _bounds(one))
