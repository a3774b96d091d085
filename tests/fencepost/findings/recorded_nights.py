"""Turns a recorded test into the runs of a suite. All recordings stand for builds of one lock."""

import shutil
from unittest import mock

import msgspec

from fencepost.basics.atomic_files import write_json
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.pages import bug_entries
from fencepost.results.lock_test import FILE
from fencepost.runs.analysis.outcome import Status
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.runs.store import layout
from tests.fencepost.locktest import replay


def runs_of(name, store, only=None, part=None):
    """Return the entries of a night. With `part`, the test has only that one of its failures."""
    test = layout.create(store, "mine")
    versions = {
        "system": {"name": "redis"},
        "library": {"adapter": "mine:Mine"},
        "components": [{"kind": "file", "name": "mine.py", "sha256": name}],
    }
    with mock.patch.object(replay, "load", return_value=replay.load(name) | {"versions": versions}):
        done = replay.replayed(name, test.path, only=only)
    if part is not None:
        done = msgspec.structs.replace(done, failures=[msgspec.structs.replace(done.parts[part], also=())])
    write_json(test.path / FILE, msgspec.to_builtins(done))
    bug_entries.store(done, test.path)
    test.repro.write_text("library: mine\ntest: {}\n")
    for case in map(RunFolder, test.cases.iterdir()):
        shutil.copy(test.versions, case.versions)
        case.repro.write_text("library: mine\n")
    claims = {claim: {"verdict": "valid", "findings": []} for claim in done.claims}
    results = {"verdict": done.verdict, "claims": claims, "run": {"folder": str(test.path)}}
    write_json(test.results, results)
    status = Status.VIOLATION if done.failures else Status.PASSED
    return [SuiteRun(store / "mine.yaml", "mine", status, results=results)]
