"""Decides whether two violations with different bug IDs are one bug, and whether two with one ID are not.

A bug ID names what exposed a violation, so one bug can have several. Merging too little makes a user read one bug
twice, and merging too much hides a bug behind another. How much can be compared depends on where the violations are:

- Within one test, each has a rerun that isolates its cause. `WITHIN_A_TEST` compares their `Clues`.
- Within one run, the faults are partly chance. `within_a_run` compares signatures and marks.
- Across runs, only bug IDs and marks (`bug_marks`) outlast a change of seed or code. See `across_runs` and `rules_out`.
- A cluster's safety violation is a known bug only by what it `needs`; see `findings.ties`.
- A search must sort a violation at once, and has only a key for it. See `key_in_search` and `key_of_entry`.

Grouping never changes an ID, and an accepted ID covers only milder ones. The IDs of earlier releases are not a matter
of evidence, and have their frozen rules in `former_ids`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Iterable, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from checker.claims import asserted, log_messages
from checker.claims.catalog import EXCLUSION, OF_NODES
from checker.severity import gravity as gravity
from checker.severity import is_safety
from fencepost.results.bugs.bug import Bug
from fencepost.results.bugs.bug_marks import RANDOM_FAULTS, Basis, Mark, of_diagnosis
from fencepost.results.diagnosis import mistakes
from fencepost.results.diagnosis.observations.overlaps import OWN_LOCKS_ONLY
from fencepost.results.entries.bug_entry import BugEntry

UNSAFE = "unsafe"
#: The claim that compares the nodes' own states. Any unsafe bug of a cluster can violate it.
_AGREEMENT = "agreement"

# Within one test


@dataclass(frozen=True, slots=True)
class Clues:
    """What a test knows about one failure. A field is empty if the failure's runs do not show it."""

    claim: str
    #: Its cause, without the fault that exposed it on a cluster.
    cause: Hashable
    marks: tuple[Mark, ...] = ()
    #: The runs that show it, and all claims that they violate. A basic check has no runs.
    runs: frozenset[Hashable] = frozenset()
    violated: frozenset[str] = frozenset()
    #: Whether it is a basic check that contradicts a promise.
    breaks_promise: bool = False

    #: On a cluster: the fault, with its target's role or the fact that it had not begun, and how a node died.
    fault: Hashable = None
    ending: Hashable = None
    #: Whether a search showed it on a cluster that had had no fault.
    load_alone: bool = False
    #: Whether it was complete before the fault of its case began.
    precedes_fault: bool = False
    #: Whether it showed without a fault, or in free contention.
    faultless: bool = False
    in_contention: bool = False
    #: Whether only the cases that hit a lock's own servers show it, outside a cluster's cases.
    on_server: bool = False

    #: The call and the requests at fault. `late` is True if the request was delayed, and False if it failed.
    call: str | None = None
    requests: frozenset[str] = frozenset()
    late: bool | None = None
    #: The line at fault. It is `telling` if few bugs would lead there.
    line: Hashable = None
    telling_line: Hashable = None
    #: The name of the well-known mistake, or else the advice that its run gives.
    mistake: str | None = None
    hint: str = ""

    #: The kind of the checker's finding, and `Blame.shape`.
    kind: str | None = None
    shape: str | None = None
    #: The step that completed the violation, and the exception that its calls ended with.
    step: str | None = None
    raised: str | None = None
    hangs: bool = False

    @property
    def is_basic_check(self) -> bool:
        return not self.runs

    @property
    def shows_without_fault(self) -> bool:
        return self.faultless or self.precedes_fault

    @property
    def is_exit(self) -> bool:
        return self.claim in OF_NODES and not self.is_basic_check


#: The failures of one bug, the most serious first.
Known = Sequence[Clues]
#: A rule compares a bug with a new failure. Its docstring says when it applies.
Rule = Callable[[Known, Clues], bool]


def _ends_differently(bug: Known, new: Clues) -> bool:
    """A node died with another exit code, signal or panic message."""
    return any(known.ending and new.ending and known.ending != new.ending for known in bug)


