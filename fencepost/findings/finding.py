"""One finding: when and how often it was seen, and its state.

For each suite run, a finding counts the runs of the scenarios that ever showed it, and how many of them showed it. It
counts as resolved after enough clean runs that, at its earlier rate, it would have recurred with a probability of 95%.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from enum import StrEnum
from typing import Any

from cluster.plurals import counted
from fencepost.findings.signature import Signature
from fencepost.report.explanation import Step

#: The confidence needed to call a finding resolved.
CONFIDENCE = 0.95


class State(StrEnum):
    NEW = "new"
    ONGOING = "ongoing"
    #: Absent from the last suite run, but with too few clean runs to be resolved.
    NOT_SEEN = "not seen"
    RESOLVED = "resolved"
    ACCEPTED = "accepted"


@dataclass(frozen=True, slots=True)
class SuiteRunCounts:
    """How often a finding occurred in one suite run: in `seen` of the `runs` runs that could have shown it.

    `version` and `revision` identify the code under test, and `suite` names the suite run's journal. `causes` has the
    IDs of the narrower signatures that a broad finding showed.
    """

    time: str
    runs: int
    seen: int
    version: str = ""
    revision: str = ""
    server: str = ""
    suite: str = ""
    causes: tuple[str, ...] = ()

    @property
    def label(self) -> str:
        return f"{self.version} ({self.revision})" if self.revision else self.version


@dataclass(frozen=True, slots=True)
class Size:
    """The size of a finding's example run. `operations` counts those that its explanation cites."""

    nodes: int
    faults: int
    operations: int

    def describe(self) -> str:
        return (
            f"{counted(self.nodes, 'node')}, {counted(self.faults, 'fault')}, {counted(self.operations, 'operation')}"
        )

    @property
    def weight(self) -> tuple[int, int, int]:
        return self.operations, self.faults, self.nodes


@dataclass(frozen=True, slots=True)
class Finding:
    """A group of violations with one signature, and its counts in each suite run.

    `steps` and `meaning` explain the best example so far; `run` is that example's directory in its store.
    """

    signature: Signature
    headline: str
    scenarios: tuple[str, ...]
    nights: tuple[SuiteRunCounts, ...]
    smallest: Size
    steps: tuple[Step, ...] = ()
    meaning: tuple[str, ...] = ()
    run: str | None = None
    #: Whether the example's explanation names a call that may have caused the violation.
    has_cause: bool = False
    #: Whether the `--on-new` command has yet to succeed for it.
    unannounced: bool = False
    #: The ID that it got before signatures included the library.
    legacy_id: str | None = None
    #: The IDs under which earlier releases would have filed its latest violations.
    former_ids: tuple[str, ...] = ()
    #: If the signature is broad: the causes that it spanned when this release first saw it. It takes no others.
    narrower: tuple[Signature, ...] = ()
    #: The other claims that its violations break as a consequence.
    also: tuple[str, ...] = ()
    #: What the example's nodes logged around the violation, as lines of text.
    logs: tuple[str, ...] = ()

    @property
    def id(self) -> str:
        return self.legacy_id or self.signature.id

    @property
    def what(self) -> str:
        """The headline, and what tells the finding apart from others that have the same one."""
        return f"{self.headline} ({self.signature.cause})"

    @property
    def first(self) -> SuiteRunCounts:
        return self.nights[0]

    @property
    def last_seen(self) -> SuiteRunCounts:
        return next(night for night in reversed(self.nights) if night.seen)

    @property
    def rate(self) -> float:
        """The fraction of runs that showed the finding, counting suite runs up to the last one that showed it.

        The denominator is increased by one, so that a small sample does not overestimate the rate.
        """
        until = self.nights[: self.nights.index(self.last_seen) + 1]
        return sum(night.seen for night in until) / (sum(night.runs for night in until) + 1)

    @property
    def clean(self) -> int:
        """The number of runs since the finding was last seen."""
        return sum(night.runs for night in self.nights[self.nights.index(self.last_seen) + 1 :])

    @property
    def gone(self) -> bool:
        return (1 - self.rate) ** self.clean <= 1 - CONFIDENCE

    @property
    def state(self) -> State:
        """The state after the last suite run, ignoring whether the finding has been accepted."""
        if not self.nights[-1].seen:
            return State.RESOLVED if self.gone else State.NOT_SEEN
        before = replace(self, nights=self.nights[:-1]) if any(night.seen for night in self.nights[:-1]) else None
        # A regression of a resolved finding is new.
        return State.NEW if before is None or before.gone else State.ONGOING

    def to_dict(self) -> dict[str, Any]:
        return {"id": self.id, "state": str(self.state), **asdict(self)}

    @staticmethod
    def parse(document: Mapping[str, Any]) -> Finding:
        """Parse the content of finding.json. Raises KeyError or TypeError if it is not a finding."""
        return Finding(
            Signature.parse(document["signature"]),
            document["headline"],
            tuple(document["scenarios"]),
            tuple(SuiteRunCounts(**{**one, "causes": tuple(one.get("causes", ()))}) for one in document["nights"]),
            Size(**document["smallest"]),
            tuple(Step(**step) for step in document.get("steps", ())),
            tuple(document.get("meaning", ())),
            document.get("run"),
            document.get("has_cause", False),
            document.get("unannounced", False),
            document.get("legacy_id"),
            tuple(document.get("former_ids", ())),
            tuple(map(Signature.parse, document.get("narrower", ()))),
            tuple(document.get("also", ())),
            tuple(document.get("logs", ())),
        )
