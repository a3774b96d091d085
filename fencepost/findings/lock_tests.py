"""The record that a suite adds to its copy of a test's failure."""

from __future__ import annotations

from typing import ClassVar

import msgspec

from fencepost.results.bug_marks import Mark
from fencepost.results.signature import Signature
from fencepost.runs.results.result_entry import Entry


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
