"""Selects the log lines of a violation, from the nodes and the clients, without knowing any service's words.

A healthy service repeats itself, so what it logs for the first time says what has changed:

1. Lines that differ only in numbers, IDs or a random word are of one kind. A stack trace is part of its line.
2. A kind is new if that process had not logged it before the period. A restarted node is a new process. Clients log
   little, so all their kinds are new. An older warning counts too, if it recurs.
3. Each kind is shown once, whole, with its count. They are ordered by `_rank`, and then the latest first.
4. None is from after the violation, except a warning that was read so soon that it may have been written before.
5. What the deciding node logged between its last right answer and the wrong one ranks first, whatever its level.

The rank decides which lines are shown. An entry prints them in the order of time.
"""

from __future__ import annotations

import contextlib
import re
import shutil
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import NamedTuple

from checker.faults.affected_clients import CLIENT
from checker.history import OPEN
from cluster.libraries.runtime import line_trace
from cluster.places.processes import log_limits
from fencepost.basics.run_folder import RunFolder
from fencepost.results.entries import log_lines, timed_log
from fencepost.results.entries.bug_entry import LOGS_MAX

#: An entry quotes this many kinds.
LINES_MAX = 24
#: A summary has all the new kinds of rule 5, up to this many. More of them come from a whole failover or restart.
DECISIVE_MAX = 8
#: Limits on a line that is a dump, and on the frames that are quoted of a stack trace.
CHARACTERS_MAX, FRAMES_MAX = 2_000, 4
#: A line gets its time when Fencepost reads it, usually this soon after it was written, and on a busy machine later.
STAMP_LAG_NS, STAMP_LAG_NS_MAX = 50_000_000, 2_000_000_000
#: A finding keeps a longer log only for its period, with this margin.
KEPT_BYTES_MAX, MARGIN_NS = 5_000_000, 2_000_000_000
#: After this many different messages of one log, only lines with a new layout are parsed.
PARSED_LINES_MAX = 5_000
#: A long word is a parameter if this many lines differ in nothing else.
VARIANTS_MIN, RANDOM_LETTERS_MIN = 4, 6

_COLOUR = re.compile(r"\x1b\[[0-9;]*m")
#: How Python's socketserver frames a traceback, how Python joins two, and the stacks of a hung call, which `Where` has.
_SKIPPED = re.compile(rb"\s*$|-{20,}$|Exception occurred during|During handling of|The above exception was")
_STACK_DUMP = b"(most recent call first):"
_THREAD, _TRACEBACK = b"Exception in thread ", b"Traceback (most recent call last):"
_TRACEBACK_FRAME = re.compile(rb'  File ".*", line \d+, in ')
#: The frames of Java, Node.js, .NET and Ruby, which follow their exception, and those of a dump.
_STACK_FRAME = re.compile(rb'\s+(at |from \S+:\d|\.\.\. \d+ more|File ")|Caused by: ')
#: The frames in which Fencepost calls an adapter. The run may be from another installation.
_OWN_FRAME = re.compile(rb'\s+File ".*/cluster/libraries/(runtime/|client_main)')
#: The cases of a test share a server, and each has keys with its own number.
_KEY_OF_CASE = re.compile(r"\bc\d+-(?=k\d)")
#: Java logs an exception on the line after its message.
_JAVA_EXCEPTION = re.compile(rb"(?:[a-z]\w*\.)+[\w$]*(?:Exception|Error)\b")
_JAVA_FRAME = re.compile(r"at \S*?([\w$]+\.[\w$<>]+)\(\w+\.java:(\d+)\).*")
_PYTHON_FRAME = re.compile(r'File "(.+)", line (\d+),? in (.+)')


@dataclass(frozen=True, slots=True)
class Entry:
    """The first line of a kind, at a time in ns, and their `count`. `trace` has its frames, the innermost first."""

    time: int
    text: str
    trace: tuple[str, ...] = ()
    count: int = 1
    #: Its place in its log, which orders the lines that were read together.
    position: int = field(default=0, compare=False)


@dataclass(frozen=True, slots=True)
class Line:
    """A kind of line, the node or client that logged it first, and the `others` that logged it too."""

    source: str
    entry: Entry
    others: tuple[str, ...] = ()
    is_late: bool = False
    is_decisive: bool = False

    @property
    def quoted(self) -> str:
        """The line of an entry. The history's time replaces that of the source's own clock."""
        entry = self.entry
        text = " | ".join([log_lines.untimed(entry.text), *entry.trace[:FRAMES_MAX]])
        also = f", also on {', '.join(self.others)}" * bool(self.others)
        text += "  (read just after the violation)" * self.is_late + f"  ({entry.count} like it{also})" * (
            entry.count > 1
        )
        return f"{entry.time / 1e9:.3f} s  {self.source}  {text}"


