"""Selects what the nodes logged around a violation.

The lines come from `timed.log`. A run of an earlier release has only `node.log`, without times, so its last lines are
shown instead. A stack trace counts as one entry. A node that is cut off or whose peer was killed logs connection errors
by the hundred, and they would crowd out the lines that matter, so those that occur during a fault are set aside.
Of the rest, a kind of line that is rare in the node's log says most, such as an election among requests. Of a long log,
only a sample and the period's rarest lines are parsed.
"""

from __future__ import annotations

import contextlib
import math
import re
import shutil
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from cluster.places.processes import log_limits
from cluster.plurals import counted
from fencepost.report import log_lines, timed_log
from fencepost.run_folder import RunFolder
from fencepost.terminal_escaping import escape_controls

#: Limits on what is shown of one node: entries, lines of a stack trace, and characters of a line.
ENTRIES_MAX, TRACE_LINES_MAX, CHARACTERS_MAX = 15, 60, 400
#: The lines in a bug's entry.
TELLING_MAX = 3
#: A kind of line that a node logged no more often than this is no routine.
RARE_MAX = 3
#: Shown before and after the explained period. Errors that a fault causes are also logged this long after it.
MARGIN_NS = 2_000_000_000
#: A line gets its time when Fencepost reads it, up to this long after it was written.
STAMP_LAG_NS = 100_000_000
#: A finding keeps a longer log only for the explained period.
KEPT_BYTES_MAX = 5_000_000
#: The most lines of the period that are parsed.
PARSED_LINES_MAX = 2_000
#: Outside the period, the kinds of line are counted in this many evenly spaced blocks of this size.
SAMPLE_BLOCKS, BLOCK_BYTES = 32, 16_384

_COLOUR = re.compile(r"\x1b\[[0-9;]*m")
#: How Python's socketserver frames a traceback, and how Python joins two.
_FRAME = re.compile(r"-{20,}$|Exception (occurred during|in thread)|During handling of|The above exception was")
_TRACEBACK = "Traceback (most recent call last):"
#: The frames of Java, Node.js, .NET and Ruby, which follow their exception.
_STACK_FRAME = re.compile(r"\s+(at |from \S+:\d|\.\.\. \d+ more)|Caused by: ")
_CONNECTION_ERROR = re.compile(
    r"connection ?(reset|refused|aborted|timed out)|broken ?pipe|no route to host|(network|host) is unreachable"
    r"|i/o timeout|\bE(CONNRESET|CONNREFUSED|PIPE|TIMEDOUT|HOSTUNREACH)\b"
    r"|\b(TimeoutError|socket\.timeout|RemoteDisconnected|IncompleteRead\w*|SocketTimeoutException|EOFException)\b",
    re.IGNORECASE,
)


@dataclass(frozen=True, slots=True)
class Entry:
    """A log line that occurred `count` times in a row, or an exception with its stack `trace`.

    `time` is in ns on the history's clock; None if it is unknown.
    """

    time: int | None
    text: str
    trace: tuple[str, ...] = ()
    count: int = 1


@dataclass(frozen=True, slots=True)
class Excerpt:
    """The part of one node's log that is shown. `file` is the whole log, relative to the run directory.

    `omitted` counts the period's other entries. `errors` counts its connection errors during faults, and `examples` has
    one of each text. Unless the log is `timed`, the entries are its last ones.
    """

    node: str
    file: str
    timed: bool
    entries: tuple[Entry, ...]
    omitted: int = 0
    errors: int = 0
    examples: tuple[Entry, ...] = ()


def stamped(line: bytes, time_ns: int | None) -> bytes:
    """Return a line as `timed.log` has it. One from before the history, or without a time, starts with a dash."""
    known = time_ns is not None and time_ns >= 0
    return b"%9s %s\n" % (b"%.3f" % ((time_ns or 0) / 1e9) if known else b"-", line)


def files(folder: RunFolder) -> dict[str, Path]:
    """Return the best log of each node that has one. Links are not followed: the run may be someone else's."""
    found = {}
    for home in sorted(folder.path.glob("nodes/*")):
        for file in (folder.node_log(home.name), folder.timed_log(home.name)):
            if file.is_file() and not any(path.is_symlink() for path in (file, home, home.parent)):
                found[home.name] = file
    # Named nodes also have links n1, n2, ..., which a copy of the run turns into directories.
    return {node: file for node, file in found.items() if not re.fullmatch(r"n\d+", node)} or found


