"""The form that a bug has in `test.json`, and the signature that follows from it.

A failure groups the cases that have one cause. Which of them confirms it is chance, so its signature depends only on
that cause, and on none of the runs.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace

import msgspec
from msgspec.structs import force_setattr

from checker import Finding, Verdict, severity
from checker.claims import fencing
from fencepost.basics import vocabulary
from fencepost.basics.run_folder import RunFolder
from fencepost.results.bugs import former_ids
from fencepost.results.bugs.bug import Bug
from fencepost.results.bugs.bug_marks import Basis, Mark, of_diagnosis
from fencepost.results.bugs.checked_calls import CheckedCall
from fencepost.results.bugs.needs import Needs
from fencepost.results.bugs.signature import BROAD_TEST_FAILURE, NO_FAULT, TEST_FAILURE, Signature, lock_of
from fencepost.results.diagnosis.clusters.diagnosis import Diagnosis
from fencepost.results.diagnosis.frames import Source
from fencepost.results.diagnosis.mistakes import Mistake
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.stored_results import read_content

#: Stands for both the fault and the claim in the checks of `fencepost try`.
BASICS = "basic use"


class Trigger(msgspec.Struct, frozen=True):
    """What it takes to show a failure. It must be the same on every run, and differ between a test's failures.

    `situation` is a short phrase, such as "request delayed"; it starts with `NO_FAULT` if no fault is needed. `call`
    and `request` name the client call and the request at fault, if one can be blamed. `fault` names the fault of a
    cluster case. It is None in the triggers of earlier releases, whose signatures also covered similar failures.
    """

    situation: str
    call: str = ""
    request: str = ""
    fault: str | None = None


class Failure(msgspec.Struct, frozen=True):
    """The violating cases that share a cause.

    `title`, `message`, `folder`, `source` and `mistake` come from the run that confirmed the violation. A failure of
    basic use `violates` a claim in effect, and may contradict a `promise`. `also` has other symptoms of the same bug.
    `id` is the signature that accepts the failure, and `tolerated` says why it does not fail the test. With
    `stale_token`, the holders did not overlap, but a later one got a smaller token. `former` has the claims and
    triggers under which earlier releases reported it, or a longer test would.
    """

    claim: str
    request: str | None
    title: str
    message: str
    cases: tuple[str, ...]
    folder: str | None = None
    trigger: Trigger | None = None
    violates: str | None = None
    promise: str | None = None
    source: Source | None = None
    mistake: Mistake | None = None
    also: tuple[Failure, ...] = ()
    id: str | None = None
    tolerated: str | None = None
    stale_token: bool = False
    severity: str = ""
    former: tuple[tuple[str, Trigger], ...] = ()
    #: What a search adds to the entry, as labels and texts.
    rows: tuple[tuple[str, str], ...] = ()
    #: What identifies its bug, whichever fault exposed it.
    marks: tuple[Mark, ...] = ()
    #: Whether a script provokes it, rather than chance, and did so again in a rerun.
    repeatable: bool = False
    #: The calls of a failure of basic use. It has a `folder` if a run of them violated the claim too.
    calls: tuple[CheckedCall, ...] = ()
    #: What its run shows, if that is no `mistake`, and the advice that follows from it.
    seen: str = ""
    hint: str = ""
    #: The claim whose name describes it better than that of the violated one.
    shown_as: str | None = None
    #: Whether the evidence points to `request`. Otherwise a fault there only exposed the bug.
    at_request: bool = True
    #: What went wrong first, if the bug is in a cluster.
    diagnosis: Diagnosis | None = None
    #: The positions in its run's history of the calls that its violation cites.
    cited: tuple[int, ...] = ()
    needs: Needs = msgspec.field(default_factory=Needs)

    def __post_init__(self) -> None:
        force_setattr(self, "severity", str(severity.severity_of(self.violated)))

    @property
    def violated(self) -> str:
        """The name of one of the checker's claims, also for a failure of basic use."""
        return self.violates or self.claim

    @property
    def safety(self) -> bool:
        return severity.is_safety(self.violated)

    @property
    def parts(self) -> tuple[Failure, ...]:
        return self, *self.also

    @property
    def shown_claim(self) -> str:
        return fencing.CLAIM if self.stale_token else self.shown_as or self.violated

    @property
    def kind(self) -> str:
        return f"the promise `{self.promise}` is not kept" if self.promise else vocabulary.bug(self.shown_claim)

    @property
    def headline(self) -> str:
        return self.kind + (f" at {self.request}" if self.request and self.at_request else "")

    @property
    def sentence(self) -> str:
        if self.diagnosis is not None:
            return self.diagnosis.sentence
        if self.mistake is not None and self.mistake.sentence:
            return self.mistake.sentence
        subject = f"{self.title}: " if self.claim == BASICS else ""
        return vocabulary.capitalized(vocabulary.plain(f"{self.kind}: {subject}{self.message}"))

    def as_bug(self, test: RunFolder, folders: Mapping[str, str | None]) -> Bug:
        """Return the bug, with only a sentence as its entry. `folders` has the directory of each case in `test`."""
        cases = filter(None, (self.folder, *map(folders.get, self.cases)))
        runs = (RunFolder(test.path / case) for case in cases if self.claim != BASICS)
        trigger = self.trigger or Trigger(self.request or self.title)  # earlier releases stored none
        marks = list(self.marks)
        if self.diagnosis is not None and self.safety:  # its story may lack an innocent fault, and so have another
            marks.append(of_diagnosis(self.claim, self.diagnosis.name, self.diagnosis.cause))
        bug = identify(test, self.violated, trigger, runs, self.former)
        if bug.is_searched and self.needs.text:
            broad = former_ids.of_search(bug.signature, (mark.what for mark in marks if mark.basis is Basis.DIAGNOSIS))
            bug = replace(bug, signature=replace(bug.signature, needs=self.needs.text), former=(*broad, *bug.former))
        return replace(
            bug,
            needs=self.needs,
            evidence=Finding(self.violated, Verdict.INVALID, f"{self.title}: {self.message}"),
            marks=tuple(dict.fromkeys(marks)),
            entry=BugEntry(self.violated, self.sentence, self.id or "", shown_as=self.shown_claim),
            folder=test.path / (self.folder or ""),
            also=tuple(other.as_bug(test, folders) for other in self.also),
            cases=self.cases,
            repeatable=self.repeatable,
            tolerated=self.tolerated or "",
        )


def identify(
    test: RunFolder,
    claim: str,
    trigger: Trigger,
    runs: Iterable[RunFolder],
    earlier: Iterable[tuple[str, Trigger]] = (),
) -> Bug:
    """Return a failure of the test in the directory `test`. `runs` are the directories of the failure's cases.

    `earlier` has the claims and triggers under which the last release reported it.
    """
    system, library = lock_of(test)

    def signature(claim: str, one: Trigger) -> Signature:
        kind, faults = BROAD_TEST_FAILURE if one.fault is None else TEST_FAILURE, (one.fault,) if one.fault else ()
        return Signature(claim, kind, faults, system, library, one.situation, one.call, one.request)

    own = signature(claim, trigger)
    others = [signature(*named) for named in earlier]
    for one in (own, *others):
        if (request := former_ids.request_as_seen(one.request, system)) != one.request:
            others.append(replace(one, request=request))
    whole_runs = (former_ids.of_whole_run(read_content(run), system, library) for run in runs)
    others += former_ids.of_cases(claim, whole_runs, faultless=trigger.situation.startswith(NO_FAULT))
    others += former_ids.with_masked_names([own, *others])
    return Bug(BugEntry(claim, ""), own, tuple(others))
