"""What commit 6f05697c added still works: bug entries, searches of a cluster, and version 6 of the store's index."""

import json
import sqlite3
from contextlib import closing

import msgspec
import pytest

from cluster.places.networks import privileges
from fencepost.findings.finding import TrackedBug
from fencepost.results.entries import bug_entry
from fencepost.runs.store import index
from tests.compatibility.commands import fencepost, unpack
from tests.compatibility.interface import contains
from tests.needed import needs, needs_program

#: Each release's search, and the ID of its bug.
SEARCHES = {
    "6f05697c": ("store/search/2026-12-30T03-52-48Z", "f028bbe4"),
    "b43d02c2": ("store/search/2026-12-31T01-46-38Z", "fac7bafc"),
    "91edf6a2": ("store/search/2026-12-31T17-22-04Z", "fac7bafc"),
}


@pytest.fixture(params=SEARCHES)
def release(request):
    return request.param


@pytest.fixture
def project(release, tmp_path):
    return unpack(release, tmp_path)


def test_a_stored_index_lists_the_same_runs(project):
    with closing(sqlite3.connect(project / "store" / "index.sqlite")) as database:
        assert database.execute("PRAGMA user_version").fetchone() == (6,)
        then = set(database.execute("SELECT folder, scenario, verdict, exit_code FROM runs"))
    assert len(then) == 6
    assert {(run.folder, run.scenario, run.verdict, run.exit_code) for run in index.runs(project / "store")} == then


def test_every_stored_entry_is_read_whole(project):
    paths = list(project.glob("store/**/bugs.json"))
    assert len(paths) >= 7
    for path in paths:
        now = json.loads(msgspec.json.encode(bug_entry.read(path.parent)))
        assert contains(now, json.loads(path.read_text())), path


def test_every_stored_finding_is_read_whole(project):
    paths = list(project.glob("store/findings/*/finding.json"))
    assert len(paths) == 3
    for path in paths:
        then = json.loads(path.read_text())
        assert contains(json.loads(msgspec.json.encode(TrackedBug.parse(then).to_dict())), then), path


def test_a_stored_search_is_explained_without_its_adapter(release, project):
    (project / "forgetful.py").unlink()
    done = fencepost("explain", SEARCHES[release][0], cwd=project)
    evidence = {"6f05697c": "51.5 s of its lease", "b43d02c2": "4.7 s of its lease", "91edf6a2": "4.3 s of its lease"}
    assert (done.returncode, evidence[release] in " ".join(done.stdout.split())) == (1, True), done.stderr


def test_the_bug_of_a_stored_search_can_be_replayed(release, project):
    search, bug = SEARCHES[release]
    done = fencepost("validate", f"store/findings/{bug}/repro.yaml", f"{search}/repro.yaml", cwd=project)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.live
@needs_program("redis-server")
@needs(privileges.unsupported())
@pytest.mark.slow
@pytest.mark.timeout(400)
def test_the_bug_of_a_stored_search_is_found_again_and_still_accepted(release, project):
    done = fencepost("suite", "search.yaml", "--accepted=accepted.yaml", cwd=project)
    assert (done.returncode, SEARCHES[release][1] in done.stdout) == (0, True), done.stdout + done.stderr
