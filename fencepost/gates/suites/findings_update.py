"""Finishes a suite run: updates the findings, applies the file of accepted findings, and announces new ones."""

from __future__ import annotations

import contextlib
import json
import subprocess
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from checker.grouping import grouped
from checker.severity import is_safety, worst_first
from cluster.plurals import counted
from fencepost.basics.run_folder import RunFolder
from fencepost.basics.terminal_escaping import escape_controls
from fencepost.findings import accepted, damage, storage
from fencepost.findings.accepted import Accepted
from fencepost.findings.finding import State, TrackedBug
from fencepost.findings.sightings import Replayed
from fencepost.gates.suites import acceptances, sanity_checks
from fencepost.gates.suites.acceptances import Acceptance, Condition
from fencepost.gates.suites.entry_tests import is_test
from fencepost.gates.suites.leads import Lead, brief
from fencepost.gates.suites.summary import Summary, violated
from fencepost.gates.suites.unfinished_runs import Unfinished
from fencepost.results.bugs.signature import Signature
from fencepost.runs.analysis.outcome import Status
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.scenario import Scenario, ScenarioError, read
from nemesis.kinds import RANDOM


@dataclass(frozen=True, slots=True)
class SuiteFindings:
    """The findings of one suite run.

    `known` has every finding for which the suite ran a scenario that has shown it, now or earlier. `notes` name the
    narrower IDs of each ID from an earlier release that is still in use, and the findings that were part of one.
    `leads` are those of the findings that the suite showed, and `filed` has each run's findings, by its position,
    each with its `SuiteRun.known`.
    """

    known: Sequence[TrackedBug]
    accepted: frozenset[str]
    #: Why the findings could not be stored.
    problem: str | None = None
    notes: Sequence[str] = ()
    leads: Sequence[Lead] = ()
    filed: Mapping[int, Mapping[str, str | None]] = field(default_factory=dict)
    replays: Mapping[str, Replayed] = field(default_factory=dict)
    #: The store's other findings, each with the reason why the suite run says nothing about it.
    unchecked: Sequence[tuple[TrackedBug, str]] = ()
    acceptances: Sequence[Acceptance] = ()
    #: The killed suite runs that this one has taken over.
    unfinished: Sequence[Unfinished] = ()

    def state(self, finding: TrackedBug) -> State:
        return State.ACCEPTED if finding.id in self.accepted else finding.state

    @property
    def new(self) -> list[TrackedBug]:
        return [finding for finding in self.known if self.state(finding) is State.NEW]

    @property
    def listed(self) -> list[TrackedBug]:
        """The findings by state (in the order of `State`), and then the worst first."""
        order = list(State)
        return sorted(self.known, key=lambda one: (order.index(self.state(one)), worst_first(one.shown.claim)))

    @property
    def fixed(self) -> list[TrackedBug]:
        """The findings that this suite run has resolved."""
        return [bug for bug in self.known if bug.gone and not replace(bug, nights=bug.nights[:-1]).gone]

    def news(self, summary: Summary) -> str | None:
        """Return how many findings are new, known and fixed. An incomplete suite cannot say that none is new."""
        parts = []
        if self.new:
            parts.append(counted(len(self.new), "new bug"))
        elif not summary.gaps:
            parts.append("nothing new")
        if known := sum(self.state(finding) in (State.ONGOING, State.ACCEPTED) for finding in self.known):
            parts.append(f"{known} known")
        if unseen := sum(finding.state is State.NOT_SEEN for finding in self.known):
            parts.append(f"{unseen} not seen")
        if withdrawn := sum(finding.state is State.WITHDRAWN for finding in self.known):
            parts.append(f"{withdrawn} no longer checked")
        if unchecked := sum(not finding.is_closed for finding, _ in self.unchecked):
            parts.append(f"{unchecked} not checked")
        if expired := sum(acceptance.condition is Condition.EXPIRED for acceptance in self.acceptances):
            parts.append(counted(expired, "expired acceptance"))
        if self.fixed:
            parts.append(f"{len(self.fixed)} fixed")
        return ", ".join(parts) or None

    def briefs(self) -> Iterator[tuple[str, str]]:
        """Yield a label and a line for everything in the store and the accepted file that has no whole entry."""
        yield from self._findings()
        closed = []
        for finding, reason in self.unchecked:
            if finding.is_closed:
                closed.append(finding.id)
            else:
                yield "Not checked", f"{brief(finding)}; {escape_controls(reason)}"
        if closed:
            yield "Closed, not checked", ", ".join(closed)
        for label, text in acceptances.briefs(self.acceptances):
            yield label, escape_controls(text)
        yield from (("Unfinished", escape_controls(killed.describe())) for killed in self.unfinished)

    def _findings(self) -> Iterator[tuple[str, str]]:
        still_fixed = []
        whole = {lead.finding.id for lead in self.leads if lead.urgent}
        labels = {State.ONGOING: "Known", State.ACCEPTED: "Accepted", State.NOT_SEEN: "Not seen"}
        for finding in self.listed:
            if finding in self.fixed:
                yield "Fixed", "; ".join(filter(None, (brief(finding), escape_controls(finding.proof))))
            elif finding.state is State.WITHDRAWN:
                retire = "To retire the bug, delete its directory"
                yield "No longer checked", f"{brief(finding)}; {self._doubt(finding)}. {retire}"
            elif finding.id not in whole and (label := labels.get(self.state(finding))):
                nights = sum(night.seen > 0 for night in finding.nights)
                runs = "suite run" if finding.nights[-1].seen else "earlier suite run"
                line = f"{brief(finding)}, seen in {counted(nights, runs)}"
                yield label, "; ".join(filter(None, (line, self._doubt(finding))))
            elif finding.gone and (doubt := self._doubt(finding)):
                yield "Not retested", f"{brief(finding)}, fixed earlier; {doubt}"
            elif finding.gone:
                still_fixed.append(finding.id)
        if still_fixed:
            yield "Still fixed", ", ".join(still_fixed)

    def _doubt(self, finding: TrackedBug) -> str:
        """Return why the replay of a finding that did not show is no proof of a fix; empty if it is one."""
        replay = self.replays.get(finding.id)
        if replay is None or finding.nights[-1].seen:
            return ""
        if replay.passed and not finding.gone:
            return "its replay passed, but this code has shown the bug"
        return escape_controls(replay.reason.partition("\n")[0])

    def runs(self, summary: Summary) -> list[tuple[SuiteRun, list[Lead]]]:
        """Return the suite's entries with their findings. A test is listed once for each, as a run would be."""
        rows = []
        for place, entry in enumerate(summary.entries):
            known = self.filed.get(place, {})
            leads = [lead for lead in self.leads if lead.finding.id in known]
            if not (leads and is_test(entry)):
                rows.append((entry, leads))
                continue
            share = replace(entry, seconds=entry.seconds / len(leads))
            for lead in leads:
                rows.append((replace(share, message=lead.finding.headline, known=known[lead.finding.id]), [lead]))
        return rows

    def document(self, summary: Summary) -> dict[str, Any]:
        """Return the suite's JSON, in which a test is listed once for each of its bugs."""
        listed = replace(summary, entries=tuple(entry for entry, _ in self.runs(summary))).to_dict()
        return summary.to_dict() | {"runs": listed["runs"], "counts": listed["counts"]} | self.to_dict()

    def to_dict(self) -> dict[str, Any]:
        findings = [
            {
                "id": one.id,
                "state": str(self.state(one)),
                "signature": asdict(one.signature),
                "headline": one.headline,
                "title": one.shown.title,
                "ids": one.latest_ids,
                "proof": one.proof or None,
                "entry": asdict(replace(one.shown, diagram=None)),
            }
            for one in self.known
        ]
        return {
            "findings": findings,
            "not_checked": [{"id": one.id, "state": str(one.state), "reason": why} for one, why in self.unchecked],
            "acceptances": [{**asdict(one.entry), "condition": str(one.condition)} for one in self.acceptances],
            "unfinished": [asdict(killed) for killed in self.unfinished],
            "notes": list(self.notes),
        }


