"""Whether a suite's green means anything.

A suite that runs nothing, whose faults are all skipped, or that would not see a bug if there were one, is green every
night. So it is red for that alone: when nothing came to a verdict, when faults were planned and none took effect, and
when a bug that was planted (a scenario that expects a violation) did not show.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from cluster.plurals import counted
from fencepost.runs.entry import Entry
from fencepost.runs.outcome import Status

_VERDICTS = frozenset({Status.PASSED, Status.VIOLATION, Status.UNMET, Status.COVERAGE})


def doubts(entries: Sequence[Entry]) -> Iterator[str]:
    """Each reason not to trust what the suite says, in words."""
    if not any(entry.status in _VERDICTS for entry in entries):
        yield "no run came to a verdict"
        return
    planned = [entry for entry in entries if entry.disturbed is not None]
    if planned and not any(entry.disturbed for entry in planned):
        yield f"no fault took effect in {counted(len(planned), 'run')} that planned some"
    missed = sorted({entry.name for entry in entries if entry.planted and entry.status is Status.UNMET})
    if missed:
        yield f"a planted bug was not found: {', '.join(missed)}"
