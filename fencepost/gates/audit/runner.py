"""Runs a suite against a release artefact and writes the audit."""

from __future__ import annotations

import contextlib
import shutil
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from rich.console import Console
from rich.text import Text

from checker.history import HistoryError
from cluster.code_identity import Subject
from cluster.errors import PlaceError
from fencepost.basics import audit_folder
from fencepost.basics.atomic_files import write_json, write_text
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.basics.terminal_escaping import indented
from fencepost.campaigns.locktest.clusters import upgrades
from fencepost.gates.audit import checksums, home_paths, portable_files, signing, subject_build, untested
from fencepost.gates.audit.additions import Additions
from fencepost.gates.audit.assessment import Assessment, AuditedRun, table_of
from fencepost.gates.audit.baseline import Baseline
from fencepost.gates.audit.bug_replays import BugReplays
from fencepost.gates.audit.fault_table import FaultTable
from fencepost.gates.audit.overview import Overview
from fencepost.gates.audit.report import Audit
from fencepost.gates.histories import certificates
from fencepost.gates.suites import comparison, runner, sanity_checks
from fencepost.gates.suites import entry_runner as suite
from fencepost.gates.suites.journal import Journal
from fencepost.gates.suites.planning import Plan
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.runs.analysis.stored_run import StoredRun
from fencepost.runs.store import index, server_data
from fencepost.scenario import Scenario, release_artefacts
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.suite_file import SuiteEntry


def run(
    paths: Sequence[Path],
    artefact: str,
    out: Path,
    console: Console,
    *,
    baseline: Path | None,
    jobs: int,
    seed: int,
    key: Path | None,
    only_safety: bool = False,
    previous: str | None = None,
    keep_data: bool = False,
    hosts: Path | None = None,
    build: bool = False,
    adapters: Sequence[str] = (),
    suite_only: bool = False,
) -> Audit:
    """Run the suite and write the audit. Raises UserError, ScenarioError.

    Unless `suite_only`, cases are added for the promises that the suite leaves untested. `adapters` are locks without
    a suite. The arguments are validated before anything is written.
    """
    _check_output(out, key)
    collected = suite.collect(paths, seed, hosts=hosts)
    tests = [_test_entry(adapter, hosts) for adapter in adapters]
    own = suite.scenarios_of([entry for entry in (*collected, *tests) if not entry.planted]).values()
    artefact = subject_build.provide(artefact, own, lambda line: console.print(Text(indented(line))), build=build)
    subject, reference = release_artefacts.identify(artefact)
    before = None if baseline is None else Baseline(baseline)
    planned = _with_subject(collected, reference, previous)
    scenarios = [(planned[place], scenario) for place, scenario in suite.scenarios_of(planned).items()]
    bare = [(entry, entry.load()) for entry in _with_subject(tests, reference, previous)]
    scenarios += bare
    if previous is not None:
        _check_upgrade(scenarios, previous)
    real = [scenario for entry, scenario in scenarios if not entry.planted]
    _warn_if_unused(subject, real, console)
    store = _create_store(out)
    journal = Journal(None, seed)
    entries = runner.run(Plan(planned, seed=seed), journal, store, console, jobs)
    planted = {one.file for one, scenario in scenarios if one.planted or scenario.mutant}

    def audited(done: Sequence[SuiteRun]) -> list[AuditedRun]:
        sha256 = str(_as_built(subject, done).sha256)
        judged = (sanity_checks.safety_only(entry) if only_safety else entry for entry in done)
        return [AuditedRun.of(entry, sha256, planted=entry.file in planted) for entry in judged]

    additions = Additions(store, console, only_safety, interrupted=journal.interrupted)
    if entries and not suite_only:
        additions.fill_gaps(audited(entries), real)
    for _, scenario in bare:
        additions.test_adapter(scenario)
    entries += additions.entries
    subject = _as_built(subject, entries)
    after = index.runs(store, keep=False)
    replayed = BugReplays(out, subject, real, console, additions.interrupted)
    for report in before.reports if before else ():
        replayed.add(report)
    (store / "latest").unlink(missing_ok=True)
    if not keep_data:
        server_data.discard_in_store(store)
    runs = audited([*entries, *replayed.entries])
    table = table_of(runs)
    shortfalls = _shortfalls(table, after, before) if before else ()
    in_no_run = untested.in_no_run(real, [run.entry for run in runs if not run.planted], table)
    audit = Audit(
        subject,
        suite.title(paths) if paths else "none",
        Assessment(runs, table, shortfalls, replayed.bugs, in_no_run, additions.notes),
        [replayed.applied_to(row) for row in comparison.compare(before.runs, after)] if before else [],
        before.describe() if before else None,
        seed,
        sorted({f"{one.label} at {one.place}" for one in after if one.label}),
        only_safety,
        baseline_table=before.table if before else None,
    )
    return _write(audit, out, index.runs(store, keep=False), key)


