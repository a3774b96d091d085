"""Checks the statements of a bug's entry against the raw lines of its run. It imports nothing from Fencepost.

A statement of an unknown form fails, and so does an unknown row. These are not checked:

- advice (`Fix`, `Docs`, `Hint`), and the rows and clauses that are about other runs;
- a case's title in `When`, apart from the faults, leaders and requests that it names;
- whether a `Cause` is the bug's real one. Only the events that it cites must have happened.
"""

import re

from tests.fencepost.diagnosis.fact_check import calls, clusters, diagram, prose, requests, seen
from tests.fencepost.diagnosis.fact_check.run import Run, quotes

__all__ = ["Run", "check"]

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
    for row in ("sentence", "cause", "seen"):
        reader.read(entry.get(row, ""))
    if title and entry["when"] == title:
        clusters.check_title(title, run)
        requests.check_title(title, run)
    else:
        reader.read(entry.get("when", ""))
    _where(entry.get("where", ()), run, reader)
    _logs(entry.get("logs", ()), run)
    for row, text in entry.get("more", ()):
        if row and row not in OF_OTHER_RUNS:
            reader.read(text)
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
    """Check that each node logged these words at this time, and before the violation."""
    times = []
    for line in lines:
        found = re.fullmatch(r"([\d.]+) s  (\S+)  (.*)", line)
        assert found, line
        time, node, text = found.groups()
        # A stack trace has the time of its first line.
        logged = re.findall(r"(?m)^ *([\d.]+) (.*)", run.logs.get(node, ""))
        original = " ".join(words for at, words in logged if 0 <= float(at) - float(time) < READ_LAG_S)
        assert all(quotes(word, original.lower()) for word in re.findall(r"\w+", text.lower())), line
        assert float(time) <= run.shown_s + READ_LAG_S, f"after the violation: {line}"
        times.append(float(time))
    assert times == sorted(times)