def _only_one_needs_a_fault(bug: Known, new: Clues) -> bool:
    """In a search, a violation under load alone is not the race that follows a fault."""
    return bug[0].load_alone != new.load_alone


def _shares_a_mark(bug: Known, new: Clues) -> bool:
    """The lock made the same mistake at the same place."""
    return share_a_mark([mark for known in bug for mark in known.marks], new.marks)


def _needs_its_fault(bug: Known, new: Clues) -> bool:
    """The bug needs no fault, but this lock has been unsafe only after one of a server."""
    first = bug[0]
    follows_fault = (new.fault or new.on_server) and not new.shows_without_fault
    if not (first.shows_without_fault and follows_fault and _is_unsafe_server(new)):
        return False
    if first.mistake in mistakes.OF_DESIGN:  # a fault may only have given it the time to show
        return False
    return not any(known.shows_without_fault and known.cause == new.cause for known in bug)


def _is_same_lost_write(bug: Known, new: Clues) -> bool:
    """One fault of a cluster makes it unsafe. Which checks and calls notice a lost write depends on what comes next."""
    if new.fault is None or not _is_unsafe_server(new):
        return False
    return any(known.fault == new.fault and _is_unsafe_server(known) for known in bug)


def _is_unsafe_server(clues: Clues) -> bool:
    return is_safety(clues.claim) and clues.mistake is None  # the well-known mistakes are those of clients


def _has_different_location(bug: Known, new: Clues) -> bool:
    """The failure points to a different source line or node log. An entry can show only one."""
    for known in bug:
        if known.is_exit != new.is_exit:
            return True
        if known.is_basic_check or new.is_basic_check:
            if _contradict(known.marks, new.marks, Basis.MISTAKE):
                return True
        elif known.line and new.line and known.line != new.line:
            return True
    return False


def _repeats_a_symptom(bug: Known, new: Clues) -> bool:
    """The same exception is raised, or a fault that aims at no request brings the same kind of violation."""
    if new.claim in EXCLUSION:  # two holders are the symptom of most bugs
        return False
    needs_failed_request = any(known.late is False and not known.faultless for known in bug)
    if new.in_contention and needs_failed_request:  # contention can delay a request, but cannot make it fail
        return False
    return any(_same_symptom(known, new) for known in bug if known.kind is not None and known.claim == new.claim)


def _same_symptom(known: Clues, new: Clues) -> bool:
    if known.raised and new.raised:
        return known.raised == new.raised
    if is_safety(new.claim) and needs_other_faults(known.marks, new.marks):  # any lost write can end so
        return False
    return new.late is None and not new.faultless and known.kind == new.kind


def _is_check_of_a_case(bug: Known, new: Clues) -> bool:
    """A basic check fails as a case without faults does. The case has a history, so it shows more."""
    first = bug[0]
    if not new.is_basic_check or first.is_basic_check or new.breaks_promise:
        return False
    return first.faultless and first.claim == new.claim


def _is_other_check(_: Known, new: Clues) -> bool:
    """Any other basic check has too few clues for the rules below."""
    return new.is_basic_check


def _has_same_cause(bug: Known, new: Clues) -> bool:
    """Another fault exposes the same cause, or one run of a cluster violates one claim on several locks."""
    first = bug[0]
    in_one_run = not first.runs.isdisjoint(new.runs)
    return new.cause == first.cause or (new.fault is not None and new.claim == first.claim and in_one_run)


def _is_another_mistake(bug: Known, new: Clues) -> bool:
    """Each matches a well-known mistake, and not the same one."""
    return len(set(_mistakes(bug[0], new))) > 1


