"""Finds the removal of a lock file that let a second client in.

An acquire rightly takes a stale lock over. If the run shows why the lock went stale, or that its lease had run out
before its holder used it again, the bug is there and not in the removal.
"""

from __future__ import annotations

from typing import NamedTuple

from checker.history import Operation
from cluster.wire.log import Record
from fencepost.results import request_effects as effects
from fencepost.results.diagnosis.blame import Blame, end_of, start_of


class Removal(NamedTuple):
    """A request, the call that sent it, and the grant whose file it removed; None if both grants had locked that."""

    call: Operation | None
    request: Record
    victim: Operation | None = None


def harmful(blame: Blame, *, went_stale: bool) -> Removal | None:
    """Return the first removal of a holder's file, apart from the takeover of a stale lock."""
    if blame.overlap is None or blame.unwritten_grant:
        return None
    if (removal := of_locked_file(blame)) is not None:
        return removal
    for grant in blame.overlap:
        for request in blame.removals(grant):
            call = blame.sender(request)
            is_takeover = call is not None and call.f == "acquire"
            if not is_takeover or not (went_stale or _was_renewed_late(grant, blame)):
                return Removal(call, request, grant)
    return None


def _was_renewed_late(grant: Operation, blame: Blame) -> bool:
    return blame.late_renewal is not None and blame.client(blame.late_renewal) == blame.client(grant)


def of_locked_file(blame: Blame) -> Removal | None:
    """Return a release's removal of the file that two overlapping grants had locked."""
    if blame.overlap is None:
        return None
    requests = (request for grant in blame.overlap for request in blame.requests(grant))
    locked = {effects.file_name(request) for request in requests if effects.takes_kernel_lock(request)}
    start = min(map(start_of, blame.overlap))
    end = max(map(end_of, blame.overlap))
    for request in blame.wire:
        verb, _, file = request.label.partition(" ")
        if request.kind != "request" or verb != "unlink" or file not in locked or blame.is_harmless(request):
            continue
        call = blame.sender(request)  # a label does not say which lock's file it is
        is_meanwhile = start < (blame.arrival(request) or 0) < end
        if is_meanwhile and call and (call.f, call.key) == ("release", blame.finding.key):
            return Removal(call, request)
    return None


def was_unfinished(removal: Removal, blame: Blame) -> bool:
    """Return whether an acquire removed a file or directory before its creator's acquire had filled it."""
    if removal.victim is None or removal.call is None or removal.call.f != "acquire":
        return False
    name, removed = effects.file_name(removal.request), blame.arrival(removal.request) or 0
    later = (write for write in blame.writes(removal.victim) if (blame.arrival(write) or 0) > removed)
    return any(write.label == f"write {name}" or effects.file_name(write).startswith(f"{name}/") for write in later)
