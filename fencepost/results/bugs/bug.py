"""A bug, as every command reports, accepts and files it."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from pathlib import Path

from checker.verdict import Finding, Verdict
from fencepost.results.bugs import former_ids
from fencepost.results.bugs.bug_marks import Mark
from fencepost.results.bugs.needs import Needs
from fencepost.results.bugs.signature import Signature
from fencepost.results.entries.bug_entry import BugEntry
from nemesis.kinds import RANDOM

#: The evidence of a bug without a run, such as that of a basic check.
NO_EVIDENCE = Finding("", Verdict.UNKNOWN, "")
_NO_SIGNATURE = Signature("", "", (), "")


@dataclass(frozen=True, slots=True)
class Bug:
    """A bug under one of its IDs. `also` has its other symptoms in the same run or test, each with its own ID."""

    entry: BugEntry
    #: What its ID is made of. A bug in a bare history has none.
    signature: Signature = _NO_SIGNATURE
    #: The signatures under which earlier releases filed it, the most exact first.
    former: tuple[Signature, ...] = ()
    #: The violation in its example.
    evidence: Finding = field(default=NO_EVIDENCE, compare=False)
    #: Whether another violation of its run explains it, and that one's claim if it is the cause. See `violations`.
    repeat: bool = False
    follows: str | None = None
    #: The broad signature of its whole run. An earlier release counted it under that, even if `former` lacks it.
    run: Signature | None = None
    marks: tuple[Mark, ...] = ()
    #: The directory of the run that shows it. A basic check without a run has that of its test.
    folder: Path = Path()
    also: tuple[Bug, ...] = ()
    #: In a test: the cases that show it, and whether one of them does so every time.
    cases: tuple[str, ...] = ()
    repeatable: bool = False
    #: Why it does not fail its command.
    tolerated: str = ""
    #: What a suite knows about it, such as "NEW".
    label: str = ""
    needs: Needs = field(default_factory=Needs)

    @property
    def id(self) -> str:
        """The ID that was printed for it, which for an earlier release's test may be a former one."""
        return self.entry.id or self.signature.id

    def with_id(self, replay: str = "") -> Bug:
        """Return the bug with its ID in its entry, for a summary whose `replay` command names a file instead."""
        return replace(self, entry=self.entry.shown_with(("ID", self.id), replay=replay))

    @property
    def claim(self) -> str:
        return self.signature.claim or self.entry.claim

    @property
    def is_searched(self) -> bool:
        """Whether a search found it. Its `cases` are then periods, whose names say nothing about their faults."""
        return RANDOM in self.signature.faults

    @property
    def all_marks(self) -> list[Mark]:
        return [mark for part in self.parts for mark in part.marks]

    @property
    def parts(self) -> tuple[Bug, ...]:
        return self, *self.also

    @property
    def former_ids(self) -> list[str]:
        """The IDs of `former`, also from before signatures included the library."""
        return former_ids.ids(self.former)

    @property
    def once_part_of(self) -> list[str]:
        """The IDs of earlier releases that included this violation, whether or not they still cover it.

        There, a signature included the same violation under any further faults, even if it had none itself.
        """
        filed = self.former if self.run is None else (*self.former, self.run)
        return former_ids.ids(former_ids.with_fewer_faults(filed))
