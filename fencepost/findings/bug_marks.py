"""Decides whether two violations with different bug IDs are one bug: the same mistake at the same place.

An ID names what exposed a violation, so one bug has several. A *mark* names what the lock did wrong, and where. It has
no fault and no line number, so it outlasts a change of seed, of time budget and of unrelated code.

1. If both violations match a well-known mistake, only those mistakes count.
2. Otherwise a symptom counts, if it singles out a place. Two holders or a stuck lock alone do not: most bugs end so.
3. A random run has no rerun that isolates its cause, so it also matches what a known bug was seen to entail.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from enum import StrEnum

from checker.claims import acquire_timeouts, lost_lock, release_answers, unexpected_exceptions
from checker.error_reasons import Reason
from checker.faults.traits import Effect, traits
from checker.run_warnings import message_kind
from checker.severity import is_safety
from fencepost.diagnosis import mistakes
from fencepost.diagnosis.blame import Blame

#: The claims that one call violates by its own answer.
_OF_ONE_CALL = (lost_lock.CLAIM, release_answers.CLAIM, acquire_timeouts.CLAIM, unexpected_exceptions.CLAIM)


class Basis(StrEnum):
    MISTAKE = "mistake"
    SYMPTOM = "symptom"
    #: What a cluster failed to withstand. Its code is not traced, so this is the nearest thing to a mistake.
    WEAKNESS = "weakness"
    #: What else the bug's runs showed.
    ENTAILED = "entailed"


@dataclass(frozen=True, slots=True)
class Mark:
    """`what` went wrong in `call`. `function` is the lock's own function, if its clients were traced."""

    basis: Basis
    what: str
    call: str = ""
    function: str = ""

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
    if blame.short_lease is not None:
        yield Mark(Basis.SYMPTOM, "a short lease")
    elif claim in _OF_ONE_CALL and blame.cited:
        last = blame.cited[-1]
        answer = blame.finding.data.get("kind") if claim == acquire_timeouts.CLAIM else last.outcome
        if last.reason is Reason.RAISED:
            answer = message_kind(last.error or "")
        yield Mark(Basis.SYMPTOM, f"{claim}: {answer}", last.f, function)


def weakness(blame: Blame, situation: str) -> Iterator[Mark]:
    """Yield what a cluster had to withstand before a violation. `situation` is the state that the lock was in."""
    end = max((call.end for call in blame.cited), default=len(blame.history.events))
    for fault in blame.timeline.faults:
        if not fault.took_effect or fault.start > end:
            continue
        kind = traits(fault.kind)
        if kind.group in ("disks", "files"):
            what = "a disk fault"
        elif kind.effect is Effect.SHIFTS_CLOCK:
            what = "a clock fault"
        elif kind.effect is Effect.RESTARTS and len(fault.targets) > 1:
            what = "a restart of several nodes"
        else:
            what = "an outage"
        yield Mark(Basis.WEAKNESS, what, f"{blame.finding.claim}: {situation}")


def same_bug(known: Collection[Mark], seen: Collection[Mark], *, random_run: bool = False) -> bool:
    """Return whether a violation with the marks `seen` is the bug that has the `known` ones."""
    offered = [mark for mark in known if random_run or mark.basis is not Basis.ENTAILED]
    sought = [mark for mark in seen if mark.basis is not Basis.ENTAILED]
    if _names(known, Basis.MISTAKE) and _names(seen, Basis.MISTAKE):
        sought = [mark for mark in seen if mark.basis is Basis.MISTAKE]
    return any(mark.matches(other) for mark in sought for other in offered)


def differ(known: Collection[Mark], seen: Collection[Mark], basis: Basis) -> bool:
    """Return whether both have marks of this basis, and those contradict each other."""
    old = _names(known, basis)
    new = _names(seen, basis)
    if not old or not new or old & new:
        return False
    # The runs of one bug can match two mistakes, and which of them becomes its example is chance.
    return old.isdisjoint(_names(seen, Basis.ENTAILED)) or new.isdisjoint(_names(known, Basis.ENTAILED))


def gravity(claim: str) -> int:
    """Return 2 if the lock itself is unsafe, 1 if only an answer to its holder is, and otherwise 0."""
    if not is_safety(claim):
        return 0
    return 1 if claim in _OF_ONE_CALL else 2


def _names(marks: Iterable[Mark], basis: Basis) -> set[str]:
    return {mark.what for mark in marks if mark.basis is basis}
