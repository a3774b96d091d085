"""One finding: when and how often it was seen, and its state.

For each suite run, a finding counts the runs of the scenarios that ever showed it, and how many of them showed it. It
is resolved once the replay of its example has passed often enough on changed code. No other clean run counts.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, replace
from enum import StrEnum
from itertools import takewhile
from typing import Any

import msgspec

from checker.claims import asserted
from cluster.plurals import counted
from fencepost.basics import vocabulary
from fencepost.findings.replay_record import Tally
from fencepost.results.bugs import own_steps
from fencepost.results.bugs.bug_marks import Mark
from fencepost.results.bugs.needs import Needs
from fencepost.results.bugs.signature import Signature
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.entries.explanation import Step
from nemesis.kinds import RANDOM


class State(StrEnum):
    NEW = "new"
    ONGOING = "ongoing"
    #: Absent from the last suite run, but not shown to be fixed.
    NOT_SEEN = "not seen"
    #: Its scenario has been edited, and no longer tests what the bug violates.
    WITHDRAWN = "no longer checked"
    RESOLVED = "resolved"
    ACCEPTED = "accepted"


@dataclass(frozen=True, slots=True)
class SuiteRunCounts:
    """How often a finding occurred in one suite run: in `seen` of the `runs` runs that could have shown it.

    `version` and `revision` identify the code under test, and `suite` names the suite run's journal. `causes` has the
    IDs of the narrower signatures that a broad finding showed. `ids` has the bug IDs that any other showed, and `news`
    those of them that make a known finding new. `build` is a digest of all code in the runs, and `settings` one of
    what else decides its behaviour. `fixed` says that the example's replay has passed on other code than it failed on.
    """

    time: str
    runs: int
    seen: int
    version: str = ""
    revision: str = ""
    server: str = ""
    suite: str = ""
    causes: tuple[str, ...] = ()
    ids: tuple[str, ...] = ()
    news: tuple[str, ...] = ()
    build: str = ""
    commit: str = ""
    fixed: bool = False
    #: Whether the suite run has yet to report these counts: it is still running, or was killed.
    provisional: bool = False
    settings: str = ""
    replayed: bool = False
    withdrawn: bool = False
    #: A second digest of the code, if `build` identifies an image by its source.
    content: str = ""
    #: If `fixed`: the clean runs, and the rate that they rule out.
    proof: str = ""

    @property
    def suite_name(self) -> str:
        return self.suite.partition("/")[0]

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
class FurtherId:
    """Another signature under which a finding's bug has shown, and the other IDs that accept it."""

    signature: Signature
    former_ids: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class StoryRun:
    """A story of a suite that has shown a bug, or else passed on a `build` with `settings` that had it."""

    name: str
    digest: str
    build: str
    settings: str
    showed: bool = False


