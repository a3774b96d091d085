"""Finds the fatal error of a process that ended by itself.

Only a panic or an uncaught exception certainly ended it. Any other error is just the last one that it logged.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import NamedTuple

from checker import Finding, panics
from checker.claims import node_exits, recovery
from checker.history import Event
from checker.timeline import NANOSECONDS
from fencepost.basics.run_folder import RunFolder
from fencepost.results.diagnosis.clusters.outages import DEAD
from fencepost.results.diagnosis.first_violations import shown_at
from fencepost.results.entries import log_lines, node_logs

#: A dying process logs few lines, and for less than a second, after its fatal error.
LAST_LINES = 6
_CAUSED_BY = "Caused by: "


class Crash(NamedTuple):
    """`ending` has the exit code or signal, and `lines` the end of the log, with the fatal error first."""

    sentence: str
    ending: str
    lines: list[node_logs.Line]


def of(finding: Finding, events: Sequence[Event], folder: RunFolder | None) -> Crash | None:
    """Return the exit that is a violation, or because of which a readiness probe failed."""
    if finding.claim == node_exits.CLAIM:
        for event in reversed(events[: shown_at(finding, events) + 1]):
            if event.f == node_exits.EXIT and (value := event.value or {}).get("node") == finding.details.node:
                name = str(value.get("node") or value.get("client"))
                return _described(name, event.time, str(value.get("says") or f"{name} exited"), folder)
    if finding.claim == recovery.CLAIM and (dead := DEAD.search(finding.data.get("error") or "")):
        return _described(dead[1], events[shown_at(finding, events)].time, dead[0], folder)
    return None


def _described(name: str, time_ns: int, account: str, folder: RunFolder | None) -> Crash:
    how, _, log = account.partition("; ")
    ending = re.sub(r" \(pid \d+\)", "", how)
    tail = [line.removeprefix("  ") for line in log.split("\n")[1:]]
    last = node_logs.last_entries(folder, name, time_ns, tail)[-LAST_LINES:]
    if panic := panics.dying_message(tail):
        fatal = next((entry for entry in last if panic in entry.text), node_logs.Entry(time_ns, panic))
        sentence = f"{name} crashed: {panic}"
    elif last and not re.search(r"\bSIG|memory", ending):  # a signal leaves no time to log why
        fatal = _last_error([entry for entry in last if last[-1].time - entry.time < NANOSECONDS])
        sentence = f"{name} crashed after logging: {log_lines.message(fatal.text)}"
    else:
        return Crash(f"Crashed process: {ending}", ending, [node_logs.Line(name, entry) for entry in reversed(last)])
    others = (entry for entry in reversed(last) if entry.text != fatal.text)
    return Crash(sentence, ending, [node_logs.Line(name, entry) for entry in (fatal, *others)])


def _last_error(entries: list[node_logs.Entry]) -> node_logs.Entry:
    """Return the last exception, or the line that first reported its cause; without one, the last error or line."""
    last = max(reversed(entries), key=lambda entry: (bool(entry.trace), log_lines.gravity(entry.text) > 1))
    causes = [frame.removeprefix(_CAUSED_BY) for frame in last.trace if frame.startswith(_CAUSED_BY)]
    return next((entry for entry in entries if causes and causes[-1] in entry.text), last)
