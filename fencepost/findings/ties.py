"""Decides which evidence ties a cluster's safety violation to a known bug. A like symptom is none.

1. If its replay passes on the build that first showed the known bug, it is another bug.
2. The same story is the same bug, whichever check noticed it.
3. Stories whose faults have no class in common, such as a clock jump and an outage, are different bugs. Nor does
   a bug whose story hits a store explain another move that spares it.
4. One bug has many routes. So a violation that the known bug's first build shows too is taken for one of them: no
   later change has caused it. If it is another bug, the known one's fix parts them.
5. Without two stories to compare, the same move is the same bug, unless the known story has stopped failing or
   the diagnosis is new. A move such as a crash of all nodes exposes many bugs. So without a story, a new diagnosis
   on changed code is another bug even if its move breaks the first build too.
6. A more severe violation needs the same story, or both the same move and the first build.

The fault of a test's case stands for a move.
"""

from __future__ import annotations

from enum import IntEnum

from checker.claims import asserted
from checker.severity import is_safety
from fencepost.findings.finding import TrackedBug
from fencepost.results.bugs.bug import Bug
from fencepost.results.bugs.bug_marks import Basis
from fencepost.results.bugs.needs import STORE_FAULT
from fencepost.results.bugs.same_bug import are_diagnosed, gravity, share_a_diagnosis
from nemesis.kinds import RANDOM


class Tie(IntEnum):
    """The kinds of evidence, the weakest first."""

    NONE = 0
    BUILD = 1
    MOVE = 2
    STORY = 3


def applies_to(known: TrackedBug) -> bool:
    """Return whether a bug has made a cluster unsafe."""
    if known.signature.claim == asserted.CLAIM or not any(map(is_safety, known.claims)):
        return False
    return RANDOM in known.signature.faults or any(m.basis in (Basis.DIAGNOSIS, Basis.WEAKNESS) for m in known.marks)


def between(known: TrackedBug, seen: Bug, *, on_first_build: bool, replay_missed: bool) -> Tie:
    """Return the best evidence that a violation is the `known` bug, whose replay may have missed it on this code."""
    old, new = known.needs, seen.needs
    if known.id in new.passes_beside:
        return Tie.NONE
    if new.story and new.story in (old.story, *(signature.needs for signature in known.signatures)):
        return Tie.STORY
    if old.classes and new.classes and set(old.classes).isdisjoint(new.classes):
        return Tie.NONE
    if STORE_FAULT in old.classes and new.spares_store and new.move not in known.moves:
        return Tie.NONE
    is_new_diagnosis = are_diagnosed(known.marks, seen.marks) and not share_a_diagnosis(known.marks, seen.marks)
    if is_new_diagnosis and not (new.story or on_first_build):
        return Tie.NONE
    is_as_old = on_first_build or known.id in new.fails_beside
    has_same_move = _has_move(known, seen)
    if is_as_old and has_same_move:
        return Tie.MOVE
    if known.nights and is_graver(seen, known):
        return Tie.NONE
    if is_as_old:
        return Tie.BUILD
    if old.story and (new.story or replay_missed):
        return Tie.NONE
    if is_new_diagnosis:
        return Tie.NONE
    return Tie.MOVE if has_same_move else Tie.NONE


def _has_move(known: TrackedBug, seen: Bug) -> bool:
    if seen.needs.move:
        return seen.needs.move in known.moves
    return any(not own.needs and own.faults == seen.signature.faults for own in known.signatures)


def is_graver(seen: Bug, known: TrackedBug) -> bool:
    return gravity(seen.claim) > max(map(gravity, known.claims))


def may_replace_replay(known: TrackedBug, seen: Bug, *, is_unfit: bool) -> bool:
    """Return whether a violation that is filed under a bug is so surely that bug that it may become its replay.

    A replay `is_unfit` if it cannot show the bug.
    """
    if not (known.signature.needs or seen.signature.needs):
        return True
    if not known.nights:
        return seen.signature.id == known.id
    if known.needs.story:
        return seen.needs.story == known.needs.story
    return is_unfit or seen.needs.move in known.moves[:1]
