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
7. With `silent_stop`, a hold without a release or lease ends at its last line. The hand-over is counted as unproven. It
   is a doubt if the holder logged anything after the next grant, unless it had already asked again or been refused. A
   holder that does so later had restarted: its last `START_UP_NS` do not count, nor does any line if `holds` rules
   would have shown its work.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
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
from checker.recordings.logs.timestamps import Timestamp
from checker.timeline import NANOSECONDS

#: The key of a line that does not name its lock.
NO_KEY = "\0"

#: How long a process that has restarted may log before it asks for the lock.
START_UP_NS = 5 * NANOSECONDS

_NOT_HOLDING, _RELEASING = (ASKS, REFUSED), (RELEASES, RELEASED)

#: A host and a process.
Who = tuple[str, str]


@dataclass(slots=True, eq=False)
class Rule:
    event: str
    pattern: Regex | Wildcard
    matched: int = 0

    @property
    def name(self) -> str:
        return f"{self.event} '{self.pattern.text}'"


class Line(msgspec.Struct, gc=False):
    """A log line that matched a rule of the field map. It was logged from `time` to `latest`, in nanoseconds.

    While the files are being read, `time` counts from `base` and `latest` is not set.
    """

    base: Timestamp
    time: int
    resolution: int
    rule: Rule
    key: str
    who: Who
    file: str
    lease_s: float | None
    latest: int = 0

    @property
    def process(self) -> str:
        return self.who[1]


class Mention(NamedTuple):
    """A line that matches no rule. `where` is its file and line number."""

    time: int
    text: str
    where: str
    about_locks: bool


#: Returns the unmatched lines of these processes, in order of time, from the time given for each.
Mentions = Callable[[Mapping[Who, int]], Mapping[Who, Sequence[Mention]]]


class _Hold(msgspec.Struct):
    granted: Line
    acquire: Call
    last_seen: int
    depth: int = 1
    #: The last line that repeated the rule of `granted`.
    regranted: Line | None = None
    release: Call | None = None
    releases: list[Line] = []  # msgspec copies it
    #: The first line by which another client was granted the lock during this hold.
    overtaken: Line | None = None
    #: When its client next logged an event of this lock, after being overtaken.
    resumed: int | None = None
    #: Whether a `holds` line showed the client at work.
    traced: bool = False
    #: Whether the client asked for the lock or was refused it, after it was last seen and before it was overtaken.
    stood_down: bool = False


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
        if hold is not None and hold.release is None:
            if hold.overtaken is None:
                hold.stood_down |= event in _NOT_HOLDING
            elif hold.resumed is None:
                hold.resumed = line.time
        if event == ASKS:
            client.asked = line
        elif event == REFUSED:
            self._acquire(client, line).outcome = "fail"
            if hold is not None and hold.release is None and hold.overtaken is not None:
                client.hold = None
        elif event in _RELEASING:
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
        hold.traced, hold.stood_down = hold.traced or line.rule.event == HOLDS, False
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
    previous: dict[tuple[Who, str], Rule] = {}
    repeated: dict[Rule, None] = {}
    opening = set()
    for line in lines:
        before = previous.get((line.who, line.key))
        if line.rule.event == GRANTED:
            if before is None or before.event not in (GRANTED, HOLDS):
                opening.add(line.rule)
            elif before is line.rule:
                repeated[line.rule] = None
        previous[line.who, line.key] = line.rule
    return [rule for rule in repeated if rule not in opening] if opening else []


def _fill_keys(lines: list[Line], doubts: dict[str, str]) -> None:
    """Fill in the key of each line that names no lock, and remove the lines that still have none.

    The key is the only lock that the line's process holds or, if it holds none, the only lock in the log.
    """
    keys = {line.key for line in lines}
    if NO_KEY not in keys:
        return
    keys.remove(NO_KEY)
    held: dict[Who, set[str]] = {}
    for line in lines:
        own = held.setdefault(line.who, set())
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
    lines[:] = (line for line in lines if line.key != NO_KEY)


