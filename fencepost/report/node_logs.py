"""Selects the log lines of a violation, from the nodes and the clients, without knowing any service's words.

A healthy service repeats itself, so what it logs for the first time says what has changed:

1. Lines that differ only in numbers, IDs or a random word are of one kind. A stack trace counts as one line.
2. A node's kind is new if no node had logged it before the period. Clients log little, so all their kinds are new.
3. Each new kind is shown once, whole, with its count. The latest comes first, and none from after the violation.
4. If there are too many, the latest take turns with the latest warnings, stack traces and lines of clients. Every
   fault brings connection errors, so those do not count as warnings.
5. Room that is left goes to older warnings that recur in the period.
"""

from __future__ import annotations

import contextlib
import re
import shutil
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import chain, zip_longest
from pathlib import Path

from checker.faults.affected_clients import CLIENT
from cluster.libraries.runtime import line_trace
from cluster.places.processes import log_limits
from fencepost.report import log_lines, timed_log
from fencepost.run_folder import RunFolder

#: An entry quotes this many kinds, and among them this many older warnings.
LINES_MAX, OLDER_MAX = 24, 3
#: Limits on a line that is a dump, and on the frames that are quoted of a stack trace.
CHARACTERS_MAX, FRAMES_MAX = 2_000, 4
#: A line gets its time when Fencepost reads it, up to this long after it was written.
STAMP_LAG_NS = 100_000_000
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
#: The frames of Java, Node.js, .NET and Ruby, which follow their exception, and those of a dump.
_STACK_FRAME = re.compile(rb'\s+(at |from \S+:\d|\.\.\. \d+ more|File ")|Caused by: ')
#: The frames in which Fencepost calls an adapter. The run may be from another installation.
_OWN_FRAME = re.compile(rb'\s+File ".*/cluster/libraries/(runtime/|client_main)')
_PYTHON_FRAME = re.compile(r'File "(.+)", line (\d+),? in (.+)')


@dataclass(frozen=True, slots=True)
class Entry:
    """The first line of a kind, at a time in ns, and their `count`. `trace` has its frames, the innermost first."""

    time: int
    text: str
    trace: tuple[str, ...] = ()
    count: int = 1


@dataclass(frozen=True, slots=True)
class Line:
    """A kind of line, the node or client that logged it first, and the `others` that logged it too."""

    source: str
    entry: Entry
    others: tuple[str, ...] = ()

    @property
    def quoted(self) -> str:
        """The line of an entry. The history's time replaces that of the source's own clock."""
        entry = self.entry
        text = " | ".join([log_lines.untimed(entry.text), *entry.trace[:FRAMES_MAX]])
        also = f", also on {', '.join(self.others)}" * bool(self.others)
        return f"{entry.time / 1e9:.3f} s  {self.source}  {text}" + f"  ({entry.count} like it{also})" * (
            entry.count > 1
        )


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


@dataclass(slots=True)
class _Kind:
    """`lines` has the first line in the period, and the count there, of each of a kind's messages."""

    is_old: bool = False
    lines: list[tuple[str, Entry]] = field(default_factory=list)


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


def new_lines(folder: RunFolder, since_ns: int, until_ns: int, suspect: str | None = None) -> list[Line]:
    """Return the kinds of line that are new between two times, the latest first. A `suspect` node's are preferred."""
    kinds: defaultdict[str, _Kind] = defaultdict(_Kind)
    for source, file in files(folder, clients=True).items():
        if file != folder.node_log(source):
            with contextlib.suppress(OSError):
                start_ns = 0 if source.startswith(CLIENT) else since_ns
                _read_kinds(source, file, range(start_ns, until_ns + STAMP_LAG_NS + 1), kinds)
    folded = [(_folded(kind), kind.is_old) for kind in _without_random_words(kinds) if kind.lines]
    # Lines that were read together have one time, and keep the order of their log.
    folded = sorted(folded, key=lambda pair: pair[0].entry.time)[::-1]
    new = [line for line, is_old in folded if not is_old]
    grave = [line for line in new if _is_grave(line) or (line.source == suspect and not line.others)]
    older = [line for line, is_old in folded if is_old and _is_grave(line)][:OLDER_MAX]
    in_turns = filter(None, chain.from_iterable(zip_longest(grave, new)))
    chosen = list(dict.fromkeys([*in_turns, *older]))[:LINES_MAX]
    return [line for line, _ in folded if line in chosen]