def around(folder: RunFolder, moments: Sequence[int], faults: Sequence[tuple[int, int]]) -> tuple[Excerpt, ...]:
    """Return each node's entries that say most about `moments`. `faults` are intervals. All times are in ns."""
    found = []
    for node, file in files(folder).items() if moments else ():
        timed = file == folder.timed_log(node)
        with contextlib.suppress(OSError):
            ranking = _Ranking(moments)
            lines = ranking.read(file) if timed else _last_lines(file, log_lines.readable)
            excerpt = Excerpt(node, file.relative_to(folder.path).as_posix(), timed, ())
            found.append(_selected(excerpt, _entries(lines), ranking, faults))
    return tuple(found)


def telling(folder: RunFolder, moments: Sequence[int], width: int) -> list[str]:
    """Return, for a few nodes, the line up to the last of `moments` that says most.

    Being rare is not enough here: so is each line of a node's start.
    """
    ranked: list[tuple[float, str, Entry]] = []
    for node, file in files(folder).items() if moments else ():
        with contextlib.suppress(OSError):
            ranking = _Ranking(moments)
            entries = filter(ranking.is_notable, _entries(ranking.read(file) if file == folder.timed_log(node) else ()))
            ranked += ((ranking.cost(one), node, one) for one in entries if one.trace or log_lines.weight(one.text))
    chosen: dict[str, Entry] = {}
    kinds = set()
    for _, node, entry in sorted(ranked, key=lambda item: item[:2]):
        if len(chosen) < TELLING_MAX and node not in chosen and log_lines.kind(entry.text) not in kinds:
            kinds.add(log_lines.kind(entry.text))
            chosen[node] = entry
    return _quoted(chosen.items(), width)


def only_of(folder: RunFolder, node: str, moments: Sequence[int], width: int) -> list[str]:
    """Return a node's gravest lines up to the last of `moments`, of kinds that no other node logged."""
    own: list[Entry] = []
    ranking, others = _Ranking(moments), _Ranking(moments)
    for name, file in files(folder).items() if moments else ():
        if file != folder.timed_log(name):
            continue
        with contextlib.suppress(OSError):
            if name == node:
                own = list(filter(ranking.is_notable, _entries(ranking.read(file))))
            else:
                others.read(file)
    kinds: dict[str, Entry] = {}
    for entry in sorted(own, key=lambda entry: (-log_lines.gravity(entry.text), ranking.cost(entry))):
        if not others.has_seen(entry):
            kinds.setdefault(log_lines.kind(entry.text), entry)
    return _quoted([(node, entry) for entry in kinds.values()][:TELLING_MAX], width)


def _quoted(entries: Iterable[tuple[str, Entry]], width: int) -> list[str]:
    """Return entries with their nodes in time order. The history's time replaces that of the node's own clock."""
    lines = sorted((entry.time or 0, node, log_lines.untimed(entry.text)) for node, entry in entries)
    return [log_lines.shortened(f"{time / 1e9:.3f} s  {node}  {text}", width) for time, node, text in lines]


def copy(run: RunFolder, target: RunFolder, moments: Sequence[int]) -> None:
    """Copy the nodes' logs, or of a long one the part around `moments`. Raises OSError."""
    for node, file in files(run).items():
        kept = target.path / file.relative_to(run.path)
        kept.parent.mkdir(parents=True, exist_ok=True)
        if file.stat().st_size <= KEPT_BYTES_MAX:
            shutil.copyfile(file, kept)
        elif file == run.timed_log(node) and moments:
            lines = timed_log.lines_in(file, _parts_around(file, moments))
            kept.write_bytes(b"".join(stamped(text.rstrip(b"\n"), time) for time, text in lines))
        else:
            kept.write_text("".join(f"{text}\n" for _, text in _last_lines(file)), "utf-8")


