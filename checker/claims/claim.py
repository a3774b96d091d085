"""The record that describes a claim, and the input from which a claim is decided."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, StrEnum, auto
from typing import TYPE_CHECKING

import msgspec

from checker.explain.finding_messages import FindingBuilder
from checker.faults.known_limits import Symptom
from checker.history import Event, History
from checker.options import Options
from checker.promises import Promises
from checker.timeline import Timeline
from checker.verdict import ClaimResult

if TYPE_CHECKING:
    from checker.faults.disturbed_time import DisturbedTime
    from checker.faults.exemptions import Exemptions
    from checker.unknown_outcomes import Settled

#: Longer histories are prefiltered, so that the precedence graph is built only for their suspect parts.
GRAPH_OPERATIONS_MAX = 20_000


class Severity(StrEnum):
    """A `safety` violation can corrupt what the lock protects. An `availability` violation stalls or fails a caller."""

    SAFETY = "safety"
    AVAILABILITY = "availability"


class Family(StrEnum):
    """Claims of one family are usually violated together, by one bug."""

    EXCLUSION = "exclusion"  # more holders than the lock allows
    DATA = "data"  # the protected resource was damaged
    STATE = "state"  # tokens, leases or replicas contradict one another
    ANSWERS = "answers"  # one call returned the wrong thing, or at the wrong time
    LIVENESS = "liveness"  # a free lock could not be acquired
    FAIRNESS = "fairness"
    LOGS = "logs"  # a node reported a failure itself
    INFORMATION = "information"  # never `invalid`, whatever the service does


class Subject(Enum):
    """What a claim is about."""

    LOCK = auto()  # what several calls show together
    CALL = auto()  # the answer of one call
    NODE = auto()  # what a node did, whatever its clients saw


class AuditColumn(Enum):
    """The columns of an audit's table of faults. Statements store their names, so those cannot change."""

    ONE_HOLDER = "one holder"
    TOKENS = "tokens grow"
    ANSWERS = "true answers"
    SERVES = "serves again"
    OTHER = "other checks"


class PublishedColumn(Enum):
    """The columns of the first table of the published findings, each with the claim that it is named after."""

    ONE_HOLDER = "mutual-exclusion"
    TOKENS = "fencing"
    LOSS = "told"
    FREE_LOCK = "available"
    RELEASE = "answers"
    WAIT = "timely"


class Case(msgspec.Struct, frozen=True):
    """The input of every claim: the recorded history, a copy with unknown outcomes resolved, and derived data."""

    history: History
    settled: Settled
    timeline: Timeline
    narrator: FindingBuilder
    options: Options
    promises: Promises
    found: Mapping[str, int]
    exemptions: Exemptions
    time: DisturbedTime
    wanted: list[str]

    @property
    def prefilter(self) -> bool:
        return self.options.prefilter or len(self.history.operations) > GRAPH_OPERATIONS_MAX


@dataclass(frozen=True, slots=True, kw_only=True)
class Claim:
    """What programs can rely on about one claim. The catalog has a `ClaimRecord` of each.

    - `check` decides it.
    - `rank` orders violations for explanation, lowest first. Finding IDs depend on it, so released ranks never change.
    - `description` states what holds if it is valid. `harm` completes "unsafe: ..." or names the availability problem.
      `meaning` tells a newcomer why a violation matters.
    - `one_holder`: it assumes an exclusive lock. `by_tokens`: it compares fencing tokens. `unless` returns any other
      reason why it does not apply to a lock.
    - `by_clocks`: it depends on the declared clock error, so a violation during a larger clock fault is `unknown`.
    """

    name: str
    check: Callable[[Case], ClaimResult]
    severity: Severity
    family: Family
    rank: int
    description: str
    harm: str
    meaning: tuple[str, ...] = ()
    one_holder: bool = False
    by_tokens: bool = False
    unless: Callable[[Promises], str | None] | None = None
    by_clocks: bool = False

    def missing(self, promises: Promises) -> str | None:
        """Return why the claim does not apply to a lock with these promises; None if it applies."""
        if self.one_holder and promises.several:
            judged = "read-write" if promises.shared else "permits"
            return f"several clients may hold the lock at once; {judged!r} checks that instead"
        if self.by_tokens and promises.tokens == "none":
            return "the lock promises no tokens, so only the times of its grants are checked ('mutual-exclusion')"
        return self.unless(promises) if self.unless else None


@dataclass(frozen=True, slots=True, kw_only=True)
class ClaimRecord(Claim):
    """Everything that the checker and the reports know about one claim.

    No field has a default: other modules derive their lists from the records, and a claim that was left out of one
    would go unnoticed. The fields are not in `Claim`, because its constructor is released.
    """

    meaning: tuple[str, ...]
    one_holder: bool
    by_tokens: bool
    unless: Callable[[Promises], str | None] | None
    by_clocks: bool

    subject: Subject
    #: Whether it is checked by default: for any history, which may have no nemesis events, and for a library.
    for_histories: bool
    for_libraries: bool
    #: Whether a history's events add it to the claims that were asked for; None if they never do.
    implied: Callable[[Sequence[Event], Options, Collection[str]], bool] | None
    #: Whether a report may describe two grants that its finding cites as held at once.
    at_once: bool
    #: What a known limit must allow in order to excuse a finding, by the finding's kind. None stands for any kind.
    symptoms: Mapping[str | None, Symptom]
    #: Why a certificate never proves it; None if the verifier knows it.
    unprovable: str | None
    #: The guarantee of `checker.chance_counts` whose wrong answers it reports, if any.
    chances: str | None
    audited: AuditColumn
    #: None if the published findings have no column for it.
    published: PublishedColumn | None
    #: What users read: the check's one name in all output, and the name of a bug that violates it.
    title: str
    bug: str
    #: What it counts as `judged`, then remarks. `{name}` is one of its numbers, and `{name noun}` counts a noun. A
    #: phrase is left out if its first number is zero or was not recorded.
    counts: tuple[str, ...]
