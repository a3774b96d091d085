"""Gives a violation its marks, by which `same_bug` recognizes its bug under another ID.

A *mark* names what the lock did wrong, and where. It has no fault and no line number, so it outlasts a change of seed,
of time budget and of unrelated code. A symptom is a mark only if it singles out a place. Two holders or a stuck lock
alone do not, since most bugs end so.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from enum import StrEnum

from checker.claims import acquire_timeouts, fencing
from checker.claims.catalog import EXCLUSION, OF_ONE_CALL
from checker.error_reasons import Reason
from checker.faults.traits import Effect, traits
from checker.run_warnings import message_kind
from fencepost.results.diagnosis import mistakes
from fencepost.results.diagnosis.blame import Blame
from fencepost.results.diagnosis.observations.servers import was_lost_at_restart

#: The weakness of every bug that a search finds after a fault.
RANDOM_FAULTS = "random faults"
#: Which write a cluster loses is chance, and any bug can make its replicas diverge. A renewal is lost
#: with its grant, or by a node that serves without a majority.
_SAME_DIAGNOSIS = {"lost release": "lost grant", "lost renewal": "", "replicas diverged": ""}
_TOKEN_WENT_BACK = "token went back"


class Basis(StrEnum):
    MISTAKE = "mistake"
    SYMPTOM = "symptom"
    #: What a cluster failed to withstand. Its code is not traced, so this is the nearest thing to a mistake.
    WEAKNESS = "weakness"
    #: What else the bug's runs showed.
    ENTAILED = "entailed"
    #: What went wrong first in an unsafe cluster, if that is known. The mark's `call` is the violated claim.
    DIAGNOSIS = "diagnosis"
    #: A further claim that an unsafe cluster violated on the same lock.
    CHECK = "check"


@dataclass(frozen=True, slots=True)
class Mark:
    """`what` went wrong in `call`. `function` is the lock's own function, if its clients were traced."""

    basis: Basis
    what: str
    call: str = ""
    function: str = ""
    #: Whether a diagnosis may only be the effect of another, as a repeated token is of a lost grant.
    vague: bool = False

    def matches(self, other: Mark) -> bool:
        untraced = not (self.function and other.function)
        return (self.what, self.call) == (other.what, other.call) and (untraced or self.function == other.function)


def of_violation(blame: Blame, function: str = "") -> Iterator[Mark]:
    """Yield the marks that the evidence around one violation gives."""
    claim = blame.finding.claim
    sender = "" if blame.call is None else blame.call.f
    if (mistake := mistakes.recognize(blame)) is not None:
        if mistake.name in mistakes.OF_DESIGN:
            yield Mark(Basis.MISTAKE, mistake.name)
        else:
            yield Mark(Basis.MISTAKE, mistake.name, sender, function)
    elif claim in (*EXCLUSION, fencing.CLAIM) and was_lost_at_restart(blame) and not blame.interventions:
        yield Mark(Basis.SYMPTOM, f"{claim}: lost at a restart")
    if blame.short_lease is not None:
        yield Mark(Basis.SYMPTOM, "a short lease")
    elif claim in OF_ONE_CALL and blame.cited:
        last = blame.cited[-1]
        answer = blame.finding.data.get("kind") if claim == acquire_timeouts.CLAIM else last.outcome
        if last.reason is Reason.RAISED:
            answer = message_kind(last.error or "")
        yield Mark(Basis.SYMPTOM, f"{claim}: {answer}", last.f, function)


def of_diagnosis(claim: str, name: str, cause: str) -> Mark:
    """Return the mark of a cluster's safety violation. The `name` and `cause` of its diagnosis may be empty."""
    if name == _TOKEN_WENT_BACK:  # a repeated token violates mutual exclusion too
        return Mark(Basis.DIAGNOSIS, name, fencing.CLAIM, vague=not cause)
    return Mark(Basis.DIAGNOSIS, _SAME_DIAGNOSIS.get(name, name), claim)


def of_log_message(message: str) -> Mark:
    """Return the mark by which a test, a search and a single run recognize one logged error."""
    return Mark(Basis.SYMPTOM, f"logged: {message}")


def weakness(blame: Blame, situation: str) -> Iterator[Mark]:
    """Yield what a cluster had to withstand before a violation. `situation` is the state that the lock was in."""
    end = max((call.end for call in blame.cited), default=len(blame.history.events))
    for fault in blame.timeline.faults:
        if not fault.took_effect or fault.start > end:
            continue
        what = class_of(fault.kind, len(fault.targets))
        yield Mark(Basis.WEAKNESS, what, f"{blame.finding.claim}: {situation}")


def class_of(fault: str, targets: int = 1) -> str:
    """Return the class of a kind of fault. One bug often shows under several kinds of one class."""
    kind = traits(fault)
    if kind.group in ("disks", "files"):
        return "a disk fault"
    if kind.effect is Effect.SHIFTS_CLOCK:
        return "a clock fault"
    return "a restart of several nodes" if kind.effect is Effect.RESTARTS and targets > 1 else "an outage"
