"""Assigns the violations of a suite run to findings, so that one bug is one finding and no known bug hides another.

A search's safety violation belongs to the finding to which the best evidence `ties` it. Any other violation
belongs to the first of these that does not contradict it:

1. the finding that has its bug ID;
2. the finding with the same mistake at the same place (`fencepost.results.bugs.same_bug`);
3. the finding of a cluster with the same diagnosis;
4. the finding of another failure in its test's entry.

Otherwise it starts a finding. It makes a stored finding new again (`news`) if it is more severe than all that finding
has shown, or has its ID but another mistake. Stored findings are never merged: each has its history.

On changed code, another mistake contradicts a finding, and so does a diagnosis that it has never shown. Two bugs that
appear together can still share a finding. A fix parts them: once a cluster's replay passes, violations that do not
resemble its example are another bug. So is, on any code, a cluster's more severe violation without the same diagnosis.
A cluster's safety violation under an ID that the finding lacks must also be tied to it.

A failed `expect` is a demand of its story's author, so it shares a finding with nothing else. Nor does a story
join a finding beside which it has passed (`passed_stories`).
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace

from checker.claims import asserted
from checker.severity import is_safety
from fencepost.findings import passed_stories, ties
from fencepost.findings.finding import FurtherId, Size, TrackedBug
from fencepost.findings.sightings import REPLAY, Sighting
from fencepost.results.bugs import bug_marks, expectations, former_ids, same_bug
from fencepost.results.bugs.bug import Bug
from fencepost.results.bugs.bug_marks import Basis, Mark
from fencepost.results.bugs.needs import Needs
from fencepost.results.bugs.signature import TEST_KINDS, Signature

#: A violation, and the run that showed it.
Seen = tuple[Sighting, Bug]


class Filing:
    """`known` has the stored and the new findings, and `news` the bug IDs that make each stored one new again.

    `passed` has the IDs of the findings whose replays have passed on changed code, and `missed` those whose
    replays have run without showing their bugs.
    """

    def __init__(
        self, stored: Mapping[str, TrackedBug], passed: Collection[str] = (), missed: Collection[str] = ()
    ) -> None:
        self._missed = missed
        self._passed = passed
        self._fixed: set[str] = set()
        self._stored = {name: finding for name, finding in stored.items() if finding.nights}
        self._of_entry: defaultdict[tuple[int, str], list[str]] = defaultdict(list)
        self.known = dict(stored)
        #: By position: each assigned violation, with the signature that it has in its finding.
        self.as_filed: dict[int, Bug] = {}
        self.news: defaultdict[str, set[str]] = defaultdict(set)

    def assign(self, seen: Sequence[Seen]) -> dict[int, str]:
        """Return the ID of each violation's finding, by its position. A repeat may have none."""
        unexplained = [one for one in seen if not self._has_parted_bug(one[1])]
        self._fixed = {name for name in self._passed if _is_fixed(self.known[name], unexplained)}
        names: dict[int, str] = {}
        # Any failure of a test's entry can tie it to a stored finding, so none starts a finding before all were tried.
        for number, (sighting, violation) in enumerate(seen):
            finding = None if sighting.bug is None else self._find(sighting, violation)
            if finding is not None and not self._is_last_resort(finding, sighting):
                names[number], self.as_filed[number] = self._add(finding, sighting, violation)
        rest = (number for number in range(len(seen)) if number not in names)
        for number in sorted(rest, key=lambda number: _order(*seen[number])):
            sighting, violation = seen[number]
            finding = self._find(sighting, violation)
            if finding is None and not violation.repeat:
                violation = self._apart(violation, sighting)
                finding = TrackedBug(self._distinct(violation).signature, "", (), (), Size(0, 0, 0))
            if finding is not None:
                names[number], self.as_filed[number] = self._add(finding, sighting, violation)
        for name in self._fixed - set(names.values()):
            self.known[name] = _without(self.known[name], [violation for _, violation in seen])
        return names

    def _has_parted_bug(self, violation: Bug) -> bool:
        """Return whether a violation has the ID that a scenario's open bug had until its story gave it another."""
        open_bugs = (bug for bug in self._stored.values() if not (bug.is_closed or bug.id in self._passed))
        return any(_was_parted_from(bug, violation) for bug in open_bugs)

    def _find(self, sighting: Sighting, violation: Bug) -> TrackedBug | None:
        if self._is_in_own_replay(sighting, violation):
            return self.known[sighting.entry.run[REPLAY]]
        if violation.signature.needs:
            return self._best_tied(sighting, violation)
        offered = self._candidates(sighting, violation)
        candidates = (finding for finding in offered if not self._lacks_evidence(finding, sighting, violation))
        fitting = (finding for finding in candidates if not self._contradicts(finding, sighting, violation))

        def rank(finding: TrackedBug) -> tuple[bool, ...]:
            differs = same_bug.has_other_diagnosis(finding.marks, violation.marks)
            # An ID that an earlier release stored has no diagnosis to agree with.
            is_former = bool(finding.id_of(violation.signature)) and not _is_of_cluster(finding.marks)
            agrees = is_former or same_bug.share_a_diagnosis(finding.marks, violation.marks)
            return differs, self._is_last_resort(finding, sighting), not agrees

        best = min(fitting, key=rank, default=None)
        return best or self.known.get(self._distinct(violation).signature.id)  # an ID names at most one directory

    def _is_in_own_replay(self, sighting: Sighting, violation: Bug) -> bool:
        """Return whether the replay of a search's bug has shown that bug, by another move or check."""
        finding = self.known.get(sighting.entry.run.get(REPLAY, ""))
        if finding is None or not (ties.applies_to(finding) and is_safety(violation.claim)):
            return False
        if violation.signature.needs:  # the replay is a search, and draws any move
            return violation.claim in finding.claims
        return bool(finding.signature.needs) and _is_first_build(finding, sighting)

    def _tie(self, finding: TrackedBug, sighting: Sighting, violation: Bug) -> ties.Tie:
        is_first = _is_first_build(finding, sighting)
        return ties.between(finding, violation, on_first_build=is_first, replay_missed=finding.id in self._missed)

    def _best_tied(self, sighting: Sighting, violation: Bug) -> TrackedBug | None:
        ranks = {}
        for name, finding in self.known.items():
            if name in self._passed or finding.signature.lock != sighting.lock or not ties.applies_to(finding):
                continue
            if tie := self._tie(finding, sighting, violation):
                # Tonight's new finding may be only this violation, as it was filed before there was any evidence.
                ranks[name] = not finding.gone, name in self._stored, tie
        return self.known[max(ranks, key=ranks.__getitem__)] if ranks else None

    def _lacks_evidence(self, finding: TrackedBug, sighting: Sighting, violation: Bug) -> bool:
        """Return whether only its symptom connects a cluster's safety violation with a stored finding."""
        if finding.id not in self._stored or sighting.is_replay or not _is_of_cluster(violation.marks):
            return False
        if finding.id_of(violation.signature) or _spans(finding, violation) or _was_parted_from(finding, violation):
            return False
        located = [mark for mark in violation.marks if mark.basis in (Basis.MISTAKE, Basis.SYMPTOM)]
        if same_bug.share_a_mark(finding.marks, located):
            return False
        if sighting.bug is None and not finding.signature.needs:  # a scenario's run has neither a move nor a case
            return False
        return not self._tie(finding, sighting, violation)

    def _apart(self, violation: Bug, sighting: Sighting) -> Bug:
        """Return a search's new bug without the IDs of other findings, although it may need the same faults."""
        signature = violation.signature
        if not signature.needs:
            return violation
        while any(finding.id_of(signature) for finding in self.known.values()):
            signature = signature.dated(sighting.build)
        # The release that stored a broad ID did not accept another diagnosis under it either.
        others = {
            name for name, old in self._stored.items() if same_bug.has_other_diagnosis(old.marks, violation.marks)
        }
        former = tuple(old for old in violation.former if old.id not in others)
        return replace(violation, signature=signature, former=former)

    def _add_tied(self, finding: TrackedBug, violation: Bug) -> tuple[str, Bug]:
        """Add a search's violation, with its ID, claim and move."""
        signature, needs = violation.signature, violation.needs
        if finding.signature.undated.id == signature.id:
            signature = replace(signature, needs=finding.signature.needs)
        if not finding.id_of(signature):
            # A known bug's acceptance follows it to each route that evidence ties to it.
            is_milder = same_bug.gravity(violation.claim) <= same_bug.gravity(finding.signature.claim)
            inherited = [finding.id] if finding.nights and is_milder else []
            finding = replace(
                finding, further=(*finding.further, FurtherId(signature, (*inherited, *violation.former_ids)))
            )
        elif violation.claim not in finding.claims:
            finding = replace(finding, further=(*finding.further, FurtherId(signature)))
        if needs.story and signature.id == finding.id:
            finding = replace(finding, needs=Needs(story=needs.story, classes=needs.classes))
        moves = tuple(dict.fromkeys(filter(None, (*finding.moves, needs.move))))
        self.known[finding.id] = replace(
            finding, moves=moves, marks=tuple(dict.fromkeys((*finding.marks, *violation.marks)))
        )
        return finding.id, replace(violation, signature=signature)

    def _distinct(self, violation: Bug) -> Bug:
        """Return the violation with its diagnosis in its ID, if a finding with another one is named after that ID."""
        signature = violation.signature
        owner = self.known.get(signature.id)
        diagnosis = next((mark.what for mark in violation.marks if mark.basis is Basis.DIAGNOSIS), "")
        if owner is None or not diagnosis:
            return violation
        if same_bug.share_a_diagnosis(owner.example_marks or owner.marks, violation.marks):
            return violation
        narrower = replace(signature, situation=f"{signature.situation}, {diagnosis}")
        return replace(violation, signature=narrower, former=(signature,))

    def _is_last_resort(self, finding: TrackedBug, sighting: Sighting) -> bool:
        """Return whether a search would reopen a fixed bug that a case can show. Its IDs fit any later bug as well."""
        if sighting.is_replay:  # its own replay decides whether a fixed bug is back
            return finding.gone
        searched = sighting.bug is not None and sighting.by_chance
        reopened = any(finding.id in names for names in self._of_entry.values())
        return searched and finding.repeatable and finding.gone and not reopened

    def _candidates(self, sighting: Sighting, violation: Bug) -> Iterator[TrackedBug]:
        known = [finding for finding in self.known.values() if finding.id not in self._fixed]
        known = [finding for finding in known if not passed_stories.rule_out(finding, sighting)]
        yield from (finding for finding in known if finding.id_of(violation.signature))
        yield from (finding for finding in known if _was_parted_from(finding, violation))
        yield from (finding for finding in known if _has_expectation(finding, violation))
        yield from (finding for finding in known if _spans(finding, violation) and _fits(finding, sighting, violation))
        if violation.repeat or violation.claim == asserted.CLAIM:
            return
        known = [finding for finding in known if finding.signature.claim != asserted.CLAIM]
        # A broad finding is accepted as a whole, so a further ID would be accepted with it.
        narrow = {finding.id: finding for finding in known if not finding.signature.broad}
        of_lock = [finding for finding in narrow.values() if finding.signature.lock == sighting.lock]
        for finding in of_lock:
            if same_bug.share_a_mark(finding.marks, violation.marks, random_run=sighting.by_chance):
                yield finding
        for finding in of_lock:
            if same_bug.share_a_diagnosis(finding.marks, violation.marks):
                yield finding
        if sighting.is_replay:  # its faults were chosen for another bug, so only the symptom can be compared
            yield from (finding for finding in of_lock if violation.claim in finding.claims)
        if sighting.bug is not None:
            yield from (narrow[name] for name in self._of_entry[sighting.bug] if name in narrow)

    def _contradicts(self, finding: TrackedBug, sighting: Sighting, violation: Bug) -> bool:
        """Return whether a violation shows another mistake than the finding had before this suite run."""
        if (stored := self._stored.get(finding.id)) is None or violation.repeat:
            return False
        same_id = stored.id_of(violation.signature) is not None
        if _is_of_cluster(violation.marks) and ties.is_graver(violation, stored) and not _spans(stored, violation):
            return not same_bug.share_a_diagnosis(_marks(stored, same_id=same_id), violation.marks)
        if same_bug.has_other_diagnosis(_marks(stored, same_id=same_id), violation.marks):
            # The bug's symptoms vary, so what its own first build shows is taken to be one of them.
            return not sighting.has_code_of(stored.first)
        return same_bug.rules_out(
            stored.marks,
            violation.marks,
            same_id=same_id,
            same_code=sighting.has_code_of(stored.last_seen),
            random_run=sighting.bug is None,
        )

    def _add(self, finding: TrackedBug, sighting: Sighting, violation: Bug) -> tuple[str, Bug]:
        if violation.signature.needs and self._is_in_own_replay(sighting, violation):  # that is no evidence of a route
            return finding.id, replace(violation, signature=_nearest(finding, violation.claim), repeat=True)
        if self._is_in_own_replay(sighting, violation):
            signature = replace(finding.signature, claim=violation.claim)
            return self._add_tied(finding, replace(violation, signature=signature, former=(), repeat=True))
        if violation.signature.needs:
            if sighting.bug is not None:
                self._of_entry[sighting.bug].append(finding.id)
            return self._add_tied(finding, violation)
        if violation.signature.id != finding.id:
            violation = self._distinct(violation)
        if sighting.is_replay and not finding.id_of(violation.signature) and not ties.is_graver(violation, finding):
            # A further ID would have to be accepted too.
            violation = replace(violation, signature=_nearest(finding, violation.claim), repeat=True)
        signature = violation.signature
        news = self._contradicts(finding, sighting, violation)
        if not (finding.id_of(signature) or finding.signature.broad or violation.repeat):
            # A finding takes over the ID that a later release, or a longer test, gives to the same failure.
            inherited = [finding.id] if _spans(finding, violation) or _has_expectation(finding, violation) else []
            further = FurtherId(signature, tuple(dict.fromkeys([*inherited, *violation.former_ids])))
            finding = replace(finding, further=(*finding.further, further))
            if (stored := self._stored.get(finding.id)) is not None:
                # To the release that stored an inherited ID, two holders were no worse than a stale token.
                was_covered = bool(inherited) and same_bug.gravity(stored.signature.claim) > 1
                news |= ties.is_graver(violation, stored) and not was_covered
        if news:
            self.news[finding.id].add(finding.id_of(signature) or finding.id)
        if not violation.repeat:
            # On later code, the other claims that its lock violates may be those of a new bug.
            is_later = finding.id in self._stored
            marks = (mark for mark in violation.marks if not (is_later and mark.basis is Basis.CHECK))
            finding = replace(finding, marks=tuple(dict.fromkeys((*finding.marks, *marks))))
        if sighting.bug is not None:
            self._of_entry[sighting.bug].append(finding.id)
        self.known[finding.id] = finding
        return finding.id, violation