@dataclass(frozen=True, slots=True)
class Excerpt:
    """The selected lines of one log, for `explain --json`. `file` is the whole log, relative to the run directory."""

    node: str
    file: str
    timed: bool
    entries: tuple[Entry, ...]
    #: Earlier releases selected a part of every kind of line, and counted the rest.
    omitted: int = 0
    errors: int = 0
    examples: tuple[Entry, ...] = ()


class _Message(NamedTuple):
    """The lines of a process that differ only in numbers. The `process` is its source and its count of restarts."""

    process: tuple[str, int]
    is_old: bool
    entry: Entry


def stamped(line: bytes, time_ns: int | None) -> bytes:
    """Return a line as `timed.log` has it. One from before the history, or without a time, starts with a dash."""
    known = time_ns is not None and time_ns >= 0
    return b"%9s %s\n" % (b"%.3f" % ((time_ns or 0) / 1e9) if known else b"-", line)


def files(folder: RunFolder, *, clients: bool = False) -> dict[str, Path]:
    """Return the best log of each node that has one, and the timed log of each of the `clients`.

    Links are not followed: the run may be someone else's.
    """

    def is_own(file: Path) -> bool:
        return file.is_file() and not any(path.is_symlink() for path in (file, file.parent, file.parent.parent))

    homes = (home.name for home in sorted(folder.path.glob("nodes/*")))
    found = {node: file for node in homes for file in (folder.node_log(node), folder.timed_log(node)) if is_own(file)}
    # Named nodes also have links n1, n2, ..., which a copy of the run turns into directories.
    found = {node: file for node, file in found.items() if not re.fullmatch(r"n\d+", node)} or found
    if clients:
        found |= {name: file for name, file in folder.timed_client_logs().items() if is_own(file)}
    return found


def new_lines(
    folder: RunFolder,
    since_ns: int,
    until_ns: int,
    bystanders: Collection[str] = (),
    restarts: Collection[tuple[str, int]] = (),
) -> list[Line]:
    """Return the kinds of line that are new between two times. Each of the `restarts` is a node and a time (ns)."""
    sources = files(folder, clients=True).keys() - set(bystanders)
    ranked, repeats = [], []
    for kind in _kinds(folder, sources, since_ns, until_ns, restarts):
        known = {message.process for message in kind if message.is_old}
        during = [message for message in kind if not message.is_old]
        new = [message for message in during if message.process not in known]
        for line in _folded(new or during, until_ns):
            if (new and not line.is_late) or _is_grave(line.entry):
                ranked.append((_rank(line, is_new=bool(new), is_first=not known), line))
            is_repeat = bool(new) and any(source == line.source for source, _ in known)
            if is_repeat and not line.is_late and not log_lines.is_of_connection(line.entry.text):
                repeats.append(line)
    # Lines that were read together have one time, and keep the order of their log.
    ranked.reverse()
    lines = [line for _, line in sorted(ranked, key=lambda pair: pair[0])]
    # Of what a restarted process repeats, the kinds that first appeared last are redone work, and not its start-up.
    latest = reversed(repeats)
    return [next(latest) if line in repeats else line for line in lines[:LINES_MAX]]