def _check_output(out: Path, key: Path | None) -> None:
    if out.exists() and (not out.is_dir() or any(out.iterdir())):
        raise UserError(f"{out}: already exists; an audit needs a new or empty directory")
    if key is not None and not (key.is_file() and shutil.which("ssh-keygen")):
        raise UserError(f"--sign: {key} must be an SSH key file, and ssh-keygen must be installed")


def _test_entry(adapter: str, hosts: Path | None) -> SuiteEntry:
    hosts_file = None if hosts is None else str(hosts.absolute())
    return SuiteEntry(Path(Path(adapter).name), test=(adapter, LockTestSpec()), hosts=hosts_file)


def _with_subject(entries: Sequence[SuiteEntry], reference: str, previous: str | None) -> list[SuiteEntry]:
    # A planted bug may be an old, broken release, which the subject must not replace.
    return [one if one.planted else replace(one, subject=reference, previous=previous) for one in entries]


def _warn_if_unused(subject: Subject, scenarios: Sequence[Scenario], console: Console) -> None:
    for scenario in scenarios:
        with contextlib.suppress(PlaceError):  # its run reports the error
            if usable := release_artefacts.usable_instead(scenario, subject):
                warning = f"{subject.name} replaces nothing in {scenario.name}. For a pass, --subject must be {usable}"
                console.print(Text(indented(f"warning     {warning}"), "yellow"), soft_wrap=True)
                return


def _check_upgrade(scenarios: Sequence[tuple[SuiteEntry, Scenario]], previous: str) -> None:
    if not any(not one.fuzz and upgrades.is_tested(scenario) for one, scenario in scenarios):
        raise UserError(f"--from: no entry would upgrade from {previous}; add a `test` of {upgrades.NEEDS}")


def _create_store(out: Path) -> Path:
    store = out / audit_folder.RUNS
    try:
        audit_folder.expect_outside(out)
        store.mkdir(parents=True)
        (out / audit_folder.SUMS).touch()  # by this, the runs know that they are part of an audit
    except OSError as problem:
        raise UserError(f"{out}: cannot be created: {problem.strerror or problem}") from None
    return store


def _shortfalls(table: FaultTable, runs: Sequence[index.Run], baseline: Baseline) -> list[str]:
    scenarios = (f"the scenario {name} did not run" for name in baseline.left_out(runs))
    return [*Overview(table, baseline.table).shortfalls(), *scenarios]


def _write(audit: Audit, out: Path, runs: Sequence[index.Run], key: Path | None) -> Audit:
    """Write the page, the certificates and the statement. Return the audit with the files that name the home."""
    write_text(out / audit_folder.PAGE, audit.page(out))
    audit = replace(audit, private=home_paths.remove(out))
    for one in runs:
        _certify(RunFolder(out / audit_folder.RUNS / one.folder))
    portable_files.tidy(out)
    write_json(out / audit_folder.STATEMENT, audit.statement(checksums.write_sums(out)))
    home_paths.remove(out, audit_folder.STATEMENT)
    if key is not None:
        signing.sign(out, key)
    return audit


def _as_built(subject: Subject, entries: Sequence[SuiteRun]) -> Subject:
    """If the subject is a project folder, return the package that the runs built from it; otherwise the subject."""
    runs = (RunFolder(entry.folder) for entry in entries if entry.folder is not None and subject.kind == "folder")
    return next((run.subject() for run in runs if run.section("library").get("substitute")), None) or subject


def _certify(run: RunFolder) -> None:
    """Write a certificate if any of the run's verdicts can be proved.

    For the other verdicts, `audit verify` relies on running the checker again.
    """
    with contextlib.suppress(HistoryError, OSError, UserError):
        stored = StoredRun(run)
        certificates.write(run.history, run.path / checksums.PROOF, stored.judge(), stored.options)
