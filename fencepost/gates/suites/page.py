"""The summary of a suite run, and its static page, which a CI job can publish."""

from __future__ import annotations

import base64
import logging
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from checker.severity import worst_first
from cluster.plurals import counted
from fencepost.basics.atomic_files import write_text
from fencepost.basics.run_folder import RunFolder
from fencepost.findings.finding import State
from fencepost.gates.suites import entry_tests
from fencepost.gates.suites.findings_update import SuiteFindings
from fencepost.gates.suites.leads import Lead, abridged
from fencepost.gates.suites.summary import Summary, result_of
from fencepost.output import html
from fencepost.output import summary as output
from fencepost.results.bugs.bug import Bug
from fencepost.results.gap import Gap, Kind
from fencepost.results.result import Result
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.runs.store import last_suite
from fencepost.scenario import suite_file

logger = logging.getLogger(__name__)

#: A longer time is given in minutes.
MINUTES_FROM_S = 180


def summary_of(
    suite: Summary, found: SuiteFindings | None = None, seconds: float | None = None, *, elsewhere: bool = False
) -> output.Summary:
    """Return the summary. Its commands are for this shell or, if it is read `elsewhere`, for another checkout."""
    found = found or SuiteFindings((), frozenset())
    gaps = [*suite.result.gaps, *(Gap(Kind.NOTE, note) for note in (found.problem, *found.notes) if note)]
    if left_out := entry_tests.case_counts(suite.entries)[1]:
        gaps.append(Gap(Kind.NOT_TESTED, f"{counted(left_out, 'case')}; the next suite run starts there"))
    group = _word(suite.name)
    runs = [_run(group, entry, leads) for entry, leads in found.runs(suite)]
    incomplete = [
        f"incomplete: {reason}" for reason in (["stopped by a full disk"] if suite.shortage else suite.gaps[:1])
    ]
    seconds = suite.seconds if seconds is None else seconds
    time = f"{seconds:.0f} s" if seconds < MINUTES_FROM_S else f"{seconds / 60:.0f} min"
    facts = {"Tested": suite.subjects, "Commit": suite.commits}
    return output.Summary(
        replace(suite.result, gaps=gaps, children=_each_chance_once(runs), test_id=(group, "the suite is complete")),
        "; ".join(filter(None, (found.news(suite), *incomplete))),
        f"{', '.join(_counts(suite.entries))} in {time}",
        severity=suite.headline,
        facts=[(label, "; ".join(names)) for label, names in facts.items() if names],
        lists_children=True,
        bugs=[_bug(lead, found, elsewhere) for lead in _worst_first(found) if lead.urgent],
        folded=[_bug(lead, found, elsewhere) for lead in _worst_first(found) if not lead.urgent],
        rows=list(found.briefs()),
    )


def _run(group: str, entry: SuiteRun, leads: Sequence[Lead]) -> Result:
    run = result_of(abridged(entry, leads))
    seed = entry.run.get("seed")
    details = ", ".join(filter(None, (entry.variant, None if seed is None else f"seed {seed}")))
    name = f"{entry.name} ({details})" if details else entry.name
    if leads and run.bugs:
        filed = [replace(run.bugs[0], entry=lead.entry(elsewhere=True)) for lead in leads]
        run = replace(run, bugs=filed)
    if leads and entry_tests.is_test(entry):  # a test is listed once for each of its bugs
        name += f": {leads[0].finding.signature.claim} {leads[0].finding.signature.id}"
    file = entry.file.parent.name if entry.file.stem == "repro" else entry.file.stem
    if entry_tests.is_test(entry) and suite_file.is_suite(entry.file):
        file = entry.name
    return replace(run, test_id=(f"{group}.{_word(file)}", name))


def _each_chance_once(runs: Sequence[Result]) -> list[Result]:
    last = {run.folder: run for run in runs}
    return [run if last[run.folder] is run else replace(run, chances={}) for run in runs]


def _word(text: str) -> str:
    return text.replace(".", "-")  # Jenkins reads a dot as a package


def _counts(entries: Sequence[SuiteRun]) -> Iterator[str]:
    """Yield what the suite has run, the most important first."""
    tests = entry_tests.tests_of(entries)
    ran, left_out = entry_tests.case_counts(entries)
    if cases := ran + left_out:
        yield f"{ran} of " * bool(left_out) + counted(cases, "case")
    if faults := sum(sum(test.search.faults.values()) for test in tests if test.search):
        yield counted(faults, "random fault")
    if sequences := sum(test.explored for test in tests):
        yield counted(sequences, "random sequence")
    runs = sum(entry.folder is not None and not entry_tests.is_test(entry) for entry in entries)
    if runs or not (cases or faults):
        yield counted(runs, "scenario run")


def _worst_first(found: SuiteFindings) -> list[Lead]:
    """Return the bugs that are new or fail the suite before the others, and each group by severity."""
    return sorted(found.leads, key=lambda lead: (not lead.urgent, worst_first(lead.finding.shown.claim)))


def _bug(lead: Lead, found: SuiteFindings, elsewhere: bool) -> Bug:
    state = found.state(lead.finding)
    entry = lead.entry(elsewhere=elsewhere).renamed(lead.finding.id)
    # A finding of an earlier release has no report, and the numbers in its picture are not those of `Seen`.
    is_current = RunFolder(lead.repro.parent).report.is_file()
    folder = (lead.repro if is_current else lead.report or lead.repro).parent
    return Bug(entry, folder=folder, label="KNOWN" if state is State.ONGOING else state.upper())


def store(path: Path | None, summary: Summary, found: SuiteFindings) -> Path | None:
    """Write the page and the list of bugs beside the journal at `path`. Return the page, or None on failure."""
    if path is None:
        return None
    folder = RunFolder(path.parent)
    try:
        last_suite.write(folder, (lead.repro.parent for lead in _worst_first(found)), summary.gaps)
        write_text(folder.report, render(summary, found, folder.path))
    except OSError as problem:
        logger.warning("the suite's page cannot be written: %s", problem)
        return None
    return folder.report


def render(summary: Summary, found: SuiteFindings, directory: Path) -> str:
    return html.page(summary_of(summary, found, elsewhere=True), directory, _picture)


def _picture(bug: Bug) -> str | None:
    """Return a finding's picture as the source of an image, in which even a tampered file cannot run a script."""
    if not RunFolder(bug.folder).report.is_file():
        return None
    try:
        return "data:image/svg+xml;base64," + base64.b64encode((bug.folder / "picture.svg").read_bytes()).decode()
    except OSError:
        return None
