"""Constructed failures of lock tests, and the outcome of filing them."""

import msgspec
import pytest

from fencepost.basics.atomic_files import write_json
from fencepost.basics.run_folder import RunFolder
from fencepost.findings.sightings import Replayed, Sighting
from fencepost.results.bugs.failure import Failure, Trigger
from tests.fencepost.suites.calm import CALM
from tests.fencepost.suites.made_up_runs import Story, entry_of_test, night

OVERLAP = "mutual-exclusion"


def built(entry, build):
    code = {"kind": "file", "name": "mine.py", "sha256": build}
    write_json(RunFolder(entry.folder).versions, {"system": {"name": "mine"}, "components": [code]})
    return entry


def as_test(store, failure, build="1", bug=""):
    """Return the entry of a test with one failure. `night` makes one entry of the failures with the same `bug`."""
    case = RunFolder(built(Story().overlap(1).run(store), build).folder)
    situation = failure.trigger.situation
    write_json(case.record, {"name": situation})
    case.repro.write_text(f"{CALM}name: {situation} on {build}\n")
    return entry_of_test(store, [(bug or situation, msgspec.structs.replace(failure, folder=str(case.path)))])


@pytest.fixture
def failure(tmp_path):
    def make(situation, *marks, claim=OVERLAP, bug="", build="1", faults=(), repeatable=True):
        trigger = Trigger(situation, fault="".join(faults))
        made = Failure(claim, None, situation, "", (), trigger=trigger, marks=marks, repeatable=repeatable)
        return as_test(tmp_path, made, build, bug)

    return make


def replayed(store, build, *, reproduced=False, passed=False):
    entry = built(Story().run(store), build)
    return Replayed(Sighting(-1, entry, RunFolder(entry.folder)), reproduced, passed)


def outcome(store, *entries, **options):
    """Return the exit code under `--fail-on new`, and the number of findings."""
    summary, found = night(store, *entries, **{"only_new": True, **options})
    return summary.exit, len(found.known)
