"""Stores the entry of a run's violation, and writes `issue.md`, which describes it for an issue tracker."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import checker
from checker import Finding, History
from checker.claims import asserted, leases, linearizable, replica_digests
from checker.history import Event
from checker.severity import is_safety, worst_first
from fencepost import vocabulary
from fencepost.atomic_files import write_text
from fencepost.diagnosis import clusters, first_violations, mistakes
from fencepost.diagnosis.client_traces import Traces
from fencepost.diagnosis.clusters.cluster import Cluster
from fencepost.report import bug_entry, entry_facts, explanation, node_logs, request_diagram, run_entries
from fencepost.report.bug_entry import BugEntry, escaped
from fencepost.report.explanation import Step
from fencepost.report.history_view import HistoryView
from fencepost.run_folder import RunFolder
from fencepost.runs.provenance import containers
from fencepost.runs.results.stored_run import StoredRun
from fencepost.scenario import ScenarioError
from fencepost.terminal_escaping import escape_controls

#: Longer scenarios are only attached.
SCENARIO_LINES_MAX = 40
MESSAGE_LINES_MAX = 12
#: The checks whose messages have the nodes' own logs, or a proof that no order of the calls is possible.
_WITH_REASONING = (replica_digests.CLAIM, linearizable.CLAIM, leases.CLAIM)
_INDEXES = re.compile(r"\[\d+(-\d+)?]")
_TO_REPRODUCE = "\n## To reproduce\n"


def write(
    folder: RunFolder,
    results: Mapping[str, Any],
    events: Sequence[Event],
    root: Path | None = None,
    experiment: clusters.Experiment | None = None,
) -> None:
    """Write `issue.md` about the run's first entry. Raises OSError.

    A run without entries gets those of its first violations. `root` and `experiment` are as for `entry_of`.
    """
    entries = bug_entry.read(folder.path)
    claim = entries[0].claim if entries else None
    violations = [finding for _, finding in explanation.in_reading_order(results, claim)]
    if not violations:
        return
    stored = StoredRun(folder)

    def explained(finding: Finding) -> explanation.Explanation:
        return explanation.explain_finding(finding.claim, finding, events, stored.drawing_options, stored.wire)

    told = explained(violations[0])
    if not entries:
        for finding in first_violations.select(violations):
            own = told if finding is violations[0] else explained(finding)
            own = replace(own, cited=[*own.cited, *_cited_by_nodes(finding, violations)])
            entry = entry_of(folder, finding, own, events, root, experiment)
            if not entries:
                entries.append(_with_failed_step(entry, finding, violations))
            elif first_violations.is_one_failure(violations[0], finding):
                entries[0] = _merged(entries[0], entry)
            elif _is_news(entry, entries):
                entries.append(entry)
        bug_entry.write(folder.path, entries)
    shown = {index for evidence in entries[0].evidence for index in evidence.events[:1]}
    moments = [event.time for event in events if event.index in shown]
    lines = _lines(folder, entries[0], explanation.with_logs(told, folder, moments), results)
    write_text(folder.issue, "\n".join(lines) + "\n")


def _cited_by_nodes(finding: Finding, violations: Sequence[Finding]) -> list[int]:
    """Return the last call before a violation, on its lock, whose answer the nodes' own log contradicts."""
    of_nodes = (one for one in violations if (one.claim, one.key) == (replica_digests.CLAIM, finding.key))
    shown = max((call.end or call.index for call in finding.operations), default=0)
    return sorted(call.index for one in of_nodes for call in one.operations if (call.end or call.index) <= shown)[-1:]


def _with_failed_step(entry: BugEntry, finding: Finding, violations: Sequence[Finding]) -> BugEntry:
    """Return the entry with the `expect` that failed because of its violation, if one did."""
    for step in violations:
        if step.claim == asserted.CLAIM and first_violations.is_one_failure(finding, step):
            return _merged(entry, BugEntry(step.claim, step.message.partition("\n")[0]))
    if finding.claim == asserted.CLAIM and entry.diagnosis:  # its sentence is that of the diagnosis
        return entry.shown_with(("Step", finding.message.partition("\n")[0]))
    return entry


def _merged(first: BugEntry, later: BugEntry) -> BugEntry:
    """Return one entry for a failed `expect` and the violation behind it: the one that explains more."""
    if later.claim in first.covers:
        return first
    main, other = (later, first) if later.is_diagnosed and not first.is_diagnosed else (first, later)
    row = ("Step", other.sentence) if other.claim == asserted.CLAIM else ("Also", f"{other.kind} (`{other.claim}`)")
    return replace(main, covers=(*main.covers, other.claim)).shown_with(row)


