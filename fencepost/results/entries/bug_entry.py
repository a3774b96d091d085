"""What a reader is told about one bug, and its forms for a terminal and for Markdown. `templates/entry.html` has HTML.

An entry is made once, from the run that shows the bug, and stored in that run's `bugs.json` and in its finding. Every
command and report shows that entry. It is stored without `replay`, which depends on where the reader is.
"""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import msgspec
from rich.console import Console
from rich.text import Text

from checker.severity import is_safety
from checker.timeline import NANOSECONDS
from fencepost.basics import audit_folder, vocabulary
from fencepost.basics.atomic_files import write_json
from fencepost.basics.command_hints import NAME, command, in_store
from fencepost.basics.terminal_escaping import escape_controls, indented
from fencepost.results.diagnosis.clusters import Diagnosis
from fencepost.results.diagnosis.frames import Source
from fencepost.results.entries import log_lines
from fencepost.results.entries.request_diagram import Diagram

FILE = "bugs.json"
#: The columns of a summary.
WIDTH = 100
#: A summary has this much of a log line, which is about two of its own lines.
LOG_CHARACTERS_MAX = 170
#: The labels of the rows that are code or commands, and so are never wrapped.
VERBATIM = ("", "Before", "Logs", "Stack", "Rerun", "Docs", "Calls", "Report", "Bisect", "Replay")
#: The lines of `Where` beside the place and its code, in a summary without `-v`.
CALLERS_MAX = 3
#: The lines of `Logs` in such a summary.
LOGS_MAX = 3
#: A short entry keeps its context if that has no more lines than this.
CONTEXT_MAX = 2
#: Without a cause, it also keeps this many lines amid its proof, since one of them usually did the damage.
AMID_MAX = 4
PROOF = "> "
CLIENT, SERVER = "client", "server"
_THROUGH, _CALLED_FROM = "through ", "called from "
_AFTER_TIME = " s  "
#: The space in "1.5 s", and what stands in for it while a line is wrapped.
_BEFORE_UNIT, _NO_BREAK = re.compile(r"(?<=\d) (?=s\b)"), "\N{OPEN BOX}"
#: The file, line and function with which `Where` begins if the clients were traced.
_LINE = re.compile(r".+?:\d+ in \S+")

#: A label and its text. An empty label continues the row above.
Row = tuple[str, str]


@dataclass(frozen=True, slots=True)
class Evidence:
    """Indexes of `history.jsonl` and of `wire.jsonl`, and a fact's time in ns. A call is given by its invocation."""

    events: tuple[int, ...] = ()
    requests: tuple[int, ...] = ()
    time: int | None = None
    #: Whether only the whole entry shows it.
    context: bool = False


