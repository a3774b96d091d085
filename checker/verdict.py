"""The result of a check: verdicts, the findings and evidence behind them, and their JSON form."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from enum import StrEnum
from typing import Any

import msgspec

from checker.chance_counts import FaultCounts
from checker.details import Details

EXIT_VALID = 0
EXIT_INVALID = 1
EXIT_UNKNOWN = 2
EXIT_COVERAGE = 3

#: The claim that the run exercised enough. Missing it is not a violation.
COVERAGE = "coverage"

#: The `kind` of a coverage finding about the default floor (`checker.claims.coverage_floor`).
BELOW_FLOOR = "below-floor"

#: The `kind` of a finding that says nothing about the service, because a fault broke an assumption of the claim.
ASSUMPTION_BROKEN = "assumption-broken"


class Verdict(StrEnum):
    """`invalid` dominates `unknown`, which dominates `valid`. Only `valid` is a pass.

    `not promised`: the lock does not offer this guarantee. `not judged`, shown as "not exercised": the history has no
    case that the claim could judge.
    """

    VALID = "valid"
    UNKNOWN = "unknown"
    INVALID = "invalid"
    NOT_PROMISED = "not promised"
    NOT_JUDGED = "not judged"

    @property
    def label(self) -> str:
        """The verdict's name in reports, which can differ from its value, the spelling used in JSON."""
        return "not exercised" if self is Verdict.NOT_JUDGED else self.value

    @staticmethod
    def worst(verdicts: Iterable[Verdict]) -> Verdict:
        """Return the dominant verdict, or `valid` if there is none."""
        return max((one for one in verdicts if one in _RANK), key=_RANK.__getitem__, default=Verdict.VALID)


#: Verdicts that count neither for nor against a run.
NEUTRAL = (Verdict.NOT_PROMISED, Verdict.NOT_JUDGED)

_RANK = {Verdict.VALID: 0, Verdict.UNKNOWN: 1, Verdict.INVALID: 2}


@dataclass(frozen=True, slots=True)
class CitedOperation:
    """An operation as a finding cites it.

    `index` and `end` are the history positions of its invoke and completion (`end` is None if it never completed).
    `invoked_s` and `completed_s` are seconds since the start of the run. `type` is its outcome, "info" if it is open.
    `token` is the fencing token in its request or reply. `role` describes its part in the finding.
    """

    index: int
    end: int | None
    process: int
    node: str | None
    f: str
    key: str | None
    type: str
    token: int | None
    error: str | None
    invoked_s: float
    completed_s: float | None
    role: str

    def to_dict(self) -> dict[str, Any]:
        return {name: getattr(self, name) for name in self.__slots__}


def describe_cuts(cuts: Sequence[tuple[str, str]], targets: Sequence[str]) -> str | None:
    """Return words such as "n1 cannot send to n2, n3" if all cuts between the `targets` are one node's; else None.

    The targets of explicit cuts are the nodes on both sides, so they alone do not say which one was cut off.
    """
    links = {link for link in cuts if set(link) <= set(targets)}
    node = next((one for one in targets if links and all(one in link for link in links)), None)
    unreached, unheard = ({link[1 - end] for link in links if link[end] == node} for end in (0, 1))
    if node is None or (unreached and unheard and unreached != unheard):
        return None
    verb = "is cut off from" if unreached == unheard else "cannot send to" if unreached else "cannot receive from"
    return f"{node} {verb} {', '.join(sorted(unreached | unheard))}"


def linked_clients(cuts: Sequence[tuple[str, str]]) -> list[str]:
    """Return the clients of a fault that affects only their links, and none between its targets, which are nodes."""
    of_links = [{end for end in link if end.startswith("client-")} for link in cuts]
    return sorted(set().union(*of_links)) if all(of_links) else []


def name_fault(kind: str, targets: Sequence[str], cuts: Sequence[tuple[str, str]]) -> str:
    """Return words such as "kill of n1", or "partition in which n1 is cut off from n2, n3"."""
    if clients := linked_clients(cuts):
        nodes = sorted({end for link in cuts for end in link}.difference(clients))
        return f"{kind} between {', '.join(clients)} and {', '.join(nodes)}"
    if kind == "partition" and (cut_off := describe_cuts(cuts, targets)) is not None:
        return f"{kind} in which {cut_off}"
    return f"{kind} of {', '.join(targets)}" if targets else kind