def _is_news(entry: BugEntry, entries: Sequence[BugEntry]) -> bool:
    is_worse = worst_first(entry.claim) < worst_first(entries[0].claim)
    is_worth_it = entry.is_diagnosed or is_worse or entries[0].claim == asserted.CLAIM
    return is_worth_it and not any(_repeats(entry, earlier) for earlier in entries)


def rewrite(folder: RunFolder, experiment: clusters.Experiment) -> list[BugEntry]:
    """Diagnose a stored run again with what an experiment has shown, and return its new entries. Raises OSError."""
    results = StoredRun(folder).results
    if results is not None and any(entry.diagnosis for entry in bug_entry.read(folder.path)):
        bug_entry.write(folder.path, [])
        write(folder, results.to_dict(), checker.read(folder.history).events, experiment=experiment)
    return bug_entry.read(folder.path)


def _repeats(entry: BugEntry, earlier: BugEntry) -> bool:
    """Return whether an entry would tell its reader nothing that the earlier one has not."""
    advice = entry.diagnosis or entry.fix
    return bool(advice) and advice == (earlier.diagnosis or earlier.fix)


def entry_of(
    folder: RunFolder,
    finding: Finding,
    told: explanation.Explanation,
    events: Sequence[Event],
    root: Path | None = None,
    experiment: clusters.Experiment | None = None,
) -> BugEntry:
    """Return the entry of a violation in a run that is no case of a test.

    `root` is the adapter's directory if the run is a script of a library. Its clients may have been traced. The
    default `experiment` is the one that the run's scenario records.
    """
    stored = StoredRun(folder)
    options = stored.diagnosis_options
    if root is None:
        blame = run_entries.LibraryRun(events, stored.wire, options.promises).blame(finding) if stored.wire else None
    else:
        on_files = folder.section("system").get("name") == "files"
        blame = run_entries.LibraryRun(events, stored.wire, options.promises).blame_of_script(
            finding, on_files=on_files
        )
    cluster = Cluster.at(finding, History.of(events), options.promises)
    entry = run_entries.entry_of(finding, told, blame, cluster)
    suspects = list(told.cited)
    if blame is not None and root is not None:
        entry = run_entries.of_script(entry, blame, Traces(folder), root)
    if root is not None or entry.cause:
        suspects += entry_facts.suspects_of(blame)
    has_only_a_line = bool(entry.where) and not entry.cause
    diagnosis = None
    if blame is None or not (has_only_a_line or mistakes.blames_client(mistakes.recognize(blame))):
        experiment = experiment or _recorded_experiment(stored, finding)
        diagnosis = clusters.diagnose(finding, cluster.history, options.promises, experiment)
    if diagnosis is not None:
        drawn = entry.diagram or request_diagram.diagram(finding, HistoryView.of(events, options), ())
        entry = bug_entry.diagnosed(diagnosis, replace(entry, diagram=drawn, seen="", shown_as=None))
    return entry_facts.added(entry, finding, cluster, folder, wire=stored.wire, diagnosis=diagnosis, suspects=suspects)


def _recorded_experiment(stored: StoredRun, finding: Finding) -> clusters.Experiment | None:
    """Return what the reduction that wrote a run's scenario has shown, if one did."""
    try:
        bug = stored.scenario.reproduces
    except ScenarioError:
        return None
    # Any check of safety may notice one lost write, but an outage is another bug.
    if bug is None or is_safety(finding.claim) not in map(is_safety, bug.checks):
        return None
    return clusters.Experiment(bug.needs, bug.not_with)


def steps(explanation: Sequence[Step]) -> str:
    """Return the steps of an explanation as a numbered Markdown list."""
    lines = (f"{step.time / 1e9:.3f} s: **{escaped(step.what)}**{escaped(step.more)}" for step in explanation)
    return "\n".join(f"{number}. {line}" for number, line in enumerate(lines, 1))


def logs(lines: Sequence[str]) -> str:
    """Return a Markdown section with the lines of `node_logs.as_text`, if any. Nothing can end an indented block."""
    return "".join(["## What the nodes logged\n\n", *(f"    {line}\n" for line in lines), "\n"]) if lines else ""