def _is_first_build(finding: TrackedBug, sighting: Sighting) -> bool:
    """Return whether a run tested the code that first showed a finding. Any later build may have a further bug."""
    return not finding.nights or sighting.has_code_of(finding.first)


def _was_parted_from(finding: TrackedBug, violation: Bug) -> bool:
    own = finding.signature
    return bool(own.needs) and own.kind not in TEST_KINDS and own.by_symptom.covers(violation.signature)


def _nearest(finding: TrackedBug, claim: str) -> Signature:
    """Return the finding's signature with this claim, or else its most severe."""
    signatures = finding.example_signature, *finding.signatures
    return max(signatures, key=lambda signature: (signature.claim == claim, same_bug.gravity(signature.claim)))


def _fits(finding: TrackedBug, sighting: Sighting, violation: Bug) -> bool:
    """Return whether a violation can be a finding's own. Earlier releases gave all failed expectations one ID."""
    if asserted.CLAIM not in (finding.signature.claim, violation.claim):
        return True
    if finding.expectation:
        return _has_expectation(finding, violation)
    step = violation.evidence.data.get("step")
    return sighting.entry.name in finding.scenarios and finding.own_step == step


def _has_expectation(finding: TrackedBug, violation: Bug) -> bool:
    """Return whether a violation is the finding's failed `expect`, under any name that its story has had."""
    situations = (expectations.situation(finding.expectation, name) for name in finding.scenarios)
    return finding.signature.lock == violation.signature.lock and violation.signature.situation in situations