def _needs_the_same_change(bug: Known, new: Clues) -> bool:
    """Both get the same advice for the same place, or violate one claim at a telling line."""
    first = bug[0]
    # An earlier rule has compared the lines. A library has one exit hook, however many sequences lead to it.
    has_place = bool(first.line and new.line) or first.hint == OWN_LOCKS_ONLY
    is_hang = new.hangs and first.claim == new.claim  # a call that never returns may leave no line
    if (has_place or is_hang) and first.hint and first.hint == new.hint:
        return True
    # The claims must agree, since one line of waiting can both overrun a limit and miss a wake-up.
    return first.telling_line is not None and first.telling_line == new.telling_line and first.claim == new.claim


def _is_a_consequence(bug: Known, new: Clues) -> bool:
    """The bug's own runs violate this other claim too, and no request or fault is to blame for that."""
    first = bug[0]
    if new.claim == first.claim or new.late is not None or new.claim not in first.violated:
        return False
    return (first.faultless and new.shows_without_fault) or not first.runs.isdisjoint(new.runs)


def _has_same_shape(bug: Known, new: Clues) -> bool:
    """The calls that violate one claim overlap in the same telling way."""
    first = bug[0]
    return new.claim == first.claim and first.shape is not None and first.shape == new.shape


def _needs_no_fault(bug: Known, new: Clues) -> bool:
    """What breaks without a fault breaks with one too, in the same way."""
    first = bug[0]
    if not first.faultless or first.late is not None or first.claim != new.claim:
        return False
    # A client takes its mistake along to a cluster, whose cases record no requests that could show it.
    is_taken_along = first.mistake is not None and new.fault is not None
    if new.faultless and new.claim not in EXCLUSION and not is_taken_along:
        return False  # two fault-free cases seldom share any other bug
    same_step = first.step is not None and first.step == new.step
    ends_alike = first.call == new.call if new.late is None else same_step
    return ends_alike and (first.kind, first.shape) == (new.kind, new.shape)


def _blames_same_request(bug: Known, new: Clues) -> bool:
    """One call makes the same mistake, or the same request of it is at fault."""
    first = bug[0]
    named = _mistakes(first, new)
    if first.call != new.call:
        return False
    if len(named) == 2:
        return True
    differs_otherwise = bool(named) or first.late != new.late
    if first.claim != new.claim and differs_otherwise:  # one request can have two bugs
        return False
    return not first.requests.isdisjoint(new.requests)


def _mistakes(first: Clues, new: Clues) -> list[str]:
    return [clues.mistake for clues in (first, new) if clues.mistake is not None]


SAME, DIFFERENT = True, False
#: The first rule that applies decides. If none does, the bugs are different.
WITHIN_A_TEST: tuple[tuple[Rule, bool], ...] = (
    (_ends_differently, DIFFERENT),
    (_only_one_needs_a_fault, DIFFERENT),
    (_shares_a_mark, SAME),
    (_needs_its_fault, DIFFERENT),
    (_is_same_lost_write, SAME),
    (_has_different_location, DIFFERENT),
    (_repeats_a_symptom, SAME),
    (_is_check_of_a_case, SAME),
    (_is_other_check, DIFFERENT),
    (_has_same_cause, SAME),
    (_is_another_mistake, DIFFERENT),
    (_needs_the_same_change, SAME),
    (_is_a_consequence, SAME),
    (_has_same_shape, SAME),
    (_needs_no_fault, SAME),
    (_blames_same_request, SAME),
)


def within_a_test(bugs: Sequence[Known], new: Clues) -> int | None:
    """Return the position of the bug that a failure belongs to; None if it is a new one.

    `new` must be no more serious than the first failure of each bug. A mark outweighs the other clues.
    """
    matching = [place for place, bug in enumerate(bugs) if _decide(bug, new)]
    return min(matching, key=lambda place: not _shares_a_mark(bugs[place], new), default=None)


def _decide(bug: Known, new: Clues) -> bool:
    return next((answer for applies, answer in WITHIN_A_TEST if applies(bug, new)), DIFFERENT)


# Within one run


