"""Constructed failures of lock tests, and the outcome of filing them."""

import msgspec
import pytest

from fencepost.atomic_files import write_json
from fencepost.findings.lock_tests import FailureRecord
from fencepost.findings.replayed import Replayed
from fencepost.findings.sightings import Sighting
from fencepost.results.signature import TEST_FAILURE, Signature
from fencepost.run_folder import RunFolder
from tests.fencepost.suites.calm import CALM
from tests.fencepost.suites.made_up_runs import Story, night

OVERLAP = "mutual-exclusion"


def built(entry, build):
    code = {"kind": "file", "name": "mine.py", "sha256": build}
    write_json(RunFolder(entry.folder).versions, {"system": {"name": "mine"}, "components": [code]})
    return entry


@pytest.fixture
def failure(tmp_path):
    """Return the run of a test's failure. Those with the same `bug` are one entry."""

    def make(situation, *marks, claim=OVERLAP, bug="", build="1", faults=(), repeatable=True):
        entry = built(Story().overlap(1).run(tmp_path), build)
        write_json(RunFolder(entry.folder).record, {"name": situation})
        RunFolder(entry.folder).repro.write_text(f"{CALM}name: {situation} on {build}\n")
        signature = Signature(claim, TEST_FAILURE, faults, "mine", "", situation)
        record = FailureRecord(signature, (), "load/test", True, bug or situation, marks, repeatable)
        entry.results["run"][record.KEY] = msgspec.to_builtins(record)
        return entry

    return make


def replayed(store, build, *, reproduced=False, passed=False):
    entry = built(Story().run(store), build)
    return Replayed(Sighting(-1, entry, RunFolder(entry.folder)), reproduced, passed)


def outcome(store, *entries, **options):
    """Return the exit code under `--fail-on new`, and the number of findings."""
    summary, found = night(store, *entries, **{"only_new": True, **options})
    return summary.exit, len(found.known)
