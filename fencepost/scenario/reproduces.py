"""A scenario's `reproduces` field: the bug that the file shows, and how often it did."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

import yaml

from checker.chance_counts import FAILOVER, NO_FAULT
from checker.claims.catalog import CATALOG
from fencepost.scenario.syntax import value_parsers
from fencepost.scenario.syntax.yaml_document import InvalidValueError, Item, one_of
from nemesis.kinds import KINDS

FIELDS = ("bug", "checks", "seen", "needs", "not_with", "step", "across")
#: The field with a digest of the story that failed. Only a `repro.yaml` has it.
DIGEST = "digest"
#: The fields of a scenario file that decide whether it can show a bug.
_STORY = ("nodes", "roles", "repeat", "time_limit", "assumptions", "workload", "nemesis")
NOT_TRIED = "not tried"
_A_RATE = f"the runs that failed, such as `9 of 10`, or `{NOT_TRIED}`"


@dataclass(frozen=True, slots=True)
class Reproduces:
    """A bug that violates one of `checks`, or any check if there are none. The file showed it in `seen` of `runs`."""

    checks: tuple[str, ...] = ()
    #: What went wrong first in a cluster, such as "lost grant".
    diagnosis: str = ""
    seen: int = 0
    runs: int = 0
    #: The kinds of fault without which the bug did not show, and the weaker ones that were not enough.
    needs: tuple[str, ...] = ()
    not_with: tuple[str, ...] = ()
    #: The step of a story at which it showed, if that is known.
    step: str = ""
    #: The lock's promises when it failed, if the report has them. They are not part of the file.
    promises: Mapping[str, Any] = field(default_factory=dict, compare=False)
    #: Whether the file's story is not the one that failed.
    is_edited: bool = field(default=False, compare=False)
    #: The kinds of fault across which a clean run needs a chance of violating the first of the `checks`.
    across: tuple[str, ...] = ()
    #: In a suite, the moves that other open bugs have and this one lacks. They are not part of the file.
    foreign_moves: frozenset[str] = field(default=frozenset(), compare=False)

    def with_rate(self, seen: int, runs: int) -> Reproduces:
        return replace(self, seen=seen, runs=runs)

    def to_dict(self) -> dict[str, Any]:
        rate = f"{self.seen} of {self.runs}" if self.runs else NOT_TRIED
        values = self.diagnosis, list(self.checks), rate, list(self.needs), list(self.not_with), self.step
        return {name: value for name, value in zip(FIELDS, (*values, list(self.across)), strict=True) if value}


def digest(scenario: yaml.Node) -> str:
    """Return a digest of a scenario file's story. It is that of the YAML, so later releases compute the same."""

    def plain(node: yaml.Node) -> Any:
        if isinstance(node, yaml.MappingNode):
            return {str(name.value): plain(value) for name, value in node.value}
        return [plain(item) for item in node.value] if isinstance(node, yaml.SequenceNode) else node.value

    fields = plain(scenario)
    story = json.dumps([fields.get(name) for name in _STORY], sort_keys=True)
    return "d" + hashlib.sha256(story.encode()).hexdigest()[:7]


def read(item: Item, scenario: Item) -> Reproduces:
    fields = item.fields((*FIELDS, DIGEST))
    failed = fields.get(DIGEST, value_parsers.text("the digest of the story that failed"), "")
    seen, runs = fields.get("seen", _rate, (0, 0))
    return Reproduces(
        fields.get("checks", lambda names: names.each("checks", one_of(tuple(CATALOG))), ()),
        fields.get("bug", value_parsers.text("the kind of bug, such as lost grant"), ""),
        seen,
        runs,
        fields.get("needs", _faults, ()),
        fields.get("not_with", _faults, ()),
        fields.get("step", value_parsers.text("the ID of a step"), ""),
        is_edited=bool(failed) and failed != digest(scenario.node),
        across=fields.get("across", lambda kinds: kinds.each("faults", one_of((*KINDS, FAILOVER, NO_FAULT))), ()),
    )


def _faults(item: Item) -> tuple[str, ...]:
    return item.each("faults", one_of(tuple(KINDS)))


def _rate(item: Item) -> tuple[int, int]:
    text = item.text(_A_RATE)
    if text == NOT_TRIED:
        return 0, 0
    match = re.fullmatch(r"([0-9]{1,9}) of ([0-9]{1,9})", text)
    if match is None or int(match[1]) > int(match[2]):
        raise InvalidValueError(item.found(), _A_RATE)
    return int(match[1]), int(match[2])