@dataclass(frozen=True, slots=True)
class Fault:
    """A fault of the nemesis, active from its injection until its healing is complete.

    `end_s` is None if it was never healed. `took_effect` is true if the nemesis recorded evidence of its effect, so it
    is false for a skipped fault. `breaks` names the declared assumptions that it violated ("clock_error"). `cuts` are
    the affected links as (source, target).

    `slows` is true if the fault only slowed lease clocks. Such a fault cannot end a lease early until it is healed and
    the clocks jump forward. Healing begins at the history position `healing`, at `healing_s` seconds.
    """

    id: str
    kind: str
    targets: tuple[str, ...]
    start_s: float
    end_s: float | None
    start: int
    end: int | None
    took_effect: bool
    evidence: str | None
    breaks: tuple[str, ...] = ()
    slows: bool = False
    cuts: tuple[tuple[str, str], ...] = ()
    healing: int | None = None
    healing_s: float | None = None

    def describe(self) -> str:
        until = "not healed" if self.end_s is None else f"to {self.end_s:.3f} s"
        return f"{name_fault(self.kind, self.targets, self.cuts)} ({self.id}, {self.start_s:.3f} s {until})"

    words = describe  # the released name

    def to_dict(self) -> dict[str, Any]:
        plain = {name: getattr(self, name) for name in self.__slots__}
        cuts = [list(link) for link in self.cuts]
        return {**plain, "targets": list(self.targets), "breaks": list(self.breaks), "cuts": cuts}


@dataclass(frozen=True, slots=True)
class Finding:
    """One finding of a claim, as text and as data.

    `message` is self-contained, with one fact per line. `verdict` is the finding's effect on its claim: `invalid` for a
    violation, `unknown` for missing evidence or a broken assumption, and `valid` for mere information. `faults` were
    active at some time between the first and the last event of `operations`.
    """

    claim: str
    verdict: Verdict
    message: str
    key: str | None = None
    operations: tuple[CitedOperation, ...] = ()
    faults: tuple[Fault, ...] = ()
    data: Mapping[str, Any] = field(default_factory=dict)

    @property
    def headline(self) -> str:
        """The first line of the message."""
        return self.message.partition("\n")[0]

    @property
    def details(self) -> Details:
        return msgspec.convert(self.data, Details)

    def to_dict(self) -> dict[str, Any]:
        return {
            "claim": self.claim,
            "verdict": str(self.verdict),
            "message": self.message,
            "key": self.key,
            "operations": [operation.to_dict() for operation in self.operations],
            "faults": [fault.to_dict() for fault in self.faults],
            "data": dict(self.data),
        }


@dataclass(frozen=True, slots=True)
class Excused:
    """What would be a violation, but for the `limit`, a row of `checker.faults.known_limits`.

    `events` are the history positions of its calls, or of a node's exit, which last from `first_s` to `last_s`. They
    overlap the time in which the limit's fault could do harm, from `start_s` to `end_s` (None: it never ended).
    `rule` is the name of the deciding `checker.faults.rules.Rule`, and `fault` describes the fault. Both are empty in
    the results of earlier releases.
    """

    limit: str
    message: str
    key: str | None
    events: tuple[int, ...]
    first_s: float
    last_s: float
    start_s: float
    end_s: float | None
    rule: str = ""
    fault: str = ""

    def to_dict(self) -> dict[str, Any]:
        return {name: getattr(self, name) for name in self.__slots__} | {"events": list(self.events)}


@dataclass(frozen=True, slots=True)
class Sight:
    """How many grants were `challenged` after a fault, and for how many a second holder would have been `exempt`.

    A session timeout or lease of `timeout_s` would have outlasted the outages that exempted them.
    """

    challenged: int = 0
    exempt: int = 0
    timeout_s: int = 0

    @property
    def judged(self) -> int:
        return self.challenged - self.exempt