def as_text(excerpts: Sequence[Excerpt]) -> list[str]:
    """Return the entries of all nodes as lines in time order, followed by what was left out. Controls are escaped."""
    width = max((len(one.node) for one in excerpts), default=0)
    lines = []
    for node, entry in merged(excerpts):
        time = "" if entry.time is None else f"{entry.time / 1e9:.3f} s"
        lines.append(f"{time:>9}  {node:<{width}} | {entry.text}" + f" ({entry.count} times)" * (entry.count > 1))
    for one in excerpts:
        notes = [
            *(["it has no times, so these are its last lines"] if not one.timed else []),
            *([f"{one.omitted} more in this period"] if one.omitted and one.timed else []),
            *([f"{counted(one.errors, 'connection error')} not shown"] if one.errors else []),
            *(["nothing in this period"] if not one.entries and not one.errors else []),
        ]
        lines.append(f"whole log of {one.node}: {one.file}" + (f" ({'; '.join(notes)})" if notes else ""))
    return [escape_controls(line).replace("\n", "\\n") for line in lines]


def merged(excerpts: Sequence[Excerpt]) -> list[tuple[str, Entry]]:
    """Return each entry with its node, in time order. Those without a time come last, by node."""
    pairs = [(one.node, entry) for one in excerpts for entry in one.entries]
    return sorted(pairs, key=lambda pair: (pair[1].time is None, pair[1].time or 0))


_Line = tuple[int | None, str]