def within_a_run(violations: Sequence[Bug]) -> list[Bug]:
    """Return the bugs among a run's violations. Each is named after its violation with the fewest faults."""
    bugs: list[list[Bug]] = []
    for new in sorted(violations, key=lambda violation: (violation.repeat, len(violation.signature.faults))):
        if same := next((bug for bug in bugs if any(_is_shown_again(part, new) for part in bug)), None):
            same.append(new)
        else:
            bugs.append([new])
    return [replace(first, also=tuple(others)) for first, *others in bugs]


def _is_shown_again(known: Bug, new: Bug) -> bool:
    if new.repeat:
        return known.claim == (new.follows or new.claim)
    if known.signature.covers(new.signature):
        return True
    if asserted.CLAIM in (known.claim, new.claim):  # a failed `expect` is a demand of its story's author
        return False
    return share_a_mark(known.marks, new.marks) or share_a_diagnosis(known.marks, new.marks)


# Across runs


def share_a_mark(known: Collection[Mark], seen: Collection[Mark], *, random_run: bool = False) -> bool:
    """Return whether the marks `seen` show the mistake of the `known` ones, at the same place.

    If both sides match a well-known mistake, only those mistakes count. A `random_run` has no rerun that isolates its
    cause, so it also matches what the known bug was seen to entail.
    """
    offered = [mark for mark in known if random_run or mark.basis is not Basis.ENTAILED]
    sought = [mark for mark in seen if mark.basis in (Basis.MISTAKE, Basis.SYMPTOM, Basis.WEAKNESS)]
    if _names(known, Basis.MISTAKE) and _names(seen, Basis.MISTAKE):
        sought = [mark for mark in seen if mark.basis is Basis.MISTAKE]
    return any(mark.matches(other) for mark in sought for other in offered)


def share_a_diagnosis(known: Collection[Mark], seen: Collection[Mark]) -> bool:
    return not _diagnoses(known).isdisjoint(_diagnoses(seen))


def are_diagnosed(known: Collection[Mark], seen: Collection[Mark]) -> bool:
    """Return whether both have a diagnosis, and the one `seen` is not vague."""
    return bool(_diagnoses(known) and _diagnoses(mark for mark in seen if not mark.vague))


def has_other_diagnosis(known: Collection[Mark], seen: Collection[Mark]) -> bool:
    """Return whether a cluster is unsafe in a way that the `known` bug has never shown.

    If either side has no diagnosis, or the one `seen` is vague, the violated claims stand in for it.
    """
    if are_diagnosed(known, seen):
        return not share_a_diagnosis(known, seen)
    old = _diagnosed_claims(known) | _names(known, Basis.CHECK)
    new = _diagnosed_claims(seen) - {_AGREEMENT}
    return bool(old and new) and old.isdisjoint(new)


def needs_other_faults(known: Collection[Mark], seen: Collection[Mark]) -> bool:
    """Return whether cases showed the two under different classes of fault. A search does not say which it needed."""
    old = _names(known, Basis.WEAKNESS) - {RANDOM_FAULTS}
    new = _names(seen, Basis.WEAKNESS) - {RANDOM_FAULTS}
    return bool(old and new) and old.isdisjoint(new)


def _diagnoses(marks: Iterable[Mark]) -> set[str]:
    return _names(marks, Basis.DIAGNOSIS) - {""}


def _diagnosed_claims(marks: Iterable[Mark]) -> set[str]:
    return {mark.call for mark in marks if mark.basis is Basis.DIAGNOSIS}


def across_runs(known: Bug, seen: Bug) -> bool:
    """Return whether two runs of a scenario show one bug: by a mark, or else by an ID without different mistakes."""
    if not known.cases and not seen.cases:  # the faults in a run's IDs are partly chance, so only the checks compare
        return any(part.claim == seen.claim for part in known.parts)
    if known.signature.needs and seen.signature.needs:
        return not _routes(known).isdisjoint(_routes(seen))
    if has_other_diagnosis(known.all_marks, seen.all_marks):
        return False
    if share_a_mark(known.all_marks, seen.all_marks):
        return True
    ids = {name for part in seen.parts for name in (part.id, *part.former_ids)}
    same_id = any(part.id in ids for part in known.parts)
    return same_id and not _contradict(known.all_marks, seen.all_marks, Basis.MISTAKE)


