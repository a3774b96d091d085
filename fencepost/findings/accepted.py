"""Findings that a team has decided to live with, in a file of its repository, where a review sees it.

accepted:
  - signature: 7c1e02ab
    reason: leases follow the wall clock, which our runbook says
    until: 2027-03-01          # a date, or a version of the system; without it for good
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import date
from pathlib import Path

from fencepost.findings.finding import Finding
from fencepost.scenario import Problem, ScenarioError
from fencepost.scenario.yaml_file import InvalidValueError, Item, open_yaml

FIELDS = ("signature", "reason", "until")


@dataclass(frozen=True, slots=True)
class Accepted:
    signature: str
    reason: str
    until: str | None = None

    def holds(self, today: date, version: str) -> bool:
        """Until the day is over, or until that version of the system is there."""
        if self.until is None:
            return True
        try:
            return today <= date.fromisoformat(self.until)
        except ValueError:
            return _numbers(version) < _numbers(self.until)


def load(path: Path) -> Mapping[str, Accepted]:
    """By signature. Raises ScenarioError with every problem that was found."""
    root = open_yaml(path, "a list of accepted findings")
    try:
        fields = root.fields(("accepted",))
        found: tuple[Accepted, ...] = fields.need("accepted", _all, (), "a list of findings")
    except InvalidValueError as wrong:
        raise ScenarioError([Problem(str(path), None, "", wrong.found, wrong.remedy)]) from None
    root.document.finish()
    return {one.signature: one for one in found}


def of(findings: Iterable[Finding], accepted: Mapping[str, Accepted], today: date) -> set[str]:
    """The names of those that still show, and are accepted today."""
    return {
        finding.id
        for finding in findings
        if finding.nights[-1].seen
        and finding.id in accepted
        and accepted[finding.id].holds(today, finding.nights[-1].version)
    }


def _all(item: Item) -> tuple[Accepted, ...]:
    return item.each("findings", _accepted)


def _accepted(item: Item) -> Accepted:
    fields = item.fields(FIELDS)
    return Accepted(
        fields.need("signature", lambda one: one.text("a finding's signature"), "", "the signature of a finding"),
        fields.need("reason", lambda one: one.text("why it is accepted"), "", "why it is accepted"),
        fields.get("until", lambda one: one.text("a date or a version"), None),
    )


def _numbers(version: str) -> tuple[int, ...]:
    """The last dotted number in it, as numbers."""
    found = re.findall(r"\d+(?:\.\d+)*", version)
    return tuple(map(int, found[-1].split("."))) if found else ()
