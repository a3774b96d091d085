"""Stores the entry of a run's violation, and writes `issue.md`, which describes it for an issue tracker."""

from __future__ import annotations

import contextlib
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import checker
from checker import Finding
from checker.claims import asserted, leases, linearizable, node_exits, replica_digests
from checker.history import Event
from checker.severity import is_safety, worst_first
from fencepost.basics import vocabulary
from fencepost.basics.atomic_files import write_text
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.basics.terminal_escaping import escape_controls
from fencepost.results.bugs.violations import consequences
from fencepost.results.diagnosis import clusters, first_violations
from fencepost.results.entries import bug_entry, explanation, node_logs, phrases, run_entries
from fencepost.results.entries.bug_entry import BugEntry, escaped
from fencepost.results.entries.descriptions import Recorded
from fencepost.results.entries.explanation import Step
from fencepost.results.entries.history_view import HistoryView
from fencepost.results.stored_results import results_of
from fencepost.runs.analysis import software
from fencepost.runs.analysis.stored_run import StoredRun
from fencepost.runs.provenance import containers
from fencepost.scenario import ScenarioError, schema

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
    checked = results_of(results)
    violations = [finding for _, finding in explanation.in_reading_order(checked, claim)]
    if not violations:
        return
    if not entries:
        run = recorded(folder, violations[0], events)
        effects = consequences(results, events)
        for finding in first_violations.select(violations):
            entry = entry_of(replace(run, finding=finding), root, experiment, _cited_by_nodes(finding, violations))
            entry = _with_failed_step(entry, finding, [] if entries else violations)
            if not entries:
                entries.append(entry)
            elif first_violations.is_one_failure(violations[0], finding):
                entries[0] = _merged(entries[0], entry)
            elif finding.claim not in effects and _is_news(entry, entries):
                entries.append(entry)
        entries = [_covering(entry, effects) for entry in entries]
        bug_entry.write(folder.path, entries)
    write_text(folder.issue, "\n".join(_lines(folder, entries[0], checked)) + "\n")


def _covering(entry: BugEntry, effects: Mapping[str, str]) -> BugEntry:
    own = (effect for effect, cause in effects.items() if cause == entry.claim and effect not in entry.covers)
    return replace(entry, covers=(*entry.covers, *own))


def _cited_by_nodes(finding: Finding, violations: Sequence[Finding]) -> list[int]:
    """Return the last call before a violation, on its lock, whose answer the nodes' own log contradicts."""
    of_nodes = (one for one in violations if (one.claim, one.key) == (replica_digests.CLAIM, finding.key))
    shown = max((call.end or call.index for call in finding.operations), default=0)
    return sorted(call.index for one in of_nodes for call in one.operations if (call.end or call.index) <= shown)[-1:]


def _with_failed_step(entry: BugEntry, finding: Finding, violations: Sequence[Finding]) -> BugEntry:
    """Return the entry with the `expect` that is its violation, or that failed because of it."""
    if finding.claim == asserted.CLAIM:
        return entry.shown_with(("Step", finding.headline))
    for step in violations:
        if step.claim == asserted.CLAIM and first_violations.is_one_failure(finding, step):
            return replace(entry, covers=(*entry.covers, step.claim)).shown_with(("Step", step.headline))
    return entry


def _merged(first: BugEntry, later: BugEntry) -> BugEntry:
    """Return one entry for a failed `expect` and the violation behind it. The step leads only if it explains more."""
    if later.claim in first.covers:
        return first
    step, violation = (first, later) if first.claim == asserted.CLAIM else (later, first)
    if step.is_diagnosed and not violation.is_diagnosed:
        also = "Also", f"{violation.kind} (check: {vocabulary.check(violation.claim)})"
        return replace(step, covers=(*step.covers, violation.claim)).shown_with(also)
    return replace(violation, covers=(*violation.covers, *step.covers, step.claim)).shown_with(*step.more)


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
    run: Recorded, root: Path | None = None, experiment: clusters.Experiment | None = None, suspects: Sequence[int] = ()
) -> BugEntry:
    """Return `run_entries.entry_of` a stored run. The default `experiment` is the one that its scenario records."""
    if experiment is None and run.folder is not None:
        experiment = _recorded_experiment(StoredRun(run.folder), run.finding)
    return run_entries.entry_of(run, root, experiment, suspects)