@dataclass(frozen=True, slots=True)
class BugEntry:
    """One bug. A field that the evidence does not fill is empty.

    `where` has the place, followed by its code and its callers. `docs` is the manual's page on the `fix`. `steps` has
    the facts that led to it. A bug that matches no known mistake may have a note on what was `seen`, and a `hint`.
    `more` has further rows, such as the bug's other symptoms. `logs` has new kinds of log line, the best first.
    """

    claim: str
    sentence: str
    id: str = ""
    where: tuple[str, ...] = ()
    when: str = ""
    cause: str = ""
    fix: str = ""
    docs: str = ""
    hint: str = ""
    more: tuple[Row, ...] = ()
    replay: str = ""
    diagram: Diagram | None = None
    seen: str = ""
    #: The claim whose name describes the bug better than that of the violated one.
    shown_as: str | None = None
    steps: tuple[str, ...] = ()
    logs: tuple[str, ...] = ()
    #: What went wrong first in a cluster, such as "lost grant".
    diagnosis: str = ""
    #: What supports each of the `steps`. Earlier releases stored none.
    evidence: tuple[Evidence, ...] = ()
    #: The other failed checks that this entry explains.
    covers: tuple[str, ...] = ()
    #: History indexes: the call with the wrong answer, the failed calls of an outage, or else the event that shows it.
    wrong: tuple[int, ...] = ()
    #: The calls that are a violation together, and their clients.
    cited: tuple[int, ...] = ()
    clients: tuple[int, ...] = ()
    #: `CLIENT` or `SERVER`, if the evidence tells them apart.
    at_fault: str = ""
    #: The request at fault, by its index in the wire log.
    request: int | None = None
    #: The place of each of the `logs` in its own log. Earlier releases stored none.
    log_positions: tuple[int, ...] = ()
    #: How many of the first `logs` are from between the last right answer and the wrong one. A summary has them all.
    decisive_logs: int = 0

    @property
    def kind(self) -> str:
        return vocabulary.bug(self.shown_as or self.claim)

    @property
    def name(self) -> str:
        """What its sentence calls it, for the lines that refer to it."""
        return self.diagnosis if self.diagnosis and self.sentence.lower().startswith(self.diagnosis) else self.kind

    @property
    def safety(self) -> bool:
        return is_safety(self.claim)

    @property
    def title(self) -> str:
        """The sentence with the place. Many bugs end in the same sentence, so a list of them needs both."""
        whole = dict(self.more).get("Detail", "")
        # A list has no `Detail`, and earlier releases dropped even the clause that makes an answer wrong.
        sentence = whole if whole.startswith(self.sentence) else self.sentence
        if not self.where:
            return sentence
        kind, colon, rest = sentence.partition(": ")
        return f"{kind} at {self.place}: {rest}" if colon else f"{sentence}, at {self.place}"

    @property
    def place(self) -> str:
        """The line or the request with which `Where` begins."""
        first = self.where[0] if self.where else ""
        return line[0] if (line := _LINE.match(first)) else first

    @property
    def wrong_steps(self) -> set[int]:
        """The numbers of the lines of `Seen` that show what is `wrong`, from 1."""
        return {number for number, one in enumerate(self.evidence, 1) if not set(one.events).isdisjoint(self.wrong)}

    @property
    def marked_steps(self) -> list[str]:
        """The lines of `Seen`, with `PROOF` before those that are the violation together."""
        proof = {*self.cited, *self.wrong}
        marks = ["  " if proof.isdisjoint(one.events) else PROOF for one in self.evidence]
        return list(map(str.__add__, marks, self.steps) if PROOF in marks else self.steps)

    @property
    def brief(self) -> BugEntry:
        """The entry without the context in which its proof would be lost."""
        marked = [place for place, step in enumerate(self.marked_steps) if step.startswith(PROOF)] or [0]
        amid = [one for one in self.evidence[marked[0] : marked[-1]] if one.context]
        if self.cause or len(amid) > AMID_MAX:
            amid = []
        lines = zip(self.steps, self.evidence, strict=False)
        kept = [(step, one) for step, one in lines if not one.context or one in amid]
        if (omitted := len(self.evidence) - len(kept)) <= CONTEXT_MAX or not kept:
            return self
        steps, evidence = zip(*kept, strict=True)
        more = "More", f"{NAME} explain shows {omitted} more lines of calls, faults and elections"
        return replace(self, steps=steps, evidence=evidence).shown_with(more)

    @property
    def facts(self) -> list[tuple[int, str]]:
        """The lines of `Seen`, each with its time in ns."""
        texts = (step.partition(_AFTER_TIME)[2] for step in self.steps)
        return [(evidence.time or 0, text) for evidence, text in zip(self.evidence, texts, strict=False)]

    @property
    def logs_in_order(self) -> list[str]:
        """The `logs` in the order of time. Earlier releases ranked the last of several lines with one time first."""
        positions = self.log_positions or range(len(self.logs), 0, -1)
        return [line for *_, line in sorted(zip(map(_logged_s, self.logs), positions, self.logs, strict=False))]

    @property
    def is_current(self) -> bool:
        """Whether it has the evidence of its run as this release selects it."""
        return bool(self.evidence) and self.evidence[0].time is not None

    @property
    def drawing(self) -> list[str]:
        """The diagram's lines, if it adds to `Seen` the order in which requests reached the server."""
        if self.diagram is None or (self.steps and not self.diagram.has_requests):
            return []
        return list(self.diagram.lines())

    @property
    def is_diagnosed(self) -> bool:
        """Whether it says more than the checker's finding and the history do."""
        return bool(self.where or self.cause or self.diagnosis or self.seen or self.hint)

    def with_few_callers(self) -> BugEntry:
        """Return the entry with at most `CALLERS_MAX` other frames. The adapter's and the nearest callers say most."""
        callers = [place for place, line in enumerate(self.where) if line.startswith(_CALLED_FROM)]
        callees = [place for place, line in enumerate(self.where) if line.startswith(_THROUGH)]
        dropped = [*callers[-1:], *callers[:-1], *callees][CALLERS_MAX:]
        return replace(self, where=tuple(line for place, line in enumerate(self.where) if place not in dropped))

    def shown_with(self, *rows: Row, replay: str = "") -> BugEntry:
        """Return the entry with what only its reader's situation can add."""
        return replace(self, more=(*self.more, *rows), replay=replay or self.replay)

    def renamed(self, bug_id: str) -> BugEntry:
        """Return the entry with another ID, also in the commands that it suggests."""
        more = tuple((label, text.replace(f" {self.id}`", f" {bug_id}`")) for label, text in self.more)
        return replace(self, id=bug_id, more=more)

    def rows(self) -> list[Row]:
        rows = [
            *labelled("Seen", self.marked_steps),
            ("When", self.when),
            *labelled("Where", self.where),
            ("Cause", self.cause),
            ("Fix", self.fix),
            ("Docs", self.docs and f"{NAME} docs {self.docs}"),
            ("Note" if self.steps else "Seen", self.seen),
            ("Hint", self.hint),
            *labelled("Logs", self.logs_in_order),
            *self.more,
            ("Replay", self.replay),
        ]
        return [(label, text) for label, text in rows if text]

    def is_code(self, label: str) -> bool:
        return label in VERBATIM or (label == "Seen" and bool(self.steps))

    def lines(self, prefix: str = "", *, verbose: bool = False, width: int = WIDTH) -> Iterator[str]:
        """Yield the entry for a terminal, with control characters escaped. `prefix` is a text such as "1. "."""
        yield from wrapped(prefix, self.sentence, width)
        best_logs = self.logs[: max(LOGS_MAX, self.decisive_logs)]
        shown = self if verbose else replace(self.brief, logs=best_logs).with_few_callers()
        for place, (name, text) in enumerate(shown.rows()):
            label = " " * len(prefix) + (name and f"{name}:").ljust(8)
            if name == "Docs":  # here, the reader can start Fencepost as this process was started
                yield indented(label + command(["docs", self.docs]))
            elif place < len(shown.steps):
                time, gap, fact = text.partition(_AFTER_TIME)
                lines = wrapped(label + time + gap, _BEFORE_UNIT.sub(_NO_BREAK, fact), width)
                yield from (line.replace(_NO_BREAK, " ") for line in lines)
            elif text in self.logs and not verbose:
                yield from wrapped(label, log_lines.shortened(text, LOG_CHARACTERS_MAX), width)
            elif self.is_code(name):
                yield indented(label + text)
            else:
                yield from wrapped(label, text, width)

    def text(self, width: int = WIDTH) -> str:
        """Return the whole entry as plain text, for `explain`, pytest and JUnit."""
        drawn = self.drawing
        return "\n".join([*self.lines(verbose=True, width=width), *[""] * bool(drawn), *drawn])

    def markdown(self) -> str:
        """Return the rows and the diagram as Markdown. The caller makes a heading of the sentence."""
        brief = replace(self.brief, more=self.more)
        marks = any(step.startswith(PROOF) for step in brief.marked_steps)
        lines = _block("**Seen:**" + " (`>` marks the proof)" * marks, brief.marked_steps)
        for name, text in brief.rows()[len(brief.steps) :]:
            shown = _code_span(text.strip()) if self.is_code(name) else escaped(text)
            lines.append(f"- **{name}:** {shown}" if name else f"  - {shown}")
        lines += _block("With the other events:", self.marked_steps if brief.steps != self.steps else ())
        return "\n".join([*lines, *_block("Calls and requests:", self.drawing)]).strip("\n") + "\n"