def _routes(bug: Bug) -> set[str]:
    return {route for part in bug.parts for route in (part.needs.story, part.needs.move) if route}


def covers(known: Bug, seen: Bug) -> bool:
    """Return whether a bug is the `known` one again, and no more severe."""
    return across_runs(known, seen) and gravity(seen.claim) <= max(gravity(part.claim) for part in known.parts)


def entails(known: Bug, seen: Bug) -> bool:
    """Return whether a suite would file a search's sighting under the `known` bug of a test."""
    if known.is_searched or not seen.is_searched or known.signature.lock != seen.signature.lock:
        return False
    return share_a_mark(known.all_marks, seen.all_marks, random_run=True)


def rules_out(
    known: Collection[Mark], seen: Collection[Mark], *, same_id: bool, same_code: bool, random_run: bool
) -> bool:
    """Return whether a violation's marks show that it is not the bug of a stored finding, although it seems to be."""
    if share_a_mark(known, seen, random_run=random_run):
        return False
    other_mistake = _contradict(known, seen, Basis.MISTAKE)
    if same_id:  # on the same code, only the evidence can have changed
        return other_mistake and not same_code
    if share_a_diagnosis(known, seen):
        return other_mistake or (not same_code and needs_other_faults(known, seen))
    return other_mistake or (not same_code and _contradict(known, seen, Basis.WEAKNESS))


def in_a_replay(known: BugEntry, violated: Collection[str], entries: Collection[BugEntry]) -> bool:
    """Return whether a replay with these violated claims and entries shows the `known` bug again.

    It has the same faults, so the same diagnosis is the same bug, whichever check noticed it this time. So is the same
    check, unless each entry has another diagnosis.
    """
    if known.claim == log_messages.CLAIM and known.diagnosis:  # each message is a bug of its own
        return any(entry.diagnosis == known.diagnosis for entry in entries)
    own = of_diagnosis(known.claim, known.diagnosis, known.cause)
    shown = [of_diagnosis(entry.claim, entry.diagnosis, entry.cause) for entry in entries]
    if known.diagnosis and any(entry.diagnosis == known.diagnosis for entry in entries):
        return True
    is_comparable = bool(own.what and shown) and not own.vague
    is_other = is_comparable and all(mark.what and has_other_diagnosis([own], [mark]) for mark in shown)
    return known.claim in violated and not is_other


def _contradict(known: Collection[Mark], seen: Collection[Mark], basis: Basis) -> bool:
    """Return whether both sides have marks of this basis, and have none of them in common."""
    old = _names(known, basis)
    new = _names(seen, basis)
    if not old or not new or old & new:
        return False
    # The runs of one bug can match two mistakes, and which of them becomes its example is chance.
    return old.isdisjoint(_names(seen, Basis.ENTAILED)) or new.isdisjoint(_names(known, Basis.ENTAILED))


def _names(marks: Iterable[Mark], basis: Basis) -> set[str]:
    return {mark.what for mark in marks if mark.basis is basis}


# In a search


class SearchKey(NamedTuple):
    family: str
    situation: str


def family_of(claim: str) -> str:
    """Return `UNSAFE` for a safety claim, and otherwise the claim. One lost write can violate any safety claim."""
    return UNSAFE if is_safety(claim) else claim


def key_in_search(claim: str, situation: str) -> SearchKey:
    """Return what tells the bugs of a search apart. `situation` is that of the bug ID, such as the panic's message."""
    return SearchKey(family_of(claim), situation)


def key_of_entry(entry: BugEntry) -> Hashable:
    """Return what tells apart the entries of runs with different seeds: the place, and the fix or else the faults."""
    if entry.claim == log_messages.CLAIM:
        return entry.diagnosis
    return entry.fix or (entry.claim, entry.when), entry.where[:1]