def _marks(finding: TrackedBug, *, same_id: bool) -> tuple[Mark, ...]:
    """Return a finding's marks. Earlier releases stored only its example's diagnosis, and its IDs may have others."""
    entry = finding.shown
    if same_id or not entry.diagnosis or _is_of_cluster(finding.marks):
        return finding.marks
    checks = (Mark(Basis.CHECK, claim) for claim in finding.claims)
    return bug_marks.of_diagnosis(entry.claim, entry.diagnosis, entry.cause), *checks


def _is_of_cluster(marks: Collection[Mark]) -> bool:
    return any(mark.basis is Basis.DIAGNOSIS for mark in marks)


def _is_fixed(finding: TrackedBug, seen: Sequence[Seen]) -> bool:
    """Return whether no violation resembles the example of a cluster's finding, whose replay has passed."""
    example = finding.example_marks

    def resembles(violation: Bug) -> bool:
        if violation.signature.needs or finding.signature.needs:  # its own replay is the better evidence
            return False
        marks = violation.marks
        if same_bug.has_other_diagnosis(example, marks) or same_bug.needs_other_faults(example, marks):
            return False
        return bool(finding.id_of(violation.signature)) or same_bug.share_a_diagnosis(example, marks)

    return _is_of_cluster(example) and not any(resembles(violation) for _, violation in seen)


def _without(finding: TrackedBug, violations: Sequence[Bug]) -> TrackedBug:
    """Return a fixed finding without the IDs and marks of violations that have outlived it."""
    signatures = {violation.signature for violation in violations}
    foreign = {mark for violation in violations for mark in violation.marks} - set(finding.example_marks)
    further = tuple(other for other in finding.further if other.signature not in signatures)
    return replace(finding, further=further, marks=tuple(mark for mark in finding.marks if mark not in foreign))


def _order(sighting: Sighting, violation: Bug) -> tuple[bool, bool, int, bool]:
    """Return a sort key: tests first, which say most, then the signatures with fewer faults, which cover the others."""
    faults = len(violation.signature.faults) if sighting.by_chance else -1
    has_only_a_move = bool(violation.needs.move) and not violation.needs.story
    return violation.repeat, sighting.is_replay, faults, has_only_a_move


def _spans(finding: TrackedBug, violation: Bug) -> bool:
    """Return whether the finding covered the violation in the release that stored it, and is not narrowed yet."""
    # A consequence says nothing about the finding of its cause, which has the cause's own violation.
    former = violation.former[:1] if violation.repeat else violation.former
    return not finding.narrower and any(former_ids.covers(finding.signature, old) for old in former)