def by_source(folder: RunFolder, lines: Sequence[Line]) -> tuple[Excerpt, ...]:
    return tuple(
        Excerpt(
            source,
            file.relative_to(folder.path).as_posix(),
            file != folder.node_log(source),
            tuple(line.entry for line in reversed(lines) if line.source == source),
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


def _read_kinds(source: str, file: Path, period: range, kinds: defaultdict[str, _Kind]) -> None:
    """Add a log's lines up to the end of the period to their kinds. Each message is parsed once."""
    firsts: dict[tuple[bool, bytes], tuple[int, bytes, list[bytes]]] = {}
    counts: defaultdict[tuple[bool, bytes], int] = defaultdict(int)
    for time, text, frames in _with_traces(timed_log.lines_in(file, [range(file.stat().st_size)]), period.stop):
        key = time in period, log_limits.message_of(text)
        if key not in firsts and len(firsts) >= PARSED_LINES_MAX:
            key = time in period, log_limits.layout_of(text)
        firsts.setdefault(key, (time, text, frames))
        counts[key] += 1
    for key, (time, text, frames) in firsts.items():
        trace = tuple(_frame(frame) for frame in frames if not _OWN_FRAME.match(frame))
        entry = Entry(time, _readable(text), trace, counts[key])
        if entry.text.startswith(log_limits.NOTICE):
            continue
        kind = kinds[log_lines.kind(entry.text)]
        if time in period:
            kind.lines.append((source, entry))
        else:
            kind.is_old = True


def _with_traces(lines: Iterable[tuple[int, bytes]], end_ns: int) -> Iterator[tuple[int, bytes, list[bytes]]]:
    """Yield the time, text and stack frames of each line before a time. A traceback has the text of its exception."""
    time, text, frames = 0, b"", list[bytes]()
    in_traceback = False
    for next_time, raw in lines:
        line = raw.rstrip(b"\r\n")
        if _SKIPPED.match(line):
            continue
        if in_traceback and not line[:1].isspace():
            text, in_traceback = text + line, False
        elif in_traceback:
            frames[:0] = [line] * bool(_STACK_FRAME.match(line))
        elif _STACK_FRAME.match(line):
            frames.append(line)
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


def _without_random_words(kinds: dict[str, _Kind]) -> list[_Kind]:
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
            parts = [merged.pop(name) for name in alike]
            merged[alike[0]] = _Kind(any(part.is_old for part in parts), [one for part in parts for one in part.lines])
    return list(merged.values())


def _folded(kind: _Kind) -> Line:
    source, first = min(kind.lines, key=lambda line: line[1].time)
    count = sum(entry.count for _, entry in kind.lines)
    return Line(source, replace(first, count=count), tuple(sorted({other for other, _ in kind.lines} - {source})))


def _is_grave(line: Line) -> bool:
    return log_lines.is_grave(line.source, line.entry.text, has_trace=bool(line.entry.trace))


def _frame(line: bytes) -> str:
    """Return a stack frame. One of Python is shortened to the form of `Where`."""
    text = _readable(line).strip()
    if (found := _PYTHON_FRAME.match(text)) is None:
        return text
    file = Path(line_trace.INSTALLED.sub("", found[1]))
    return f"{file.name if file.is_absolute() else file}:{found[2]} in {found[3]}"


def _readable(line: bytes) -> str:
    text = log_lines.readable(_COLOUR.sub("", line[: 4 * CHARACTERS_MAX].decode(errors="replace")).expandtabs(4))
    return text if len(text) <= CHARACTERS_MAX else text[:CHARACTERS_MAX] + " ..."
