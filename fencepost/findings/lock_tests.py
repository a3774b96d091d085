"""Gives a failure of `fencepost test` its signature, which `test --accepted` and suites share.

A failure groups the cases that have one cause. Which of them confirms it is chance, so its signature depends only on
that cause, and on none of the runs.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import ClassVar

import msgspec

from cluster.wire.fallback_decoder import UNLABELLED
from fencepost.atomic_files import document
from fencepost.findings.bug_marks import Mark
from fencepost.findings.signature import (
    BROAD_TEST_FAILURE,
    NO_FAULT,
    TEST_FAILURE,
    Signature,
    broad_signatures,
    lock_of,
)
from fencepost.findings.violations import Violation
from fencepost.run_folder import RunFolder
from fencepost.runs.results.result_entry import Entry

#: The labels of the file operations that earlier releases did not see start with these.
_UNSEEN = ("fcntl ", "getlk ", "fstat ", "access ", "chmod ", "getxattr ", "setxattr ", "removexattr ")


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

    filed = (broad_signatures(document(run.results), system, library) for run in runs)
    former = {one for signatures in filed for one in signatures if one.claim == claim or one is signatures[0]}
    # Accepting a bug that needs a fault must not accept one that needs none, nor the reverse.
    faultless = {one for one in former if not one.faults}
    former = faultless if trigger.situation.startswith(NO_FAULT) else former - faultless or faultless
    by_run = sorted(former, key=lambda one: (one.claim != claim, one.id))
    named = [(claim, trigger), *earlier]
    named += [(claim, seen) for claim, now in named if (seen := _as_seen_earlier(now, system)) != now]
    own, *others = (signature(*one) for one in named)
    return Violation(own, (*others, *by_run))


def _as_seen_earlier(trigger: Trigger, system: str) -> Trigger:
    """Return the trigger as it was in the releases that read no TLS, and saw fewer file operations."""
    if trigger.request and system == "kubernetes":
        return msgspec.structs.replace(trigger, request=UNLABELLED)
    seen = [label for label in trigger.request.split(" and ") if not label.startswith(_UNSEEN)]
    return msgspec.structs.replace(trigger, request=" and ".join(seen)) if seen else trigger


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