def _lines(
    folder: RunFolder, entry: BugEntry, told: explanation.Explanation, results: Mapping[str, Any]
) -> Iterator[str]:
    subject, recorded = folder.subject(), folder.recorded()
    mounts = _mounts(folder)
    # With mounts, the image may be only the runtime of the user's own server.
    title = f"{subject.release}{' with mounted files' * bool(mounts)}: {entry.title}" if subject else entry.title
    library = folder.section("library")
    if subject and subject.kind == "package" and library.get("shipped") is False:
        title = f"{library.get('name')} with {title}"  # the package may only be the driver of the user's own lock
    yield f"# {escaped(title)}\n"
    yield f"Failed check: {vocabulary.check(entry.claim)} (`{entry.claim}`).\n"
    yield entry.markdown()
    if told.steps and not entry.steps:
        yield f"## What happened\n\n{steps(told.steps)}\n"
    yield from _failed_checks(results)
    yield logs(node_logs.as_text(told.logs)) + "## Versions\n"
    facts = {
        "Tested": subject and subject.label,
        "Commit": subject and subject.commit,
        "SHA-256": subject and subject.sha256,
        "Mounted from the host": mounts,
        "Server": folder.section("system").get("version"),
        "Client": _client_version(folder),
        "Clients' Python": folder.section("library").get("python"),
        "Fencepost": f"{recorded.get('fencepost')} on {recorded.get('platform')}",
    }
    yield from (f"- {name}: {escaped(str(value))}" for name, value in facts.items() if value)
    yield from _promises(folder)
    yield from _how_to_reproduce(folder)


def _failed_checks(results: Mapping[str, Any]) -> Iterator[str]:
    """Yield a section with a violation of each check. It is whole if it says more than `Seen` can."""
    first: dict[str, Finding] = {}
    for finding in first_violations.in_order(finding for _, finding in explanation.in_reading_order(results)):
        first.setdefault(finding.claim, finding)
    yield "## A violation of each failed check\n"
    quoted: list[str] = []
    for claim, finding in first.items():
        lines = f"{claim}: {vocabulary.with_adapter_names(finding.message)}".splitlines()
        is_whole = claim in _WITH_REASONING or not finding.operations
        quoted += lines[: MESSAGE_LINES_MAX if is_whole else 1]
    yield from (f"    {escape_controls(line)}" for line in quoted)
    if any(map(_INDEXES.search, quoted)):
        yield "\nA number in brackets is the `index` of an event in `history.jsonl`. A pair is a call and its answer."
    yield ""


def _promises(folder: RunFolder) -> Iterator[str]:
    """Yield the promises that a run was judged by, such as its session timeout, as an adapter declares them."""
    if (promises := StoredRun(folder).drawing_options.promises) is not None:
        declared = {name: value for name, value in promises.to_dict().items() if value and name != "declared_by"}
        yield f"\nThe lock was judged by these promises:\n\n    {json.dumps(declared)}"


def _mounts(folder: RunFolder) -> str:
    """Return what the containers took from the host. It may be the code under test, which no image's ID covers."""
    mounts = containers.host_mounts(folder)
    return ", ".join(dict.fromkeys(f"{name} ({digest})" if digest else name for name, digest in mounts))


def _client_version(folder: RunFolder) -> str:
    """Return a run's adapter with the versions of its packages; nothing for a system's own client."""
    library = folder.section("library")
    packages = library.get("packages")
    versions = [f"{name} {version}" for name, version in packages.items()] if isinstance(packages, dict) else []
    return ", ".join(filter(None, [library.get("adapter") or library.get("name"), *versions]))


def update_scenario(folder: RunFolder) -> None:
    """Put the present `repro.yaml` into the run's `issue.md`, if it has one. Raises OSError."""
    if folder.issue.exists():
        report = folder.issue.read_text("utf-8").rpartition(_TO_REPRODUCE)[0]
        write_text(folder.issue, report + "\n".join(_how_to_reproduce(folder)) + "\n")


def _how_to_reproduce(folder: RunFolder) -> Iterator[str]:
    yield _TO_REPRODUCE
    yield "Install Fencepost and the server, then run this inside the attached directory. It exits with 1 if the bug"
    yield "shows, with 0 if it does not, and with 3 if its situation did not occur.\n\n    fencepost repro repro.yaml"
    scenario = folder.repro.read_text("utf-8").splitlines()
    if len(scenario) <= SCENARIO_LINES_MAX:
        yield "\n`repro.yaml`:\n"
        yield from (f"    {line}" for line in scenario)
