"""What a `fencepost test` did not run or did not test, and why."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import NamedTuple

from fencepost.campaigns.locktest.cases.case_scenario import Case


class Skipped(NamedTuple):
    """A case that the test decided against. If it `blocks`, the test is incomplete."""

    case: Case
    reason: str
    blocks: bool


class Untested(NamedTuple):
    """Why a kind of fault could not be injected. If it `blocks`, the test is incomplete."""

    reason: str
    blocks: bool


@dataclass(slots=True)
class Omissions:
    #: How many cases matched the selection. Traces run whether they match or not.
    selected: int = 0
    #: Why the cases with faults were not run.
    unusable: str | None = None
    not_run: list[Skipped] = field(default_factory=list)
    #: By the row of each kind of fault that cannot be injected here.
    impossible: dict[str, Untested] = field(default_factory=dict)
    #: The rows of `impossible` that another machine could inject.
    unsupported: set[str] = field(default_factory=set)
    #: The cases that had not run when the test ended, by name.
    unfinished: dict[str, Case] = field(default_factory=dict)
    #: Remarks for the user on how the test deviated from its plan.
    notes: list[str] = field(default_factory=list)

    def select(self) -> None:
        """Count a case that matches the selection."""
        self.selected += 1

    def note(self, *remarks: str) -> None:
        self.notes.extend(remarks)

    def give_up(self, reason: str) -> None:
        """Record that the lock does not work without faults, so that no fault is injected."""
        self.unusable = reason

    def not_tested(self, row: str, reason: str, *, blocks: bool = False) -> None:
        """Record that a kind of fault cannot be injected here. If it `blocks`, the test is incomplete."""
        self.impossible[row] = Untested(reason, blocks)

    def not_supported(self, row: str, reason: str, *, blocks: bool) -> None:
        """Record a selected kind of fault that this machine cannot inject, although another could."""
        self.not_tested(row, reason, blocks=blocks)
        self.unsupported.add(row)
        self.select()

    def start_over(self) -> None:
        """Withdraw the decisions against cases, which are all planned again."""
        self.not_run = []
        self.unusable = None
