"""Turns the matched lines of a log into acquires and releases, claiming no more than the lines show.

`asks`, `granted`, `holds`, `releases` and `released` are the events of the field map. A *doubt* is a sign that the log
may have been misread; it turns a `valid` verdict into `unknown`.

1. A timestamp is an interval as wide as its resolution. A hold has begun by the end of its `granted` interval. It
   lasts at least until the start of the interval of its last `holds` line or of its `releases` line.
2. A `released` line is logged afterwards, so the release may have happened up to `late_ns` earlier.
3. A lease starts some time after the client's request. Without an `asks` line, only its latest possible end is known.
4. A holder that is granted the lock again continues its hold, unless its lease had expired or another client was
   granted the lock in between. If as many releases as grants follow, the grants were nested and the last release
   counts. Two threads that log under one name look the same, so this is a doubt unless the lock is declared reentrant.
5. If a holder is refused the lock after another client's grant, the holder has lost the lock at an unknown time.
6. A hold without a release ends with its lease, as after a crash. That is an assumption, so it gets a warning. It is a
   doubt if, after the next grant, the holder logged an unmatched line about the lock, such as a failed release.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

import msgspec

from checker.events import HistoryError
from checker.recordings.calls import Call, Clock, Recording, Writer
from checker.recordings.logs.field_map import (
    ASKS,
    GRANTED,
    HOLDS,
    REFUSED,
    RELEASED,
    RELEASES,
    FieldMap,
    Regex,
    Wildcard,
)
from checker.timeline import NANOSECONDS

#: The key of a line that does not name its lock.
NO_KEY = "\0"


@dataclass(slots=True, eq=False)
class Rule:
    event: str
    pattern: Regex | Wildcard
    matched: int = 0

    @property
    def name(self) -> str:
        return f"{self.event} '{self.pattern.text}'"


class Line(msgspec.Struct, gc=False):
    """A log line that matched a rule of the field map. Times are in nanoseconds."""

    time: int
    resolution: int
    rule: Rule
    key: str
    process: str
    host: str
    file: str
    lease_s: float | None

    @property
    def latest(self) -> int:
        return self.time + max(1, self.resolution - 1)

    @property
    def client(self) -> tuple[str, str, str]:
        return self.host, self.process, self.key


class Mention(NamedTuple):
    """A line that matches no rule but may be about a lock. `where` is its file and line number."""

    time: int
    text: str
    where: str


#: By host and process, in order of time.
Mentions = Mapping[tuple[str, str], Sequence[Mention]]


@dataclass(slots=True)
class _Hold:
    granted: Line
    acquire: Call
    last_seen: int
    depth: int = 1
    #: The last line that repeated the rule of `granted`.
    regranted: Line | None = None
    release: Call | None = None
    releases: list[Line] = field(default_factory=list)
    #: The first line by which another client was granted the lock during this hold.
    overtaken: Line | None = None
    #: When its client next logged an event of this lock, after being overtaken.
    resumed: int | None = None


@dataclass(slots=True)
class _Client:
    """One process's use of one key."""

    writer: int
    number: int
    asked: Line | None = None
    hold: _Hold | None = None
    seen: bool = False


