"""The result of `fencepost test` as plain data: the content of `test.json`, with its reader and writer."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from enum import StrEnum
from pathlib import Path

import msgspec
from msgspec.structs import force_setattr

from checker import severity
from checker.chance_counts import FaultCounts
from checker.claims import node_exits
from checker.claims.catalog import EXCLUSION
from cluster.plurals import counted
from fencepost.basics import vocabulary
from fencepost.basics.atomic_files import write_json
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.results.bugs.bug import Bug
from fencepost.results.bugs.failure import BASICS as BASICS
from fencepost.results.bugs.failure import Failure as Failure
from fencepost.results.coverage import FileCoverage
from fencepost.results.diagnosis.frames import Frame as Frame
from fencepost.results.diagnosis.frames import Source as Source
from fencepost.results.diagnosis.mistakes import Mistake as Mistake
from fencepost.results.search_figures import SearchFigures

FILE = RunFolder(Path()).test.name
UNCONFIRMED = "seen, but no rerun has repeated it"
#: What a search lists as not tested, beside kinds of fault, until it has seen an abandoned lock expire.
EXPIRY = "expiry of abandoned locks"
#: Likewise until a lock has had to outlast a crash of all nodes. Other nodes hide what only one has forgotten.
FULL_CRASH = "a crash of all nodes"
#: These are no kinds of fault, so a summary names them instead of counting them.
SITUATIONS = EXPIRY, FULL_CRASH


class Aside(str):
    """A note that only tells how the test went. Reports and `-v` have it, and summaries do not."""

    __slots__ = ()


class State(StrEnum):
    """The outcome of a test case, or of one guarantee under one fault. Members are ordered from best to worst."""

    NOT_EXERCISED = "not exercised"
    HELD = "held"
    NOT_PROMISED = "not promised"
    UNKNOWN = "unknown"
    ERROR = "error"
    BROKEN = "broken"

    @staticmethod
    def worst(states: Iterable[State]) -> State:
        return max(states, key=list(State).index, default=State.NOT_EXERCISED)


class CaseResult(msgspec.Struct, frozen=True):
    """The result of one case.

    `folder` is the case's run directory, relative to the test's directory. It is None for the checks of `fencepost
    try`, which have no run. `overlap` marks too many holders outside the lock's promises, unless most locks show them.
    An `optional` case tries something that an adapter need not offer. `unconfirmed` has the claims that the case
    violated once, but not again. `exempted` counts all its overlaps that are no failure, by reason, and `waived` has
    the safety claims that it violated outside the promises. A `disturbed` run failed only beside other cases.
    `doubts` (by claim) and `error` say what the run left open and no repeat settled. A `starved` one lacked CPU.
    """

    name: str
    fault: str
    title: str
    state: State
    reason: str = ""
    guarantees: dict[str, State] = {}
    seconds: float = 0
    folder: str | None = None
    caveats: tuple[str, ...] = ()
    overlap: bool = False
    optional: bool = False
    unconfirmed: tuple[str, ...] = ()
    exempted: dict[str, int] = {}
    waived: tuple[str, ...] = ()
    disturbed: bool = False
    doubts: dict[str, str] = {}
    error: str | None = None
    starved: bool = False

    def claims_in(self, state: State) -> list[str]:
        return [claim for claim, one in self.guarantees.items() if one is state]

    @property
    def doubts_safety(self) -> bool:
        """Whether the checker left a safety claim undecided."""
        undecided = set(self.claims_in(State.UNKNOWN)) - set(self.unconfirmed)
        return any(map(severity.is_safety, undecided))


class KnownLimit(msgspec.Struct, frozen=True):
    """Violations of `claims`, the worst first, in `cases` that are no failure, because of what is `declared`.

    `remedy` says how to make them one; it is empty if nothing does. Nearly every lock has the `usual` limits.
    """

    reason: str
    declared: str
    remedy: str
    usual: bool
    claims: tuple[str, ...] = ()
    cases: tuple[str, ...] = ()

    @property
    def is_grave(self) -> bool:
        """Whether it makes the lock less safe than most locks are."""
        return not self.usual and any(map(severity.is_safety, self.claims))


class LockTestResult(msgspec.Struct, frozen=True):
    """The result of `fencepost test`.

    `guarantees` maps fault to claim to state. `protocol` lists the requests that the client sent in each situation
    (`locktest.cases.baseline_cases`), and `problems` says why the test is incomplete. `summary` says in one
    line how bad the result is.

    `cases` has each case's worst run, and `reruns` all other runs.
    `unconfirmed` has the failures that no rerun repeated. `skipped` is 0, except in results of earlier releases.
    `left_out` has the names of the cases that did not run, by fault, and `only` the patterns of `-k`.
    """

    library: str
    server: str
    verdict: str
    exit_code: int
    seconds: float
    folder: str
    guarantees: dict[str, dict[str, State]]
    failures: list[Failure]
    problems: list[str]
    notes: list[str]
    protocol: dict[str, list[str]]
    cases: list[CaseResult]
    summary: str = ""
    reruns: list[CaseResult] = []
    unconfirmed: list[Failure] = []
    skipped: int = 0
    left_out: dict[str, list[str]] = {}
    limits: list[KnownLimit] = []
    only: tuple[str, ...] = ()
    #: Whether the lock failed so plainly without faults that none were tried.
    unusable: bool = False
    #: The kinds of fault that could not be injected, each with the reason.
    not_tested: dict[str, str] = {}
    #: Those of them that another machine could inject.
    unsupported: tuple[str, ...] = ()
    #: Set for a search, whose `cases` are only the periods that showed something new.
    search: SearchFigures | None = None
    #: Empty unless the clients are written in Python.
    coverage: list[FileCoverage] = []
    #: How many random cases of a search showed nothing new. They are not among `cases`.
    explored: int = 0
    #: Those of the `notes` that ask nothing of the reader.
    asides: tuple[str, ...] = ()
    #: The time limit that would probably give a verdict, if the test's own was too short for one.
    needs_s: int | None = None
    #: The sum of all runs' chances, by kind of fault.
    chances: dict[str, FaultCounts] = {}
    #: Why the first case of each row of `left_out` did not run, unless the test just ended before it.
    left_out_reasons: dict[str, str] = {}
    #: Whether an audit has added it, with only the cases of the promises that its suite left untested.
    is_added: bool = False

    def __post_init__(self) -> None:
        force_setattr(self, "summary", self.summary or "; ".join([self.news, *self.caveats]))

    @property
    def news(self) -> str:
        """The worst that is known about the lock."""
        violated = [one.shown_claim for one in self.failures if not one.promise]
        worst, *others = severity.headline(violated).split("; ")
        if not any(map(severity.is_safety, violated)):
            shown = any(case.guarantees.get(claim) is State.HELD for case in self.cases for claim in EXCLUSION)
            worst = self.suspicion or (worst if shown else "no verdict on safety")
        crashed = (
            [severity.harm_of(node_exits.CLAIM)] if any(one.claim == node_exits.CLAIM for one in self.parts) else []
        )
        return "; ".join([worst, *others, *crashed, *(one.headline for one in self.failures if one.promise)])

    @property
    def suspicion(self) -> str | None:
        """The worst open doubt about safety, in words."""
        doubted = (one for case in self.runs for one in (*case.unconfirmed, *case.doubts) if severity.is_safety(one))
        worst = min(doubted, key=severity.worst_first, default=None)
        return worst and f"possibly unsafe: {severity.harm_of(worst)}"

    @property
    def advice(self) -> list[str]:
        """The notes that call for a change, or weaken the result."""
        return [note for note in self.notes if note not in self.asides]

    @property
    def caveats(self) -> Iterator[str]:
        return self.weaknesses()

    def weaknesses(self, *, brief: bool = False, beside_advice: bool = False) -> Iterator[str]:
        """Yield a phrase for everything that weakens the result.

        `brief` omits what `tally` and `limits` say, and `beside_advice` the untested faults that `advice` explains.
        """
        for limit in self.limits:
            if limit.is_grave:
                remedy = f" ({limit.remedy})" if limit.remedy else ""
                yield f"known limit ({limit.reason}): {severity.harm_of(limit.claims[0])}, as {limit.declared}{remedy}"
        minor = [limit.reason for limit in self.limits if not limit.is_grave]
        if minor and not brief:
            yield f"known limits: {', '.join(minor)}"
        if tolerated := [str(failure.id) for failure in (*self.parts, *self.unconfirmed) if failure.tolerated]:
            yield f"tolerated: {', '.join(tolerated)}"
        yield from self.weak_cases
        open_cases = {
            "undecided": [case for case in self.runs if case.doubts or case.unconfirmed],
            "ended in an error": [case for case in self.runs if case.error],
            "skipped": [case for case in self.cases if case.state is State.NOT_EXERCISED],
        }
        for phrase, cases in open_cases.items():
            if not (brief and phrase in self.tally):
                yield from _count(phrase, cases)
        if self.left_out and not brief:
            yield f"{counted(sum(map(len, self.left_out.values())), 'case')} not run"
        advice = " ".join(self.advice) if beside_advice else ""
        if untested := [fault for fault in self.untested if f"'{fault}'" not in advice]:
            yield f"not tested: {', '.join(untested)}"
        if self.problems:
            yield "incomplete"

    @property
    def weak_cases(self) -> Iterator[str]:
        """Phrases for the cases that count as passed, but show less than they should."""
        yield from _count("failed only beside other cases", (case for case in self.reruns if case.disturbed))
        yield from _count("lacked CPU and may hide a bug", (case for case in self.cases if case.starved))

    @property
    def runs(self) -> list[CaseResult]:
        return [*self.cases, *self.reruns]

    @property
    def contradicted(self) -> bool:
        """Whether the basic checks contradicted a promise."""
        return any(failure.promise for failure in self.failures)

    @property
    def parts(self) -> list[Failure]:
        """The failures, each followed by the other symptoms of its bug."""
        return [part for failure in self.failures for part in failure.parts]

    def identify(self, failure: Failure, folder: RunFolder) -> Bug:
        """Return one of the failures as a bug. `folder` is where the test's directory is now."""
        return failure.as_bug(folder, {case.name: case.folder for case in self.cases})

    @property
    def overlaps(self) -> list[CaseResult]:
        return list({case.name: case for case in self.runs if case.overlap}.values())

    @property
    def unexercised(self) -> list[str]:
        """The faults that have cases, none of which could show whether the lock excludes other clients."""
        tried = {case.fault for case in self.cases}
        return [
            fault
            for fault, states in self.guarantees.items()
            if fault in tried and any(states.get(claim) is State.NOT_EXERCISED for claim in EXCLUSION)
        ]

    @property
    def untested(self) -> list[str]:
        tried = {case.fault for case in self.cases}
        left_out = [fault for fault in self.left_out if fault not in tried]
        return list(dict.fromkeys([*self.unexercised, *left_out, *self.not_tested]))

    @property
    def partly_tested(self) -> list[str]:
        """The kinds of case that did not all run, each with how many are missing, unless `untested` has them."""
        ran = Counter(_kind_of_case(case.name, case.fault) for case in self.cases)
        untested = self.untested
        rows = {fault: names for fault, names in self.left_out.items() if fault not in untested}
        missing = Counter(_kind_of_case(name, fault) for fault, names in rows.items() for name in names)
        return [f"{kind} ({count} of {count + ran[kind]})" for kind, count in missing.items()]

    @property
    def passed(self) -> bool:
        return self.exit_code == 0

    @property
    def claims(self) -> list[str]:
        return list(next(iter(self.guarantees.values()), ()))

    @property
    def tally(self) -> str:
        if self.search is not None:
            return self.search.tally
        tally = vocabulary.tally((case.state for case in self.cases), sum(map(len, self.left_out.values())))
        return f"{tally}, {self.explored} random sequences with nothing new" if self.explored else tally


def _count(phrase: str, cases: Iterable[CaseResult]) -> Iterator[str]:
    if names := {case.name for case in cases}:
        yield f"{counted(len(names), 'case')} {phrase}"


def _kind_of_case(name: str, fault: str) -> str:
    """Return the start of a cluster case's name, which `-k` takes; or else the case's fault."""
    return ".".join(name.split(".")[:2]) if name.startswith("cluster.") else fault


def read_test(folder: Path) -> LockTestResult | None:
    """Return the result of the `fencepost test` stored in `folder`, or None if it holds none. Raises UserError."""
    try:
        return msgspec.json.decode((folder / FILE).read_bytes(), type=LockTestResult)
    except (FileNotFoundError, NotADirectoryError):
        return None
    except (OSError, msgspec.DecodeError) as problem:
        raise UserError(f"{folder / FILE} cannot be read: {problem}") from problem


def write_test(folder: RunFolder, test: LockTestResult) -> None:
    write_json(folder.test, msgspec.to_builtins(test))


#: Its released name.
read = read_test