def conclude(
    name: str,
    entries: Sequence[SuiteRun],
    findings: Path,
    decided: Mapping[str, Accepted],
    journal: str,
    *,
    only_new: bool,
    announce: bool,
    only_safety: bool = False,
    interrupted: bool = False,
    replays: Mapping[str, Replayed] | None = None,
    foreign: Mapping[str, str] | None = None,
) -> tuple[Summary, SuiteFindings]:
    """Store the findings, and return the suite's summary and its findings.

    Accepted findings do not fail the suite. With `only_new`, findings that were already known do not either, and
    with `only_safety`, nor do those about availability. The end of an acceptance is a deadline, so it fails even
    `only_new`. `foreign` says why a finding was not the suite run's to replay.
    """
    now = datetime.now(UTC)
    replays = replays or {}
    update = storage.update(
        findings, entries, now.strftime(storage.TIME_FORMAT), journal, announce=announce, replays=replays
    )
    entries = _with_recovered(entries, update, findings, replays)
    known = [update.known[finding_id] for finding_id in sorted(update.counted)]
    tolerated = frozenset(accepted.of(update.known.values(), decided, now.date()))
    found = SuiteFindings(known, tolerated, update.problem, _notes_on_ids(update, known, decided), replays=replays)
    stored = list(update.known.values())
    in_force = accepted.in_force(stored, decided, now.date())
    shown_ids = {bug.id for bug in known if bug.nights[-1].seen}
    listed = acceptances.of(decided, stored, shown_ids, now.date())
    expired = [acceptance for acceptance in listed if acceptance.condition is Condition.EXPIRED]
    overdue = {finding_id for acceptance in expired for finding_id in acceptance.shown}
    late = "the suite ended before its replay"
    unchecked = [(bug, (foreign or {}).get(bug.id, late)) for bug in stored if bug.id not in update.counted]
    found = replace(found, acceptances=listed, unchecked=unchecked)
    if update.problem is None:  # otherwise a record may be missing because it could not be written
        for file in damage.without_record(findings):
            entries.append(SuiteRun(file, file.parent.name, Status.BAD_FILE, f"{file}: is missing; {damage.REMEDY}"))

    def is_known(shown: storage.Shown) -> bool:
        finding = update.known[shown.finding]
        if (finding.id, shown.bug_id) in in_force:
            return True
        if finding.id in overdue:
            return False
        is_news = finding.appeared or shown.bug_id in finding.nights[-1].news
        return only_new and not is_news

    def tolerated_as(symptoms: Sequence[storage.Shown]) -> str | None:
        failing = [symptom.claim for symptom in symptoms if not is_known(symptom)]
        if not failing:
            return symptoms[0].finding
        if only_safety and not any(map(is_safety, failing)):
            return sanity_checks.AVAILABILITY_ONLY
        return None

    marked = list(entries)
    filed = {}
    for place, shown in update.shown.items():
        by_finding = grouped(shown, lambda symptom: symptom.finding)
        filed[place] = {finding_id: tolerated_as(symptoms) for finding_id, symptoms in by_finding.items()}
        if all(filed[place].values()):  # one bug that is not tolerated fails the whole run
            known_ids = dict.fromkeys(symptom.finding for symptom in shown if is_known(symptom))
            marked[place] = replace(entries[place], known=", ".join(known_ids) or None)
    if only_safety:
        marked = list(map(sanity_checks.safety_only, marked))
    found = _with_leads(replace(found, filed=filed), entries, findings)
    distrust = tuple(sanity_checks.problems(marked))
    return Summary(name, tuple(marked), distrust, _problems(update, entries), interrupted), found


