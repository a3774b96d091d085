"""Describes what a run shows about a violation that matches no well-known mistake.

Wrong advice costs its reader more than none, so:

1. A rule reads the history and the wire log. It never reads a case's name, title or step IDs: a case says what was
   tried, and often exposes another bug than the one that it was written for.
2. `seen` points out what is easy to miss among the `facts`. A `hint` needs the mistake that it corrects.
3. The rule that gives the hint also chooses the line, so that the two cannot contradict each other.
4. After a server's fault, the library is blamed only for what no server can cause, or what a story rules out.
"""

from __future__ import annotations

from checker.claims import recovery
from fencepost.results.diagnosis.blame import Blame
from fencepost.results.diagnosis.observations import calls, overlaps, servers, stuck_locks
from fencepost.results.diagnosis.observations.observation import Observation


def observe(blame: Blame) -> Observation:
    """Return the first observation that the evidence supports, or an empty one."""
    found = _of_calls(blame) if blame.cited else None
    details = blame.details
    if details.slow and not (found and found.hint):  # slow is not stuck, so no line is at fault
        shown_as = recovery.CLAIM if details.slow == "recovery" else None
        return Observation(details.measured, details.advice, shown_as=shown_as)
    return found or Observation()


def _of_calls(blame: Blame) -> Observation | None:
    return calls.observe(blame) or servers.observe(blame) or overlaps.observe(blame) or stuck_locks.observe(blame)