@dataclass(frozen=True, slots=True)
class ClaimResult:
    """The verdict on one claim, with its evidence.

    `findings` holds the first few; `numbers` counts them all. `judged` is the number of cases that the claim decided
    (None in results that did not count them). `exempted` counts the cases that it left out, by reason. `excused`
    lists every one of those that would otherwise be a violation. `sight` is an older form of `Results.chances`.
    """

    verdict: Verdict
    findings: tuple[Finding, ...] = ()
    numbers: Mapping[str, int | float] = field(default_factory=dict)
    judged: int | None = None
    exempted: Mapping[str, int] = field(default_factory=dict)
    excused: tuple[Excused, ...] = ()
    sight: Mapping[str, Sight] = field(default_factory=dict)
    #: The outages and waits that outlasted their bound while no service was owed. Unlike `excused`, they are no limit
    #: of the lock.
    exempt_outages: tuple[Excused, ...] = ()

    def to_dict(self) -> dict[str, Any]:
        return {
            "verdict": str(self.verdict),
            "findings": [finding.to_dict() for finding in self.findings],
            "numbers": dict(self.numbers),
            "judged": self.judged,
            "exempted": dict(self.exempted),
            **({"excused": [one.to_dict() for one in self.excused]} if self.excused else {}),
            **({"exempt_outages": [one.to_dict() for one in self.exempt_outages]} if self.exempt_outages else {}),
            **({"sight": {kind: asdict(one) for kind, one in self.sight.items()}} if self.sight else {}),
        }


def _unless_vacuous(result: ClaimResult) -> ClaimResult:
    """Return the result, changed from `valid` to `not judged` if the claim had no case to check."""
    vacuous = result.verdict is Verdict.VALID and result.judged == 0
    return replace(result, verdict=Verdict.NOT_JUDGED) if vacuous else result


@dataclass(frozen=True, slots=True)
class Results:
    """The outcome of a check.

    `operations` counts the clients' operations by outcome ("ok", "fail", "info"; open ones are "info"). `coverage`
    counts what the run exercised, `seconds` is the duration of the check, and `warnings` lists harmless irregularities.
    """

    claims: Mapping[str, ClaimResult]
    operations: Mapping[str, int]
    coverage: Mapping[str, int]
    seconds: float
    warnings: tuple[str, ...] = ()
    #: For logs: the number of lines that each rule of the field map matched.
    matched: Mapping[str, int] = field(default_factory=dict)
    #: By kind of fault: how many wrong answers would have been reported. Empty if they were not counted.
    chances: Mapping[str, FaultCounts] = field(default_factory=dict)

    def __post_init__(self) -> None:
        object.__setattr__(self, "claims", {name: _unless_vacuous(result) for name, result in self.claims.items()})

    @property
    def verdict(self) -> Verdict:
        """The worst verdict of the claims; `unknown` if coverage is too low or no claim was judged."""
        return {EXIT_VALID: Verdict.VALID, EXIT_INVALID: Verdict.INVALID}.get(self.exit_code, Verdict.UNKNOWN)

    @property
    def coverage_short(self) -> bool:
        return COVERAGE in self.claims and self.claims[COVERAGE].verdict is not Verdict.VALID

    @property
    def below_floor(self) -> tuple[str, ...]:
        """Why the run missed the default coverage minimums, one line per cause; empty if it met them."""
        findings = self.claims[COVERAGE].findings if COVERAGE in self.claims else ()
        return tuple(one.message.partition("\n")[0] for one in findings if one.data.get("kind") == BELOW_FLOOR)

    @property
    def nothing_judged(self) -> bool:
        """Whether every requested claim was either not promised or not exercised."""
        verdicts = {result.verdict for name, result in self.claims.items() if name != COVERAGE}
        return bool(verdicts) and verdicts <= set(NEUTRAL)

    @property
    def exit_code(self) -> int:
        """The process exit code: 0 valid, 1 violated, 2 unknown, 3 coverage too low.

        Missing the default coverage minimums gives 3 even if it also makes claims unknown.
        """
        verdict = Verdict.worst(result.verdict for name, result in self.claims.items() if name != COVERAGE)
        if verdict is Verdict.INVALID:
            return EXIT_INVALID
        if (verdict is Verdict.UNKNOWN or self.nothing_judged) and not self.below_floor:
            return EXIT_UNKNOWN
        return EXIT_COVERAGE if self.coverage_short else EXIT_VALID

    @property
    def violated(self) -> tuple[str, ...]:
        """The claims that were violated."""
        return tuple(name for name, result in self.claims.items() if result.verdict is Verdict.INVALID)

    def to_dict(self) -> dict[str, Any]:
        """Return the content of `results.json` and of every `--json` output."""
        return {
            "verdict": str(self.verdict),
            "claims": {name: result.to_dict() for name, result in self.claims.items()},
            "operations": dict(self.operations),
            "coverage": dict(self.coverage),
            "seconds": self.seconds,
            "warnings": list(self.warnings),
            **({"matched": dict(self.matched)} if self.matched else {}),
            **({"chances": {kind: asdict(one) for kind, one in self.chances.items()}} if self.chances else {}),
        }
