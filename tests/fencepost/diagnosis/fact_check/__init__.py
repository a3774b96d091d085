"""Checks the statements of a bug's entry against the raw lines of its run. It imports nothing from Fencepost.

A statement of an unknown form fails, and so does an unknown row. These are not checked:

- advice (`Fix`, `Docs`, `Hint`), and the rows and clauses that are about other runs;
- a case's title in `When`, apart from the faults, leaders and requests that it names;
- whether a `Cause` is the bug's real one. Only the events that it cites must have happened.
"""

import re

from tests.fencepost.diagnosis.fact_check import calls, clusters, diagram, picture, prose, requests, seen
from tests.fencepost.diagnosis.fact_check.run import ROUNDING_S, Run, is_at, quotes, value

__all__ = ["Run", "check", "check_picture"]

check_picture = picture.check

CLAUSES = calls.CLAUSES | requests.CLAUSES | clusters.CLAUSES
OF_OTHER_RUNS = ("Also", "After", "Needs", "Story", "Rerun")
#: A log line gets its time when it is read.
READ_LAG_S = 0.101


def check(entry, run, title=None):
    """Raise AssertionError for the first statement of an entry, as `bugs.json` has it, that its run does not bear out.

    `title` is that of the test's case.
    """
    seen.check(entry, run)
    reader = prose.Reader(run, CLAUSES)
    title_words, detail = entry.get("sentence", "").removesuffix(" ..."), dict(entry.get("more", ())).get("Detail")
    if detail:  # it is read below, and the title must only leave words out
        words = iter(re.findall(r"\w+", detail))
        assert all(any(one.startswith(word) for one in words) for word in re.findall(r"\w+", title_words)), title_words
    for row in ("cause", "seen") if detail else ("sentence", "cause", "seen"):
        reader.read(entry.get(row, ""))
    if title and entry["when"] in (title, f"no fault is needed (case: {title})"):
        clusters.check_title(title, run)
        requests.check_title(title, run)
    else:
        reader.read(entry.get("when", ""))
    _where(entry.get("where", ()), run, reader)
    _logs(entry.get("logs", ()), run)
    _marks(entry, run)
    rows = []
    for row, text in entry.get("more", ()):
        rows += [(row, [])] * bool(row)
        rows[-1][1].append(text)
    for row, texts in rows:
        if row == "Stack":
            _stack(texts, run)
        elif row not in OF_OTHER_RUNS:
            reader.read(texts[0])
    if entry.get("diagram"):
        diagram.check(entry["diagram"], run)


def _where(lines, run, reader):
    """Check that a client executed the place with these callers, and what the line is said to have done."""
    place = r"(?:through |called from )?(\S+):(\d+) in (\S+) ?"
    frames = [re.match(place, line) for line in lines if not line.startswith(" ")]

    def has(stack, found):
        return any(file.endswith(found[1]) and [str(line), name] == [found[2], found[3]] for file, line, name in stack)

    if any(frames):
        assert any(all(has(stack, frame) for frame in frames) for *_, stack in run.traces), lines
    for line in lines[:1]:
        reader.read(re.sub(f"^{place}", "", line))


def _logs(lines, run):
    """Check that each source logged these words at this time, before the violation, and at least so many lines."""
    for line in lines:
        found = re.fullmatch(r"([\d.]+) s  (\S+)  (.*?)(?:  \((\d+) like it(?:, also on (.+))?\))?", line)
        assert found, line
        time, source, text, count, others = found.groups()
        text, is_late, _ = text.partition("  (read just after the violation)")
        # A stack trace has the time of its first line.
        at_once = (words for at, words in _logged(run, source) if 0 <= at - float(time) < READ_LAG_S)
        # A process has logged its last lines by its exit, whenever they were read.
        exits = (
            str(value(one)).replace("\\n", " ") + run.logs.get(source, "")
            for one in run.of("exit") + run.of("ready")
            if is_at(time, one)
        )
        original = " ".join((*at_once, *exits)).lower()
        assert all(quotes(word, original) for word in re.findall(r"\w+", text.lower())), line
        assert float(time) <= run.shown_s + (READ_LAG_S if is_late else ROUNDING_S), f"after the violation: {line}"
        alike = [_alike(text, float(time), one, run) for one in (source, *(others.split(", ") if others else ()))]
        assert all(alike[1:]), line
        assert count is None or 1 < int(count) <= sum(alike), line


def _logged(run, source):
    return [(float(at), words) for at, words in re.findall(r"(?m)^ *([\d.]+) (.*)", run.logs.get(source, ""))]


def _alike(text, since_s, source, run):
    """Return how many lines a source logged, from a time up to the violation, that share a word with a text."""
    words = set(re.findall(r"[a-z]{2,}", text.lower()))
    lines = (line.lower() for at, line in _logged(run, source) if since_s <= at <= run.shown_s + READ_LAG_S)
    return sum(not words or any(word in line for word in words) for line in lines)


def _stack(lines, run):
    """Check that a cited call of this client hung with these frames, in this order."""
    client, noun = re.fullmatch(r"client (\d+)'s (.+) hung, innermost line first:", lines[0]).groups()
    said = [re.match(r"(\S+):(\d+) in ([^:]+)", line).groups() for line in lines[1:]]

    def has(stack):
        frames = iter(stack)
        return all(
            any(one.endswith(file) and [int(line), name] == rest for one, *rest in frames) for file, line, name in said
        )

    assert said
    assert any(has(value(run.last(call)).get("stack", ())) for call in run.made(noun, client, run.cited)), lines


def _marks(entry, run):
    """Check the calls that an entry marks as wrong, and its clients."""
    assert not run.cited or set(entry.get("wrong", ())) <= set(run.cited)
    assert set(entry.get("clients", ())) <= set(map(run.client, run.cited))