class _Ranking:
    """Ranks the entries of one node's log for an explanation of these `moments`."""

    def __init__(self, moments: Sequence[int]) -> None:
        self._moments = moments
        self._counts: Counter[str] = Counter()
        #: How many lines of the period were too repetitive to be parsed.
        self.skipped = 0

    def read(self, file: Path) -> list[_Line]:
        """Count the kinds of line in a timed log, and return its lines around the moments."""
        period = list(timed_log.lines_in(file, _parts_around(file, self._moments)))
        lines: list[_Line] = [(time, _readable(text)) for time, text in self._rarest(period)]
        self.skipped = len(period) - len(lines)
        self._counts.update(log_lines.kind(text) for _, text in lines)
        first, last = _period(self._moments)
        size = file.stat().st_size
        starts = range(0, size, max(BLOCK_BYTES, size // SAMPLE_BLOCKS))
        for time, text in timed_log.lines_in(file, [range(start, start + BLOCK_BYTES) for start in starts]):
            if time == timed_log.START_UP or not first <= time <= last:
                self._counts[log_lines.kind(_readable(text))] += 1
        return lines

    def _rarest(self, lines: list[tuple[int, bytes]]) -> list[tuple[int, bytes]]:
        """Return `PARSED_LINES_MAX` lines in their order. The messages take turns, each with its nearest line first."""
        if len(lines) <= PARSED_LINES_MAX:
            return lines
        distances = {time: min(abs(time - moment) for moment in self._moments) for time in dict(lines)}
        turns: Counter[bytes] = Counter()
        layouts = Counter(log_limits.layout_of(text) for _, text in lines)
        ranks = {}
        for place in sorted(range(len(lines)), key=lambda place: distances[lines[place][0]]):
            text = lines[place][1]
            turns[message := log_limits.message_of(text)] += 1
            ranks[place] = turns[message], layouts[log_limits.layout_of(text)]
        return [lines[place] for place in sorted(sorted(ranks, key=ranks.__getitem__)[:PARSED_LINES_MAX])]

    def has_seen(self, entry: Entry) -> bool:
        return log_lines.kind(entry.text) in self._counts

    def is_notable(self, entry: Entry) -> bool:
        """Return whether a bug's entry may quote a line. One from after the violation would read as its cause."""
        if entry.time is None or not 0 <= entry.time <= max(self._moments) + STAMP_LAG_NS:
            return False
        if entry.text.endswith(_TRACEBACK):  # the period ends before its exception
            return False
        if entry.text.startswith(log_limits.NOTICE):
            return False
        unusual = bool(entry.trace) or log_lines.weight(entry.text) > 0 or self._count(entry) <= RARE_MAX
        return unusual and not _CONNECTION_ERROR.search(entry.text)

    def cost(self, entry: Entry) -> float:
        """Return how little an entry says. Twice as many lines of its kind cost as much as twice the distance."""
        distance_s = min(abs((entry.time or 0) - moment) for moment in self._moments) / 1e9
        return math.log2(self._count(entry)) + math.log2(1 + distance_s) - 2 * log_lines.weight(entry.text)

    def best(self, entries: Sequence[Entry]) -> list[Entry]:
        """Return the `ENTRIES_MAX` entries that say most, in their order. The kinds of line take turns."""
        turns: Counter[str] = Counter()
        ranks = []
        for cost, place in sorted((self.cost(entry), place) for place, entry in enumerate(entries)):
            kind = log_lines.kind(entries[place].text)
            turns[kind] += 1
            ranks.append((turns[kind], cost, place))
        return [entries[place] for place in sorted(place for _, _, place in sorted(ranks)[:ENTRIES_MAX])]

    def _count(self, entry: Entry) -> int:
        return max(1, self._counts[log_lines.kind(entry.text)])


def _read(file: Path, offset: int = 0) -> Iterator[str]:
    """Yield a file's lines without colours, and only the start of one that is too long to hold in memory."""
    with file.open("rb") as log:
        log.seek(offset)
        whole = True
        for piece in iter(partial(log.readline, 16 * CHARACTERS_MAX), b""):
            if whole:
                yield _decoded(piece)
            whole = piece.endswith(b"\n")


def _cut(text: str) -> str:
    return text if len(text) <= CHARACTERS_MAX else text[:CHARACTERS_MAX] + " ..."


def _decoded(line: bytes) -> str:
    return _COLOUR.sub("", line[: 16 * CHARACTERS_MAX].decode(errors="replace").rstrip("\r\n")).expandtabs(4)


def _readable(line: bytes) -> str:
    return _cut(log_lines.readable(_decoded(line)))


def _period(moments: Sequence[int]) -> tuple[int, int]:
    return min(moments) - MARGIN_NS, max(moments) + MARGIN_NS


def _parts_around(file: Path, moments: Sequence[int]) -> list[range]:
    return timed_log.nearest(file, moments, _period(moments), log_limits.FILE_BYTES_MAX - log_limits.EDGE_BYTES)


def _last_lines(file: Path, shown: Callable[[str], str] = str) -> Sequence[_Line]:
    offset = max(0, file.stat().st_size - KEPT_BYTES_MAX // 10)
    return [(None, _cut(shown(text))) for text in _read(file, offset)][bool(offset) :]


def _entries(lines: Iterable[_Line]) -> Iterator[Entry]:
    """Group lines into entries, so that each stack trace is one, under the text of its exception."""
    entry: Entry | None = None
    unfinished = False  # a Python traceback ends with its exception
    for time, text in lines:
        if not text.strip() or _FRAME.match(text):
            continue
        if entry is not None and (unfinished or _STACK_FRAME.match(text)):
            trace = (*(entry.trace or (entry.text,))[1 - TRACE_LINES_MAX :], text)
            ends = unfinished and not text[0].isspace()
            entry, unfinished = replace(entry, text=text if ends else entry.text, trace=trace), unfinished and not ends
        elif entry is not None and entry.text == text and not entry.trace:
            entry = replace(entry, count=entry.count + 1)
        else:
            if entry is not None:
                yield entry
            entry, unfinished = Entry(time, text), text.endswith(_TRACEBACK)
    if entry is not None:
        yield entry


def _selected(
    excerpt: Excerpt, entries: Iterable[Entry], ranking: _Ranking, faults: Sequence[tuple[int, int]]
) -> Excerpt:
    others: list[Entry] = []
    errors, examples = 0, dict[str, Entry]()
    for entry in entries:
        during = (entry.time is None or start <= entry.time <= end + MARGIN_NS for start, end in faults)
        if _CONNECTION_ERROR.search(entry.text) and any(during):
            errors += entry.count
            if len(examples) < ENTRIES_MAX:
                examples.setdefault(re.sub(r"\d+", "0", entry.text), entry)
        else:
            others.append(entry)
    shown = ranking.best(others) if excerpt.timed else others[-ENTRIES_MAX:]
    omitted = len(others) - len(shown) + ranking.skipped
    return replace(excerpt, entries=tuple(shown), omitted=omitted, errors=errors, examples=tuple(examples.values()))