class _Log:
    def __init__(self, meaning: FieldMap, leases: bool) -> None:
        self._late_ns, self._reentrant, self._leases = meaning.late_ns, meaning.reentrant, leases
        self.calls: list[Call] = []
        self.doubts: dict[str, str] = {}
        self._first: dict[str, Line] = {}
        self._newest: dict[str, _Hold] = {}
        #: By key: the tick in which the last hold that outlasted its tick began.
        self._outlasted: dict[str, int] = {}
        #: By key: overlaps in the order of the lines that the timestamps cannot prove.
        self.unproven: Counter[str] = Counter()
        #: Keys with a hold that is long enough to prove an overlap.
        self.measurable: set[str] = set()
        #: The holds that had no release yet when another client was granted the lock.
        self.overtaken: list[_Hold] = []

    def add(self, client: _Client, line: Line, event: str) -> None:
        hold = client.hold
        if hold is not None and hold.overtaken is not None and hold.resumed is None:
            hold.resumed = line.time
        if event == ASKS:
            client.asked = line
        elif event == REFUSED:
            self._acquire(client, line).outcome = "fail"
            if hold is not None and hold.release is None and hold.overtaken is not None:
                client.hold = None
        elif event in (RELEASES, RELEASED):
            self._release(client, line)
        elif hold is None or hold.release is not None or (event == GRANTED and _has_lapsed(hold, line)):
            self._grant(client, line)
        else:
            hold.depth += event == GRANTED
            if event == GRANTED and line.rule is hold.granted.rule:
                hold.regranted = line
            client.asked = None
            self._saw(hold, line)
        client.seen |= event != ASKS

    def _acquire(self, client: _Client, line: Line) -> Call:
        asked, client.asked = client.asked, None
        call = Call(client.writer, client.number, "acquire", line.key, (asked or line).time, line.latest, "ok")
        call.lease_s = line.lease_s if asked is not None and self._leases else None
        self.calls.append(call)
        return call

    def _grant(self, client: _Client, line: Line) -> None:
        call = self._acquire(client, line)
        call.grant = str(len(self.calls))
        if (previous := self._newest.get(line.key)) is not None and previous is not client.hold:
            previous.overtaken = line
            if previous.release is None:
                self.overtaken.append(previous)
        self._first.setdefault(line.key, line)
        client.hold = self._newest[line.key] = _Hold(line, call, line.time)
        self._saw(client.hold, line)

    def _saw(self, hold: _Hold, line: Line) -> None:
        # One nanosecond keeps the end of a hold after the invocation of its acquire.
        hold.acquire.last_seen = hold.last_seen = line.time + 1
        if (lease_s := hold.granted.lease_s) is not None:
            hold.acquire.over = line.time - self._late_ns + round(lease_s * NANOSECONDS)

    def _release(self, client: _Client, line: Line) -> None:
        began = line.time - (self._late_ns if line.rule.event == RELEASED else 0)
        if (hold := client.hold) is None:
            if not client.seen and (first := self._first.get(line.key)) is not None and first.latest < began:
                self.doubts[line.key] = (
                    f"key {line.key!r}: {line.process} released the lock without a logged grant, and may have held it"
                    f" when {first.process} acquired it. Add earlier logs, or check `granted` and `process`"
                )
            return
        if hold.release is None:
            end = max(began, hold.last_seen)
            hold.release = Call(client.writer, client.number, "release", line.key, end, grant=hold.acquire.grant)
            self.calls.append(hold.release)
            self._measure(hold, line, end)
        if not hold.releases or hold.releases[0].rule is line.rule:
            hold.releases.append(line)
            # More releases than grants are repeats of one release, and only the first counts.
            counted = line if len(hold.releases) == hold.depth else hold.releases[0]
            hold.release.began = max(began - (line.time - counted.time), hold.last_seen)
            if len(hold.releases) == 2 and not self._reentrant and _is_nested(hold):
                self.doubts[line.key] = (
                    f"key {line.key!r}: {line.process} acquired the lock twice before releasing it twice. If those were"
                    " two threads, add the thread to `process`; if the lock is reentrant, set `reentrant: true`"
                )
        if len(hold.releases) <= hold.depth:
            hold.release.ended = max(line.latest, hold.release.began)
            hold.release.outcome = "ok" if line.rule.event == RELEASED else "info"

    def _measure(self, hold: _Hold, release: Line, end: int) -> None:
        if end > hold.granted.latest + hold.granted.resolution:
            self.measurable.add(release.key)
        # Two holds that begin in one tick and both outlast it overlap in any order of their lines.
        if release.time > hold.granted.time:
            if self._outlasted.get(release.key) == hold.granted.time and release.key not in self.unproven:
                self.unproven[release.key] = 1
            self._outlasted[release.key] = hold.granted.time
        if (other := hold.overtaken) is None or (hold.granted.latest <= other.time and other.latest < end):
            return
        # A grant in the last tick of a longer hold is a hand-over. Other ties have an order only within one file.
        if hold.granted.time < other.time < release.time or (
            other.time == hold.granted.time and other.file == release.file
        ):
            self.unproven[release.key] += 1


def _is_nested(hold: _Hold) -> bool:
    """Return whether a hold with two releases was also granted twice, rather than one release being logged twice."""
    if hold.regranted is None:
        return False
    return hold.regranted.time != hold.granted.time or hold.releases[0].time != hold.releases[1].time


def _has_lapsed(hold: _Hold, line: Line) -> bool:
    return hold.overtaken is not None or (hold.acquire.over is not None and hold.acquire.over <= line.latest)


def _heartbeats(lines: Sequence[Line]) -> list[Rule]:
    """Return the `granted` rules that match only repeated lines of a holder, such as "still leading".

    Such lines show that the holder is working, not that it got a new grant.
    """
    previous: dict[tuple[str, str, str], Rule] = {}
    repeated: dict[Rule, None] = {}
    opening = set()
    for line in lines:
        before = previous.get(line.client)
        if line.rule.event == GRANTED:
            if before is None or before.event not in (GRANTED, HOLDS):
                opening.add(line.rule)
            elif before is line.rule:
                repeated[line.rule] = None
        previous[line.client] = line.rule
    return [rule for rule in repeated if rule not in opening] if opening else []


