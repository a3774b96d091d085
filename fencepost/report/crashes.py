"""Finds the fatal error of a process that ended by itself.

Only a panic or an uncaught exception certainly ended it. Any other error is just the last one that it logged.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from checker import panics
from checker.history import Event
from checker.timeline import NANOSECONDS
from fencepost.report import log_lines, node_logs
from fencepost.run_folder import RunFolder

#: A dying process logs few lines, and for less than a second, after its fatal error.
LAST_LINES = 6
_CAUSED_BY = "Caused by: "


class Crash(NamedTuple):
    """`ending` has the exit code or signal, and `lines` the end of the log, with the fatal error first."""

    sentence: str
    ending: str
    lines: list[node_logs.Line]


def of(event: Event, folder: RunFolder | None) -> Crash:
    """Return the crash that an `exit` event records."""
    value = event.value or {}
    name = str(value.get("client") or value.get("node"))
    how, _, log = str(value.get("says") or f"{name} exited").partition("; ")
    ending = re.sub(r" \(pid \d+\)", "", how)
    tail = [line.removeprefix("  ") for line in log.split("\n")[1:]]
    last = node_logs.last_entries(folder, name, event.time, tail)[-LAST_LINES:]
    if panic := panics.dying_message(tail):
        fatal = next((entry for entry in last if panic in entry.text), node_logs.Entry(event.time, panic))
        sentence = f"{name} crashed: {panic}"
    elif (error := _last_error([one for one in last if last[-1].time - one.time < NANOSECONDS])) is not None:
        fatal, sentence = error, f"{name} crashed after logging: {log_lines.message(error.text)}"
    else:
        return Crash(f"Crashed process: {ending}", ending, [node_logs.Line(name, entry) for entry in reversed(last)])
    return Crash(sentence, ending, [node_logs.Line(name, entry) for entry in dict.fromkeys((fatal, *reversed(last)))])


def _last_error(entries: list[node_logs.Entry]) -> node_logs.Entry | None:
    """Return the last exception, or the line that first reported its cause; without one, the last error or warning."""
    last = max(reversed(entries), key=lambda entry: (bool(entry.trace), log_lines.gravity(entry.text)), default=None)
    if last is None or not (last.trace or log_lines.gravity(last.text)):
        return None
    causes = [frame.removeprefix(_CAUSED_BY) for frame in last.trace if frame.startswith(_CAUSED_BY)]
    return next((entry for entry in entries if causes and causes[-1] in entry.text), last)
