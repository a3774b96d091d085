"""Runs a suite on the workers of a Dask cluster.

Signal handlers need the main thread, but Dask runs tasks in other threads. So each run is a subprocess that exits with
its worker. The run directory is sent back with the result and added to the local store.
"""

from __future__ import annotations

import os
import pickle
import subprocess
import tempfile
from collections.abc import Callable, Mapping
from concurrent.futures import Executor, Future
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from markupsafe import escape
from rich.console import Console

from fencepost import run_or_test
from fencepost.atomic_files import write_json
from fencepost.command_hints import CALLED
from fencepost.job_dispatch import Dispatcher
from fencepost.run_folder import RunFolder
from fencepost.runs import child_process
from fencepost.runs.results.outcome import Status
from fencepost.runs.results.result_entry import Entry
from fencepost.scenario import Scenario, ScenarioError
from fencepost.scenario.suite_file import SuiteEntry
from fencepost.store import layout
from fencepost.store.disk_space import DiskFullError
from fencepost.suites.entry_runner import run_entry
from fencepost.suites.planning import Job, Plan
from fencepost.terminal_escaping import quoted
from fencepost.worker_pools import Engine, EngineError

#: A run's entry and the files of its directory.
RunResult = tuple[Entry, Mapping[str, bytes]]

#: The file in the worker's temporary directory that receives the entry.
_ENTRY = "entry.pickle"


def run(
    plan: Plan, engine: Engine, store: Path, spent_s: Callable[[], float], ended: Callable[[Job, Entry], None]
) -> bool:
    """Run the plan's jobs, one per worker thread. Raises EngineError.

    Return whether an interrupt or the loss of the cluster ended the suite early, abandoning the running jobs.
    """
    dispatcher = Dispatcher(engine.open, engine.width, _submit, Job.shares_servers)
    try:
        for job, future in dispatcher.results(lambda: plan.next(spent_s())):
            ended(job, _receive(job, future, store))
    except (KeyboardInterrupt, EngineError, DiskFullError) as problem:  # the finished runs still count
        lost = isinstance(problem, EngineError)
        status, message = (Status.HARNESS, f"the run was lost: {problem}") if lost else (Status.NOT_RUN, "interrupted")
        for job, _ in dispatcher.running.values():
            ended(job, Entry(job.entry.file, job.entry.file.stem, status, message))
        return True
    finally:
        dispatcher.pool.shutdown(cancel_futures=True)
    return False


def _submit(pool: Executor, job: Job) -> Future[RunResult]:
    try:
        return pool.submit(_run_on_worker, job.entry, job.entry.load())
    except ScenarioError as problem:
        refused: Future[RunResult] = Future()
        refused.set_result((Entry(job.entry.file, job.entry.file.stem, Status.BAD_FILE, str(problem)), {}))
        return refused


def _receive(job: Job, future: Future[RunResult], store: Path) -> Entry:
    """Return a finished job's entry, after copying its run directory into the local store."""
    file = job.entry.file
    try:
        entry, files = future.result()
        return entry if entry.folder is None else _store(entry, entry.folder, files, store)
    except Exception as problem:  # a worker, cluster or disk failure says nothing about the service
        return Entry(file, file.stem, Status.HARNESS, f"the run was lost: {type(problem).__name__}: {problem}")


def _store(entry: Entry, there: Path, files: Mapping[str, bytes], store: Path) -> Entry:
    began = datetime.strptime(there.name[:20], layout.STAMP).replace(tzinfo=UTC)
    folder = layout.create(store, entry.name, began)
    folder.write_files(files)
    if folder.report.exists():  # the report's commands contain the directory's path
        page = folder.report.read_text("utf-8").replace(str(there), str(escape(quoted(str(folder.path)))))
        folder.report.write_text(page, "utf-8")
    results = {**(entry.results or {}), "run": {**entry.run, "folder": str(folder.path)}}
    write_json(folder.results, results)
    return replace(entry, results=results)


def _run_on_worker(one: SuiteEntry, scenario: Scenario) -> RunResult:
    """Run the scenario in a subprocess of a Dask worker. Return its entry and output files."""
    with tempfile.TemporaryDirectory(prefix="fencepost-", ignore_cleanup_errors=True) as name:
        folder = Path(name)
        with subprocess.Popen(
            child_process.COMMAND,
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            env={**os.environ, CALLED: "1"},  # the run heals and stops when its standard input is closed
            start_new_session=True,
        ) as process:
            assert process.stdin is not None
            process.stdin.write(child_process.request(scenario, partial(_run_in_child, one, folder)))
            process.stdin.flush()
            process.wait()
        if not (folder / _ENTRY).exists():
            raise RuntimeError(f"the run's process exited unexpectedly with code {process.returncode}")
        entry: Entry = pickle.loads((folder / _ENTRY).read_bytes())
        return entry, {} if entry.folder is None else RunFolder(entry.folder).read_files(entry.folder)


def _run_in_child(one: SuiteEntry, folder: Path, scenario: Scenario) -> None:
    """Run the scenario and write its entry. Output goes only to the run's log."""
    entry, _ = run_entry(one, lambda _: run_or_test.run(scenario, folder / "store", Console(quiet=True)))
    (folder / _ENTRY).write_bytes(pickle.dumps(entry))