def recorded(folder: RunFolder, finding: Finding, events: Sequence[Event]) -> Recorded:
    """Return a violation with what its stored run recorded. `folder` may be the path of a bare history."""
    stored = StoredRun(folder)
    options = stored.diagnosis_options
    with contextlib.suppress(UserError):  # the nodes' own log says how a call without an answer ended
        options = replace(options, evidence=stored.options.evidence if stored.has_rules else None)
    view = HistoryView.of(events, options)
    return Recorded(finding, view, stored.wire, folder if folder.path.is_dir() else None)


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
    """Return the steps that an earlier release stored with a finding, as a numbered Markdown list."""
    lines = (f"{step.time / 1e9:.3f} s: **{escaped(step.what)}**{escaped(step.more)}" for step in explanation)
    return "\n".join(f"{number}. {line}" for number, line in enumerate(lines, 1))


def logs(lines: Sequence[str]) -> str:
    """Return a Markdown section with a finding's log lines, if any. Nothing can end an indented block."""
    return "".join(["## What the nodes logged\n\n", *(f"    {line}\n" for line in lines), "\n"]) if lines else ""


def title(folder: RunFolder, entry: BugEntry) -> str:
    """Return the software and what went wrong, with the place or the faults if they fit on one line."""
    is_telling = entry.when not in ("", phrases.NO_FAULT, phrases.NO_TIME) and not entry.where
    names = software.in_title(folder, entry.at_fault)
    texts = entry.title + f"; {entry.when}" * is_telling, entry.sentence
    long, short = (": ".join(filter(None, (names, text))) for text in texts)
    return long if len(long) <= phrases.TITLE_CHARACTERS_MAX else short


def _lines(folder: RunFolder, entry: BugEntry, results: checker.Results) -> Iterator[str]:
    subject, versions, mounts = folder.subject(), folder.recorded(), _mounts(folder)
    yield f"# {escaped(title(folder, entry))}\n"
    yield f"Failed check: {vocabulary.check(entry.claim)} (`{entry.claim}`).\n"
    yield entry.markdown()
    if entry.logs:
        # A run may have hundreds of clients, so only those that are quoted are listed.
        sources = {*node_logs.files(folder), *(source for line in entry.logs for source in line.split("  ")[1:2])}
        files = (file for source, file in node_logs.files(folder, clients=True).items() if source in sources)
        whole = ", ".join(file.relative_to(folder.path).as_posix() for file in files)
        note = "**Logs** is a selection of what was logged up to the violation."
        yield note + f" The whole logs: {escaped(whole)}." * bool(whole) + "\n"
    yield from _failed_checks(results)
    yield "## Versions\n"
    facts = {
        "Tested": software.tested(folder),
        "Commit": subject and subject.commit,
        "SHA-256": subject and subject.sha256,
        "Mounted from the host": mounts,
        "Server": software.has_server(folder) and folder.section("system").get("version"),
        "Client": _client_version(folder),
        "Clients' Python": folder.section("library").get("python"),
        "Fencepost": " on ".join(str(versions[name]) for name in ("fencepost", "platform") if versions.get(name)),
    }
    yield from (f"- {name}: {escaped(str(value))}" for name, value in facts.items() if value)
    yield from _promises(folder)
    yield from _how_to_reproduce(folder)


def _failed_checks(results: checker.Results) -> Iterator[str]:
    """Yield a section with a violation of each check. It is whole if it says more than `Seen` can."""
    first: dict[str, Finding] = {}
    for finding in first_violations.in_order(finding for _, finding in explanation.in_reading_order(results)):
        first.setdefault(finding.claim, finding)
    yield "## A violation of each failed check\n"
    quoted: list[str] = []
    for claim, finding in first.items():
        lines = f"{vocabulary.check(claim)}: {vocabulary.with_adapter_names(finding.message)}".splitlines()
        is_whole = claim in _WITH_REASONING or not finding.operations
        if claim == node_exits.CLAIM:  # the message ends with the log's end
            del lines[2 : -MESSAGE_LINES_MAX + 2]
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
    yield "shows, with 0 if it does not, and with 3 if too little was tested.\n\n    fencepost repro repro.yaml"
    scenario = folder.repro.read_text("utf-8").removeprefix(schema.LINK).splitlines()
    if len(scenario) <= SCENARIO_LINES_MAX:
        yield "\n`repro.yaml`:\n"
        yield from (f"    {line}" for line in scenario)
