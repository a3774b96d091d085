"""Orders a run's violations, and gives an entry the form that `fencepost explain --json` prints."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from checker import severity
from checker.claims.catalog import rank as rank
from checker.timeline import NANOSECONDS
from checker.verdict import Finding, Results, Verdict
from fencepost.results.diagnosis import first_violations
from fencepost.results.diagnosis.clusters import wording
from fencepost.results.diagnosis.facts import call_words
from fencepost.results.entries import descriptions, node_logs, phrases, picture_text, run_entries
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.entries.descriptions import Recorded
from fencepost.results.entries.leaders import leaders
from fencepost.results.entries.request_diagram import Diagram


class Kind(StrEnum):
    FAULT = "fault"
    LEADER = "leader"
    HELD = "held"
    CALL = "call"


@dataclass(frozen=True, slots=True)
class Step:
    """A line of an entry's `Seen`, at a time in ns. Only earlier releases continued a sentence in `more`."""

    time: int
    what: str
    more: str = ""


@dataclass(frozen=True, slots=True)
class Bar:
    """An interval in ns. `step` and `ends` are the numbers of the steps at its start and at its end."""

    kind: Kind
    start: int
    end: int
    words: str
    step: int | None = None
    ends: int | None = None


@dataclass(frozen=True, slots=True)
class Row:
    name: str
    bars: tuple[Bar, ...]
    where: str = ""


@dataclass(frozen=True, slots=True)
class Explanation:
    """`both` is the interval in which two clients held the lock, and `start` and `end` bound the steps, all in ns."""

    claim: str
    headline: str
    steps: tuple[Step, ...]
    rows: tuple[Row, ...]
    start: int
    end: int
    both: tuple[int, int] | None = None
    meaning: Sequence[str] = ()
    #: The history indexes of the calls that are a violation together.
    cited: Sequence[int] = ()
    requests: Diagram | None = None
    has_cause: bool = False
    logs: Sequence[node_logs.Excerpt] = ()

    @property
    def moments(self) -> list[int]:
        """The times of the steps, in ns."""
        return [step.time for step in self.steps]


def violations(results: Results, claim: str | None = None) -> list[tuple[str, Finding]]:
    """Return the claim and finding of each violation, or of each one of `claim`, the most informative first."""
    found = [
        (name, finding)
        for name, result in results.claims.items()
        for finding in sorted(result.findings, key=lambda finding: not finding.operations)
        if claim in (None, name) and finding.verdict is Verdict.INVALID
    ]
    return sorted(found, key=lambda violation: rank(violation[0]))


def worst_first(results: Results, claim: str | None = None) -> list[tuple[str, Finding]]:
    """Return the violations in the order in which a reader should see them: safety before availability."""
    return sorted(violations(results, claim), key=lambda violation: severity.worst_first(violation[0]))


def in_reading_order(results: Results, claim: str | None = None) -> list[tuple[str, Finding]]:
    """Return the violations that are worth explaining, and then the others as `worst_first` does."""
    found = [replace(finding, claim=name) for name, finding in worst_first(results, claim)]
    first = first_violations.select(found)
    return [(finding.claim, finding) for finding in (*first, *(other for other in found if other not in first))]


def first_violation(results: Results, claim: str | None = None) -> tuple[str, Finding] | None:
    """Return the claim and finding of the violation to explain first, or None if there is none."""
    return next(iter(violations(results, claim)), None)


def of_entry(entry: BugEntry, run: Recorded) -> Explanation:
    """Return the explanation of a run's entry. One that an earlier release stored gets its facts from the run."""
    if not entry.is_current:
        entry = replace(run_entries.entry_of(run), sentence=entry.sentence)
    steps = tuple(Step(*fact) for fact in entry.facts)
    both = phrases.overlap(run.finding, run.view)
    calls = (call for call in run.view.operations if call.index in entry.cited)
    times = [time for call in calls for time in (call.invoke.time, call.last_time)] or [step.time for step in steps]
    start, end = min(times, default=0), max([*times, *(both or ())], default=run.view.end)
    margin = max((end - start) // 12, 1_000_000)
    return Explanation(
        entry.claim,
        entry.sentence,
        steps,
        tuple(_rows(entry, run, start, end)),
        max(0, start - margin),
        min(max(run.view.end, end), end + margin),
        both,
        phrases.meaning(run.finding),
        list(entry.cited),
        entry.diagram or picture_text.diagram(entry, run.view),  # released output has one for a cluster too
        has_cause=bool(entry.cause or entry.where),
        logs=() if run.folder is None else node_logs.by_source(run.folder, descriptions.logged(entry, run)),
    )


def _rows(entry: BugEntry, run: Recorded, start: int, end: int) -> Iterator[Row]:
    """Yield the faults that `Seen` names, the leaders between two times (ns), and each client's cited calls."""
    cluster, view = run.cluster, run.view
    numbers = {index: number for number, evidence in enumerate(entry.evidence, 1) for index in evidence.events}
    for fault in cluster.timeline.faults:
        since, until = (round(at_s * NANOSECONDS) for at_s in (fault.start_s, fault.end_s or view.end / NANOSECONDS))
        if fault.start in numbers and since <= end and start <= until:
            steps = numbers[fault.start], numbers.get(fault.healing or -1)
            yield Row("fault", (Bar(Kind.FAULT, since, until, wording.happening(fault, cluster), *steps),))
    reigns = [reign for reign in leaders(view.timeline, view.end) if reign.time <= end and start <= reign.end]
    for place, row in enumerate(sorted({reign.row for reign in reigns})):
        bars = (Bar(Kind.LEADER, reign.time, reign.end, reign.node) for reign in reigns if reign.row == row)
        yield Row("other leader" if place else "leader", tuple(bars))
    grants = {grant.index: grant for grant in view.grants}
    by_client: dict[int, list[Bar]] = {}
    contacts: dict[int, str | None] = {}
    for call in sorted((call for call in view.operations if call.index in entry.cited), key=lambda one: one.last_time):
        bar = Bar(Kind.CALL, call.invoke.time, call.last_time, f"{call.f}: {call_words.outcome(call)}")
        if (grant := grants.get(call.index)) is not None:
            words = f"holds {grant.key}" + f", token {grant.token}" * grant.fenced
            bar = Bar(Kind.HELD, grant.start, max(grant.start, grant.in_force_until), words)
        client = view.timeline.client(call.process)
        by_client.setdefault(client, []).append(replace(bar, step=numbers.get(call.index)))
        contacts.setdefault(client, cluster.contact(call))
    for client, own in by_client.items():
        yield Row(f"client {client}", tuple(own), f"at {contacts[client]}" if contacts[client] else "")