def _with_recovered(
    entries: Sequence[SuiteRun], update: storage.Update, findings: Path, replays: Mapping[str, Replayed]
) -> list[SuiteRun]:
    """Return the entries with one for each finding with an ID that none shows, and add those to `update.shown`."""
    entries = list(entries)
    for finding in (update.known[name] for name in update.recovered):
        update.shown[len(entries)] = [
            storage.Shown(finding.id, finding.claim_of(bug_id), bug_id) for bug_id in update.recovered[finding.id]
        ]
        replay = replays.get(finding.id, Replayed())
        if replay.reproduced and replay.run:
            entry = replace(replay.run.entry, status=Status.VIOLATION)
        else:
            repro = RunFolder(findings / finding.id).repro
            entry = SuiteRun(repro, finding.scenarios[0], Status.VIOLATION, finding.headline, variant="unfinished run")
        entries.append(entry)
    return entries


def _with_leads(found: SuiteFindings, entries: Sequence[SuiteRun], findings: Path) -> SuiteFindings:
    """Return the findings with a lead for each that the suite has shown. Those that fail it or are new are urgent."""
    failing = {name for of_run in found.filed.values() for name, known in of_run.items() if not known}
    leads = []
    for finding in found.listed:
        if folders := [entries[place].folder for place, names in found.filed.items() if finding.id in names]:
            urgent = finding.id in failing or found.state(finding) is State.NEW
            leads.append(Lead.of(finding, findings, [RunFolder(one) for one in folders if one], urgent=urgent))
    return replace(found, leads=leads)


