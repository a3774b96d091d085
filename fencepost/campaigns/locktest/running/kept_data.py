"""Decides which servers' data a `fencepost test` keeps."""

from __future__ import annotations

from fencepost.basics.exits import Exit
from fencepost.basics.run_folder import RunFolder
from fencepost.results.lock_test import Failure, LockTestResult
from fencepost.runs.store import server_data
from fencepost.scenario import ScenarioError, read


def discard_server_data(test: RunFolder, result: LockTestResult) -> None:
    """Delete the servers' data of a finished test, except for one example of each bug that may be the server's.

    A pooled cluster's data stays if a failure showed only there. So does all data if Fencepost itself failed.
    """
    if result.exit_code == Exit.HARNESS:
        return
    bugs = [bug for bug in (*result.failures, *result.unconfirmed) if not all(part.tolerated for part in bug.parts)]
    examples = {test.path / bug.folder for bug in bugs if bug.folder is not None and _may_be_the_servers(bug, test)}
    runs = {test.path, *test.cases.glob("*")} - examples
    of_clusters = [example for example in examples if example.name.startswith(("cluster.", "search."))]
    if all(any(example.glob("nodes/*/data/*")) for example in of_clusters):
        runs.update(test.path.glob("clusters/*"))
    for run in runs:
        server_data.discard(run)


def _may_be_the_servers(bug: Failure, test: RunFolder) -> bool:
    try:
        scenario = read(RunFolder(test.path / str(bug.folder)).repro)
    except ScenarioError:
        return True
    return server_data.may_explain(scenario, [part.violated for part in bug.parts])