@dataclass(frozen=True, slots=True)
class TrackedBug:
    """One bug, named after the signature under which it first showed, and its counts in each suite run.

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
    further: tuple[FurtherId, ...] = ()
    marks: tuple[Mark, ...] = ()
    #: The example's entry. Earlier releases stored none.
    entry: BugEntry | None = None
    #: Whether the example is a case of a test that shows the bug every time.
    repeatable: bool = False
    #: Those of the `marks` that the example shows.
    example_marks: tuple[Mark, ...] = ()
    #: The step at which the example showed the bug, if it is a story.
    step: str = ""
    record: tuple[Tally, ...] = ()
    #: What that step demands, if the bug is a failed `expect`. Earlier releases' signatures lack that.
    expectation: str = ""
    stories: tuple[StoryRun, ...] = ()
    #: What its replay needs, if that is a story, and the moves during which searches have shown it, the first first.
    needs: Needs = field(default_factory=Needs)
    moves: tuple[str, ...] = ()

    @property
    def id(self) -> str:
        return self.legacy_id or self.signature.id

    @property
    def signatures(self) -> tuple[Signature, ...]:
        return self.signature, *(one.signature for one in self.further)

    @property
    def by_story(self) -> Signature | None:
        """The signature that a search gives its story today, if an earlier release's search named it by its check."""
        if RANDOM in self.signature.faults and self.needs.story and not self.signature.needs:
            return replace(self.signature, needs=self.needs.story)
        return None

    @property
    def claims(self) -> set[str]:
        return {signature.claim for signature in self.signatures}

    @property
    def example_signature(self) -> Signature:
        """The signature that the example shows, and so its replay. The example may have had further faults."""
        if (entry := self.entry) is None:
            return self.signature
        return min(self.signatures, key=lambda signature: (signature.id != entry.id, signature.claim != entry.claim))

    @property
    def own_step(self) -> str:
        is_expectation = self.example_signature.claim == asserted.CLAIM
        return self.step or (own_steps.named_in(self.headline) if is_expectation else "")

    @property
    def runs_per_sighting(self) -> int:
        """How many runs of its scenarios it took to show it once, until it was last seen."""
        nights = self.nights[: len(self.nights) - len(self._since)]
        return max(1, round(sum(night.runs for night in nights) / max(1, sum(night.seen for night in nights))))

    def claim_of(self, bug_id: str) -> str:
        return next((signature for signature in self.signatures if signature.id == bug_id), self.signature).claim

    def id_of(self, signature: Signature) -> str | None:
        """Return the one of the finding's bug IDs that covers a signature, if any."""
        if any(own.covers(signature) for own in (self.signature, *self.narrower)):
            return self.id
        return next((one.signature.id for one in self.further if one.signature.covers(signature)), None)

    @property
    def latest_ids(self) -> tuple[str, ...]:
        """The bug IDs under which it was last seen. To accept the finding is to accept each of them."""
        return self.last_seen.ids or (self.id,)

    @property
    def shown(self) -> BugEntry:
        """The entry, followed by the latest bug IDs that it does not name."""
        entry = self.entry or BugEntry(self.signature.claim, self.headline, self.id, when=self.signature.when)
        named = " ".join([self.id, *(text for _, text in entry.more)])
        others = [one for one in self.signatures[1:] if one.id in self.latest_ids and one.id not in named]
        rows = (f"{vocabulary.bug(one.claim)} ({one.id}): {one.when}" for one in others)
        return entry.shown_with(*(("Also", vocabulary.plain(row)) for row in rows))

    @property
    def on_page(self) -> BugEntry:
        """The entry for the finding's own page, which has a section for the logs."""
        return replace(self.shown, logs=()) if self.logs else self.shown

    @property
    def needs_steps(self) -> bool:
        """Whether its page needs `steps`, because the entry does not show what happened."""
        return bool(self.steps) and not self.shown.steps and self.shown.diagram is None

    @property
    def first(self) -> SuiteRunCounts:
        return self.nights[0]

    @property
    def last_seen(self) -> SuiteRunCounts:
        return next(night for night in reversed(self.nights) if night.seen)

    @property
    def _since(self) -> list[SuiteRunCounts]:
        """The suite runs after the last one that showed it."""
        return list(takewhile(lambda night: not night.seen, reversed(self.nights)))

    @property
    def gone(self) -> bool:
        return any(night.fixed for night in self._since)

    @property
    def proof(self) -> str:
        """What showed that it is fixed. Earlier releases did not store that."""
        return next((night.proof for night in reversed(self._since) if night.fixed), "")

    @property
    def is_closed(self) -> bool:
        """Whether it is fixed or no longer checked, so that its return is news."""
        return self.gone or any(night.withdrawn for night in self._since[:1])

    @property
    def state(self) -> State:
        """The state after the last suite run, ignoring whether the finding has been accepted."""
        if self.gone:
            return State.RESOLVED
        if not self.nights[-1].seen:
            return State.WITHDRAWN if self.nights[-1].withdrawn else State.NOT_SEEN
        return State.NEW if self.appeared or self.nights[-1].news else State.ONGOING

    @property
    def appeared(self) -> bool:
        """Whether the finding was unknown, or closed, before the last suite run."""
        earlier = self.nights[:-1]
        return not any(night.seen for night in earlier) or replace(self, nights=earlier).is_closed

    @property
    def has_returned(self) -> bool:
        """Whether the last suite run showed it although it had been fixed."""
        return self.nights[-1].seen > 0 and replace(self, nights=self.nights[:-1]).gone

    def to_dict(self) -> dict[str, Any]:
        return {"id": self.id, "state": str(self.state), **asdict(self)}

    @staticmethod
    def parse(document: Mapping[str, Any]) -> TrackedBug:
        """Parse the content of finding.json. Raises TypeError if it is not a finding."""
        try:
            finding = msgspec.convert(msgspec.to_builtins(document), TrackedBug)
        except msgspec.ValidationError as problem:
            raise TypeError(str(problem)) from problem
        if document.get("state") == State.RESOLVED and finding.nights and not finding.gone:
            # Earlier releases also resolved a finding after enough clean runs. Its return must still be news.
            return replace(finding, nights=(*finding.nights[:-1], replace(finding.nights[-1], fixed=True)))
        return finding


Finding = TrackedBug  # its released name