def with_decisive(
    lines: Sequence[Line],
    folder: RunFolder,
    deciders: Collection[str],
    since_ns: int,
    until_ns: int,
    restarts: Collection[tuple[str, int]] = (),
) -> list[Line]:
    """Return the result of `new_lines`, led by what the `deciders` logged since the last right answer."""
    new, familiar = list[Line](), list[Line]()
    for kind in _kinds(folder, deciders, since_ns, until_ns, restarts):
        known = {message.process for message in kind if message.is_old}
        during = [message for message in kind if not message.is_old]
        is_new = any(message.process not in known for message in during)
        is_of_start = is_new and any(message.entry.time == timed_log.START_UP for message in kind)
        if not is_of_start and not log_lines.is_of_connection(kind[0].entry.text):
            (new if is_new else familiar).extend(_folded(during, until_ns))
    for group in (new, familiar):
        group.sort(key=lambda line: (line.is_late, not _is_grave(line.entry), -line.entry.time, -line.entry.position))
    best = [line for line in lines[:LOGS_MAX] if line.entry.time >= since_ns]  # another node may know the cause
    decisive = [*(new if len(new) <= DECISIVE_MAX else new[:LOGS_MAX]), *best]
    marked = (replace(line, is_decisive=True) for line in decisive)
    unique: dict[tuple[str, int], Line] = {}
    for line in (*marked, *lines[: LINES_MAX // 2], *new, *familiar, *lines):
        unique.setdefault((line.source, line.entry.position), line)
    return list(unique.values())[:LINES_MAX]


def _kinds(
    folder: RunFolder, sources: Collection[str], since_ns: int, until_ns: int, restarts: Collection[tuple[str, int]]
) -> list[list[_Message]]:
    """Return the messages of these nodes and clients up to the end of a period, grouped by their kind."""
    kinds: defaultdict[str, list[_Message]] = defaultdict(list)
    for source, file in files(folder, clients=True).items():
        if file != folder.node_log(source) and source in sources:
            period = range(0 if source.startswith(CLIENT) else since_ns, until_ns + STAMP_LAG_NS + 1)
            with contextlib.suppress(OSError):
                for message in _messages(source, file, period, sorted(at for node, at in restarts if node == source)):
                    name = log_lines.kind(message.entry.text) + "".join(message.entry.trace[:FRAMES_MAX])
                    kinds[name].append(message)
    return _without_random_words(kinds)


def is_of_other_case(line: Line, keys: Collection[str]) -> bool:
    """Return whether a line names only locks of other cases than the one with these keys."""
    named = _KEY_OF_CASE.findall(line.entry.text)
    return bool(named) and not any(prefix in key for prefix in named for key in keys)


def _rank(line: Line, *, is_new: bool, is_first: bool) -> tuple[int, ...]:
    """Return a key that puts new warnings first, and last what any fault brings: lost connections, clients' errors.

    A warning that another process had logged before, as at each start, is not the first of its kind.
    """
    entry = line.entry
    is_of_client = line.source.startswith(CLIENT)
    is_ordinary = log_lines.is_of_connection(entry.text) or is_of_client or not is_new
    is_warning = is_of_client or (is_first and _is_grave(entry))
    has_died = entry.text.startswith(_THREAD.decode())
    return is_ordinary and not has_died, not is_warning, is_of_client, bool(line.others), -entry.time


def last_entries(folder: RunFolder | None, source: str, exit_ns: int, tail: Sequence[str]) -> list[Entry]:
    """Return the end of a dead process's log. The history has its `tail`, which may begin within a stack trace."""
    lines = [(exit_ns, line.encode()) for line in tail]
    if tail and folder is not None and (file := files(folder, clients=True).get(source)) is not None:
        with contextlib.suppress(OSError):
            near = list(
                timed_log.lines_in(file, timed_log.nearest(file, [exit_ns], (0, exit_ns + STAMP_LAG_NS_MAX), 1 << 17))
            )
            # What follows the tail is from the next process.
            ends = [
                place
                for place, (_, line) in enumerate(near)
                if line.strip() and lines[-1][1].rstrip().endswith(line.strip())
            ]
            lines = near[: ends[-1] + 1] if ends else lines
    numbered = enumerate(_with_traces(lines, OPEN))
    return [_entry(min(time, exit_ns), text, frames, position) for position, (time, text, frames) in numbered]


def by_source(folder: RunFolder, lines: Sequence[Line]) -> tuple[Excerpt, ...]:
    return tuple(
        Excerpt(
            source,
            file.relative_to(folder.path).as_posix(),
            file != folder.node_log(source),
            tuple(sorted((line.entry for line in lines if line.source == source), key=lambda entry: entry.position)),
        )
        for source, file in files(folder, clients=True).items()
    )


def copy(run: RunFolder, target: RunFolder, moments: Sequence[int]) -> None:
    """Copy the logs, or of a long one the part around `moments` (ns). Raises OSError."""
    for source, file in files(run, clients=True).items():
        kept = target.path / file.relative_to(run.path)
        kept.parent.mkdir(parents=True, exist_ok=True)
        if file.stat().st_size <= KEPT_BYTES_MAX:
            shutil.copyfile(file, kept)
        elif file != run.node_log(source) and moments:
            period = min(moments) - MARGIN_NS, max(moments) + MARGIN_NS
            lines = timed_log.lines_in(file, timed_log.nearest(file, moments, period, KEPT_BYTES_MAX))
            kept.write_bytes(b"".join(stamped(text.rstrip(b"\n"), time) for time, text in lines))
        else:
            kept.write_bytes(file.read_bytes()[-KEPT_BYTES_MAX // 10 :].partition(b"\n")[2])


def _messages(source: str, file: Path, period: range, restarts_ns: Sequence[int]) -> Iterator[_Message]:
    """Yield a log's messages up to the end of the period. Each is parsed once."""
    firsts: dict[tuple[int, bool, bytes], tuple[int, bytes, list[bytes], int]] = {}
    counts: defaultdict[tuple[int, bool, bytes], int] = defaultdict(int)
    lines = timed_log.lines_in(file, [range(file.stat().st_size)])
    for position, (time, text, frames) in enumerate(_with_traces(lines, period.stop)):
        key = bisect_right(restarts_ns, time), time not in period, log_limits.message_of(text)
        if key not in firsts and len(firsts) >= PARSED_LINES_MAX:
            key = *key[:2], log_limits.layout_of(text)
        firsts.setdefault(key, (time, text, frames, position))
        counts[key] += 1
    for key, first in firsts.items():
        if not (entry := _entry(*first, counts[key])).text.startswith(log_limits.NOTICE):
            yield _Message((source, key[0]), key[1], entry)


def _entry(time: int, text: bytes, frames: Sequence[bytes], position: int, count: int = 1) -> Entry:
    trace = tuple(_frame(frame) for frame in frames if not _OWN_FRAME.match(frame))
    return Entry(time, _readable(text), trace, count, position)


def _with_traces(lines: Iterable[tuple[int, bytes]], end_ns: int) -> Iterator[tuple[int, bytes, list[bytes]]]:
    """Yield the time, text and stack frames of each line before a time. A traceback has the text of its exception.

    The tracebacks of threads can be mixed with other output. Whose frames they are is then unknown, so none is kept.
    """
    time, text, frames = 0, b"", list[bytes]()
    in_traceback = is_mixed = False
    for next_time, raw in lines:
        line = raw.rstrip(b"\r\n")
        if _SKIPPED.match(line):
            continue
        is_misplaced = line.endswith(_TRACEBACK) if in_traceback else bool(_TRACEBACK_FRAME.match(line))
        is_mixed = is_misplaced or (is_mixed and line.startswith(b"  "))
        if is_mixed:
            frames = []
        elif in_traceback and not line[:1].isspace():
            text, in_traceback = text + line, False
        elif in_traceback:
            frames[:0] = [line] * bool(_STACK_FRAME.match(line))
        elif _STACK_FRAME.match(line):
            frames.append(line)
        elif _JAVA_EXCEPTION.match(line) and text and not frames and next_time == time:
            text += b": " + line
        elif line.endswith(_TRACEBACK) and text.startswith(_THREAD) and text.endswith(b":"):
            text, in_traceback = text + b" ", True
        else:
            if text and not text.endswith(_STACK_DUMP):
                yield time, text, frames
            if next_time >= end_ns:
                return
            in_traceback = line.endswith(_TRACEBACK)
            time, text, frames = next_time, b"" if in_traceback else line, []
    if text and not text.endswith(_STACK_DUMP):
        yield time, text, frames


def _without_random_words(kinds: dict[str, list[_Message]]) -> list[list[_Message]]:
    """Return the kinds, with those merged that differ only in one long word that has many values."""
    variants: defaultdict[tuple[str, str], list[str]] = defaultdict(list)
    for name in kinds:
        for word in re.finditer(rf"\w{{{RANDOM_LETTERS_MIN},}}", name):
            variants[name[: word.start()], name[word.end() :]].append(name)
    merged = dict(kinds)
    for (before, after), names in variants.items():
        alike = [name for name in names if name in merged]
        # The same word with a digit in it has been taken for a number.
        alike += [name for name in [f"{before}0{after}"] if name in merged]
        if len(alike) >= VARIANTS_MIN and re.search("[a-z]{3}", before + after):
            merged[alike[0]] = [message for name in alike for message in merged.pop(name)]
    return [merged[name] for name in kinds if name in merged]


def _folded(messages: Sequence[_Message], until_ns: int) -> Iterator[Line]:
    """Yield the first line of a kind. A node that it names has its own line, or it would seem to speak of itself."""
    while messages:
        (source, _), _, first = min(messages, key=lambda message: message.entry.time)
        named = set(re.findall(r"[\w-]+", first.text)) - {source}
        alike = [message for message in messages if message.process[0] not in named]
        others = tuple(sorted({message.process[0] for message in alike} - {source}))
        yield Line(source, replace(first, count=sum(one.entry.count for one in alike)), others, first.time > until_ns)
        messages = [message for message in messages if message.process[0] in named]


def _is_grave(entry: Entry) -> bool:
    return bool(entry.trace) or log_lines.gravity(entry.text) > 0


def _frame(line: bytes) -> str:
    """Return a stack frame. One of Python or Java is shortened."""
    text = _readable(line).strip()
    if (found := _PYTHON_FRAME.match(text)) is None:
        return _JAVA_FRAME.sub(r"\1:\2", text)
    file = Path(line_trace.INSTALLED.sub("", found[1]))
    return f"{file.name if file.is_absolute() else file}:{found[2]} in {found[3]}"


def _readable(line: bytes) -> str:
    text = log_lines.readable(_COLOUR.sub("", line[: 4 * CHARACTERS_MAX].decode(errors="replace")).expandtabs(4))
    return text if len(text) <= CHARACTERS_MAX else text[:CHARACTERS_MAX] + " ..."