def recording_of(
    lines: list[Line], meaning: FieldMap, gaps: Sequence[int], mentions: Mentions, *, leases: bool
) -> Recording:
    """Return the recording of lines that are in order of time. No hold lasts across `gaps`, where lines are missing.

    Empties `lines`, so that the calls can reuse their memory. Raises HistoryError.
    """
    unnamed: dict[str, str] = {}
    _fill_keys(lines, unnamed)
    log, passed = _Log(meaning, leases and not unnamed), 0
    heartbeats = _heartbeats(lines) if len(meaning.events.get(GRANTED, ())) > 1 else []
    log.doubts |= unnamed
    clients: dict[tuple[Who, str], _Client] = {}
    numbers: dict[Who, int] = {}
    last: dict[int, int] = {}
    lines.reverse()
    while lines:
        line = lines.pop()
        if passed < len(gaps) and gaps[passed] < line.time:
            passed = bisect_left(gaps, line.time)
            for one in clients.values():
                one.hold = one.asked = None
        if (client := clients.get((line.who, line.key))) is None:
            client = clients[line.who, line.key] = _Client(numbers.setdefault(line.who, len(numbers)), len(clients))
        log.add(client, line, HOLDS if heartbeats and line.rule in heartbeats else line.rule.event)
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
    unreleased = [hold for hold in log.overtaken if hold.release is None]
    expired = [hold for hold in unreleased if hold.acquire.over is not None]
    stopped = [hold for hold in unreleased if hold.acquire.over is None and meaning.silent_stop]
    for hold in stopped:
        hold.acquire.over = hold.last_seen
    for holds, end in ((expired, "with their lease"), (stopped, "at their last line")):
        if holds:
            warnings.append(
                f"holds without a logged release were assumed to end {end}: {len(holds):,}, first by"
                f" {holds[0].granted.process} on key {holds[0].granted.key!r}"
            )
    # Only if releases are expected can an expiry hide one that no rule matches.
    releases = {RELEASES, RELEASED}
    expects_releases = not releases.isdisjoint(meaning.events) and releases.isdisjoint(meaning.optional)
    signs = _signs_of_life(expired if expects_releases else [], stopped, mentions)
    doubts = (*_warnings(log, list(clients)), *signs)
    return Recording(writers, log.calls, clocks, tuple(warnings), doubts=doubts, unproven=len(expired) + len(stopped))


def _signs_of_life(expired: Sequence[_Hold], stopped: Sequence[_Hold], mentions: Mentions) -> Iterator[str]:
    """Yield a doubt for each hold whose client logged an unmatched line after the next grant (rules 6 and 7).

    Lines after the client's own next matched line belong to another hold.
    """
    stopped = [hold for hold in stopped if not hold.stood_down and not (hold.traced and hold.resumed is not None)]
    since: dict[Who, int] = {}
    for hold in (*expired, *stopped):
        assert hold.overtaken is not None
        since[hold.granted.who] = min(hold.overtaken.time, since.get(hold.granted.who, hold.overtaken.time))
    if not since:
        return
    everything = mentions(since)
    about_locks = {who: [one for one in own if one.about_locks] for who, own in everything.items()}
    release = "If that line ends a hold, add it to `released`. If not, add `optional: [released]` to the field map"
    work = "If that line shows work under the lock, add it to `holds`. If it shows the contrary, add it to `refused`"
    for holds, lines, spared_ns, remedy in (
        (expired, about_locks, 0, release),
        (stopped, everything, START_UP_NS, work),
    ):
        for hold in holds:
            assert hold.overtaken is not None
            own = lines.get(hold.granted.who, ())
            at = bisect_left(own, hold.overtaken.time, key=lambda mention: mention.time)
            if at < len(own) and (hold.resumed is None or own[at].time < hold.resumed - spared_ns):
                yield (
                    f"key {hold.granted.key!r}: {hold.granted.process} logged no release, but was still running after"
                    f" {hold.overtaken.process} acquired the lock: {own[at].text!r} ({own[at].where}). {remedy}"
                )


def _warnings(log: _Log, clients: Sequence[tuple[Who, str]]) -> Iterator[str]:
    if len({key for _, key in clients}) == len(clients):
        yield "no lock was used by two processes, so no overlap could show. Add logs, or check `process` and `key`"
    yield from log.doubts.values()
    for key in log.unproven:
        if key not in log.measurable:
            yield (
                f"key {key!r}: holds appear to overlap, but all are shorter than `late` or the timestamps' resolution."
                " Log finer timestamps, and use `releases` for a line that is logged before the release"
            )