def _logged_s(line: str) -> float:
    return float(time[0]) if (time := re.match(r"\d+\.\d+", line)) else 0


def _block(title: str, lines: Sequence[str]) -> list[str]:
    """Return an indented block of Markdown, which nothing in its text can end; nothing without lines."""
    return ["", title, "", textwrap.indent(escape_controls("\n".join(lines)), "    "), ""] if lines else []


def where(source: Source) -> tuple[str, ...]:
    """Return the lines of `Where` for a line of the lock's code; none unless the run shows its effect."""
    if not source.is_proven:
        return ()
    line, *callers = source.frames
    return (
        f"{line.place} {vocabulary.plain(source.did)}",
        *([f"  {line.code}"] if line.code else []),
        *(_THROUGH + callee.place for callee in reversed(source.through)),
        *(_CALLED_FROM + caller.place for caller in callers),
    )


def labelled(label: str, lines: Sequence[str]) -> list[Row]:
    """Return the rows of a text of several lines."""
    return [("" if number else label, line) for number, line in enumerate(lines)]


def read(folder: Path) -> list[BugEntry]:
    """Return the entries in the directory of a run, test or finding, the worst first. Earlier releases stored none."""
    try:
        return msgspec.json.decode((folder / FILE).read_bytes(), type=list[BugEntry])
    except (OSError, msgspec.DecodeError):
        return []