def _with_keys(lines: Sequence[Line], doubts: dict[str, str]) -> Sequence[Line]:
    """Fill in the key of each line that names no lock, and return the lines that have a key.

    The key is the only lock that the line's process holds or, if it holds none, the only lock in the log.
    """
    keys = {line.key for line in lines}
    if NO_KEY not in keys:
        return lines
    keys.remove(NO_KEY)
    held: dict[tuple[str, str], set[str]] = {}
    for line in lines:
        own = held.setdefault(line.client[:2], set())
        if line.key == NO_KEY and len(own or keys) == 1:
            (line.key,) = own or keys
        if line.key == NO_KEY:
            doubts[NO_KEY] = (
                f"a line of {line.process} matches {line.rule.name} but does not name its lock; check `key`"
            )
        elif line.rule.event in (GRANTED, HOLDS):
            own.add(line.key)
        elif line.rule.event in (RELEASES, RELEASED):
            own.discard(line.key)
    if not keys:
        raise HistoryError(doubts[NO_KEY])
    return [line for line in lines if line.key != NO_KEY]


def recording_of(
    lines: Sequence[Line], meaning: FieldMap, gaps: Sequence[int], mentions: Mentions, *, leases: bool
) -> Recording:
    """Return the recording of lines that are in order of time. No hold lasts across `gaps`, where lines are missing.

    Raises HistoryError.
    """
    unnamed: dict[str, str] = {}
    lines = _with_keys(lines, unnamed)
    log, heartbeats, passed = _Log(meaning, leases and not unnamed), _heartbeats(lines), 0
    log.doubts |= unnamed
    clients: dict[tuple[str, str, str], _Client] = {}
    numbers: dict[tuple[str, str], int] = {}
    last: dict[int, int] = {}
    for line in lines:
        if passed < len(gaps) and gaps[passed] < line.time:
            passed = bisect_left(gaps, line.time)
            for one in clients.values():
                one.hold = one.asked = None
        if (client := clients.get(line.client)) is None:
            client = clients[line.client] = _Client(numbers.setdefault(line.client[:2], len(numbers)), len(clients))
        log.add(client, line, HOLDS if line.rule in heartbeats else line.rule.event)
        last[client.writer] = line.time
    clocks = {host: Clock(host) for host, _ in numbers}
    writers = [
        Writer(name if len(clocks) == 1 or host in name else f"{name} on {host}", host, last[number])
        for (host, name), number in numbers.items()
    ]
    warnings = [
        f"the rule {rule.name} only repeats while a lock is held, so it was read as `holds`" for rule in heartbeats
    ]
    if count := log.unproven.total():
        warnings.append(f"apparent overlaps within `late` or the timestamps' resolution were not counted: {count:,}")
    if expired := [hold for hold in log.overtaken if hold.release is None and hold.acquire.over is not None]:
        warnings.append(
            f"holds without a logged release were assumed to end with their lease: {len(expired):,}, first by"
            f" {expired[0].granted.process} on key {expired[0].granted.key!r}"
        )
    doubts = (*_warnings(log, list(clients)), *_unmatched_releases(expired, mentions))
    return Recording(writers, log.calls, clocks, tuple(warnings), doubts=doubts)


def _unmatched_releases(expired: Sequence[_Hold], mentions: Mentions) -> Iterator[str]:
    """Yield a doubt for each expired hold that may have ended with a release that no rule matches.

    The sign is an unmatched line about locks that the holder logged after another client's grant, and before its own
    next matched line.
    """
    for hold in expired:
        assert hold.overtaken is not None
        own = mentions.get(hold.granted.client[:2], ())
        at = bisect_left(own, hold.overtaken.time, key=lambda mention: mention.time)
        if at < len(own) and (hold.resumed is None or own[at].time < hold.resumed):
            yield (
                f"key {hold.granted.key!r}: {hold.granted.process} logged no release, but was still running after"
                f" {hold.overtaken.process} acquired the lock: {own[at].text!r} ({own[at].where}). If that line ends a"
                " hold, add it to `released`. If not, add `optional: [released]` to the field map"
            )


def _warnings(log: _Log, clients: Sequence[tuple[str, str, str]]) -> Iterator[str]:
    if len({key for *_, key in clients}) == len(clients):
        yield "no lock was used by two processes, so no overlap could show. Add logs, or check `process` and `key`"
    yield from log.doubts.values()
    for key in log.unproven:
        if key not in log.measurable:
            yield (
                f"key {key!r}: holds appear to overlap, but all are shorter than `late` or the timestamps' resolution."
                " Log finer timestamps, and use `releases` for a line that is logged before the release"
            )
