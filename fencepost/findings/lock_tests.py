"""Gives a failure of `fencepost test` its signature, which `test --accepted` and suites share.

A failure groups the cases that have one cause. Which of them confirms it is chance, so its signature depends only on
that cause, and on none of the runs.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import ClassVar

import msgspec

from fencepost.atomic_files import document
from fencepost.findings import former_ids
from fencepost.findings.bug_marks import Mark
from fencepost.findings.signature import BROAD_TEST_FAILURE, NO_FAULT, TEST_FAILURE, Signature, lock_of
from fencepost.findings.violations import Violation
from fencepost.run_folder import RunFolder
from fencepost.runs.results.result_entry import Entry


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


def identify(
    test: RunFolder,
    claim: str,
    trigger: Trigger,
    runs: Iterable[RunFolder],
    earlier: Iterable[tuple[str, Trigger]] = (),
) -> Violation:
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
    whole_runs = (former_ids.of_whole_run(document(run.results), system, library) for run in runs)
    others += former_ids.of_cases(claim, whole_runs, faultless=trigger.situation.startswith(NO_FAULT))
    others += former_ids.with_masked_names([own, *others])
    return Violation(own, tuple(others))


class FailureRecord(msgspec.Struct, frozen=True):
    """What a suite adds to the results of a run that stands for one failure of a test.

    `test` names the test's directory. `complete` is whether all its cases ran and reached a verdict. `bug` is the ID
    of the first failure in its entry. `marks` and `repeatable` are the failure's own.
    """

    signature: Signature
    former: tuple[Signature, ...]
    test: str
    complete: bool
    bug: str = ""
    marks: tuple[Mark, ...] = ()
    repeatable: bool = False

    KEY: ClassVar[str] = "test_failure"

    @staticmethod
    def of(entry: Entry) -> FailureRecord | None:
        try:
            return msgspec.convert(entry.run.get(FailureRecord.KEY), FailureRecord)
        except msgspec.ValidationError:
            return None