def write(folder: Path, entries: Iterable[BugEntry]) -> None:
    """Store the entries in a directory. Raises OSError."""
    write_json(folder / FILE, msgspec.to_builtins([replace(entry, replay="") for entry in entries]))


def replay_command(target: str, store: Path, path: Path | None = None) -> str:
    """Return the command that replays a bug ID, or a directory, of a store.

    A replay must not be stored in an audit, so there the bug is named by its `path`.
    """
    if audit_folder.is_store(store):
        return command(["repro", str(path or target)])
    return in_store(["repro", target], store)


def show(lines: Iterable[str], console: Console) -> None:
    """Print the lines of a summary, with its headings and its verdict emphasized."""
    for line in lines:
        text = Text(line)
        text.highlight_regex(r"^(\d+\.|NEW|KNOWN) .*|^[A-Z][\w ,]+:", "bold")
        for verdict, colour in (("VALID|PASSED", "green"), ("INVALID|FAILED", "red"), ("UNKNOWN|WARNED", "yellow")):
            text.highlight_regex(f"^({verdict}): .*", colour)
        console.print(text, soft_wrap=True)


def wrapped(label: str, text: str, width: int = WIDTH) -> list[str]:
    """Return the lines of a text that follows a label, indented to the label's width."""
    lines = textwrap.wrap(escape_controls(text), width - len(label), break_long_words=False, break_on_hyphens=False)
    return (label + indented("\n".join(lines)).replace("\n    ", "\n" + " " * len(label))).splitlines()


def escaped(text: str) -> str:
    """Return text on one line, in a form that neither Markdown nor HTML interprets."""
    line = escape_controls(text).replace("&", "&amp;").replace("<", "&lt;").replace("\n", " ")
    return re.sub(r"[\\`*_|\[\]#]", r"\\\g<0>", line)


def _code_span(text: str) -> str:
    """Return Markdown from which a command can be copied as it is, unless it could be taken for markup."""
    return escaped(text) if re.search(r"[`\n]|<\S", text) else f"`{escape_controls(text)}`"


def timed(steps: Sequence[tuple[int, str]]) -> tuple[str, ...]:
    """Return the lines of `Seen` for texts with their times in ns."""
    times = [f"{time / NANOSECONDS:.3f}" for time, _ in steps]
    width = max(map(len, times), default=0)
    return tuple(f"{time:>{width}}{_AFTER_TIME}{text}" for time, (_, text) in zip(times, steps, strict=True))


def diagnosed(diagnosis: Diagnosis, entry: BugEntry) -> BugEntry:
    """Return the entry with the diagnosis of its cluster."""
    return replace(
        entry,
        sentence=diagnosis.sentence,
        diagnosis=diagnosis.name,
        when=diagnosis.when or entry.when,
        steps=timed(diagnosis.seen),
        cause=diagnosis.cause,
        fix=diagnosis.fix,
        docs=diagnosis.docs,
        hint=diagnosis.hint,
    )
