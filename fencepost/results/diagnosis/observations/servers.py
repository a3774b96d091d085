"""Observations about a violation that followed a server's fault. None of them blames a line of the library."""

from __future__ import annotations

from checker.claims import availability, recovery
from checker.error_reasons import HELD, Reason
from checker.history import Operation
from checker.operations import refused
from checker.service.outages import MINORITY_OUTAGE
from checker.timeline import NANOSECONDS
from fencepost.results.diagnosis.blame import Blame
from fencepost.results.diagnosis.clusters.cluster import restarts
from fencepost.results.diagnosis.observations.observation import Observation

_DURABLE = "a confirmed lock must be held durably: across a restart, until its lease ends"


def observe(blame: Blame) -> Observation | None:
    if not blame.server_faults:
        return None
    if blame.overlap is not None:
        return Observation(hint=_DURABLE if was_lost_at_restart(blame) else "")
    return Observation(shown_as=recovery.CLAIM if _is_outage(blame, blame.cited[-1]) else None)


def _is_outage(blame: Blame, last: Operation) -> bool:
    """Return whether calls ended with errors after the faults, and not with refusals."""
    if blame.finding.claim != availability.CLAIM or last.error == HELD or last.outcome == "ok":
        return False
    if blame.details.kind == MINORITY_OUTAGE:
        return True
    healed = max(fault.end or fault.start for fault in blame.server_faults)
    asked = [call for call in blame.history.by_key[last.key] if healed < call.index <= last.index]
    unknown = (call for call in asked if call.outcome == "info" and call.reason is not Reason.STAGED)
    return blame.details.kind == "keeps-failing" or not all(map(refused, unknown))


def was_lost_at_restart(blame: Blame) -> bool:
    """Return whether a single server had restarts, and no other fault, since it last knew the lock or the token."""
    if (blame.timeline.nodes or 1) > 1 or blame.details.endless or len(blame.grants) < 2:
        return False
    known_s = max(blame.held_until, min(map(blame.decided, blame.grants))) / NANOSECONDS
    faults = [fault for fault in blame.server_faults if fault.end_s is None or fault.end_s > known_s]
    return bool(faults) and all(map(restarts, faults)) and known_s < faults[-1].start_s