def _problems(update: storage.Update, entries: Sequence[SuiteRun]) -> tuple[str, ...]:
    """Return the worst claim of each finding that the suite has shown, and the claims of runs without a finding."""
    claims: defaultdict[str, list[str]] = defaultdict(list)
    for shown in update.shown.values():
        for one in shown:
            claims[one.finding].append(one.claim)
    problems = [min(violated_by_one, key=worst_first) for violated_by_one in claims.values()]
    unfiled = (one for place, one in enumerate(entries) if one.status is Status.VIOLATION and place not in update.shown)
    return *problems, *(claim for entry in unfiled for claim in violated(entry))


def _notes_on_ids(
    update: storage.Update, known: Sequence[TrackedBug], decided: Mapping[str, Accepted]
) -> tuple[str, ...]:
    matched = accepted.matched(list(update.known.values()), decided)
    split = ((name, old) for name, ids in update.once_part_of.items() for old in sorted(ids & decided.keys()))
    return *_notes(known, matched), *(accepted.split_off(name, old) for name, old in split if name not in matched)


def _notes(findings: Sequence[TrackedBug], entries: Mapping[str, Accepted]) -> Iterator[str]:
    """Yield a note for each broad ID that accepts a finding, or that a stored finding with several causes has."""
    causes: defaultdict[str, list[Signature]] = defaultdict(list)
    for finding in (one for one in findings if one.nights[-1].seen):
        entry = entries.get(finding.id)
        if not finding.signature.broad:
            narrower = _by_needs(finding)
            if entry is not None and narrower:
                if entry.signature not in [signature.id for signature in narrower]:
                    causes[entry.signature] += narrower
                continue
            if entry is not None and entry.signature not in (finding.id, finding.signature.id):
                causes[entry.signature].append(finding.signature)
            for further in finding.signatures[1:]:
                if further.id in entries and entries[further.id].signature not in (finding.id, further.id):
                    causes[entries[further.id].signature].append(further)
        elif len(finding.narrower) > 1 and (entry is None or entry.signature not in finding.last_seen.causes):
            causes[finding.id] += finding.narrower
    yield from (accepted.narrower_ids(old, narrower) for old, narrower in causes.items())


def _by_needs(finding: TrackedBug) -> list[Signature]:
    """Return the narrower signatures of a bug that an earlier release's search has named by its check."""
    if finding.signature.needs or RANDOM not in finding.signature.faults:
        return []
    return [signature for signature in (finding.by_story, *finding.signatures) if signature and signature.needs]


def announce(command: str, found: SuiteFindings, findings: Path) -> Iterator[str]:
    """Run the `--on-new` command for each new finding, passing it as JSON. Yield a warning for each failure."""
    for finding in found.known:
        if not finding.unannounced:
            continue
        if finding.id not in found.accepted:
            done = subprocess.run(command, shell=True, input=json.dumps(finding.to_dict()), text=True, check=False)
            if done.returncode:
                yield f"--on-new: {command!r} exited with {done.returncode} for {finding.id}; the next suite retries"
                continue
        try:
            storage.save(findings, replace(finding, unannounced=False))
        except OSError as problem:
            yield f"--on-new: {finding.id} cannot be saved and will be announced again: {problem.strerror or problem}"


def recently_failing(findings: Path) -> set[str]:
    """Return the names of scenarios with unresolved findings, which get more of a suite's time."""
    unresolved = (finding for finding in storage.load(findings) if not finding.is_closed)
    return {name for finding in unresolved for name in finding.scenarios}


def open_examples(findings: Path, decided: Mapping[str, Accepted]) -> dict[str, list[Scenario]]:
    """Return the examples of the findings that are neither resolved nor accepted, by the suite's scenario names."""
    stored, examples = storage.load(findings), defaultdict(list)
    tolerated = accepted.of(stored, decided, datetime.now(UTC).date())
    for finding in stored:
        if not finding.is_closed and finding.id not in tolerated:
            with contextlib.suppress(ScenarioError):
                example = read(RunFolder(findings / finding.id).repro)
                for name in finding.scenarios:
                    examples[name].append(example)
    return examples
