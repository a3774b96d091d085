"""What commit 7190d06d added still works: `run.json`, results of cluster cases, and the IDs of a test's failures."""

import json

import msgspec
import pytest

from cluster.places.networks import privileges
from fencepost.basics.run_folder import RunFolder
from fencepost.results.lock_test import read_test
from fencepost.runs.analysis import record
from tests.compatibility import interface
from tests.compatibility.commands import fencepost, unpack
from tests.compatibility.interface import contains
from tests.needed import needs, needs_program

CLUSTER_TEST = "store/forgetful/2026-12-26T16-16-08Z"
FINDINGS = {"fe9da992", "f8670454", "f5b2b06b"}


@pytest.fixture
def project(tmp_path):
    return unpack("7190d06d", tmp_path)


def test_every_stored_record_is_read_whole(project):
    paths = list(project.glob("store/**/run.json"))
    assert len(paths) > 20
    for path in paths:
        now = json.loads(msgspec.json.encode(record.read(RunFolder(path.parent))))
        assert contains(now, json.loads(path.read_text())), path


def test_a_new_record_keeps_its_keys(project):
    [stored] = project.glob("store/good/*/run.json")
    assert fencepost("run", "good.yaml", "--store=new", cwd=project).returncode == 0
    now = json.loads((project / "new/latest/run.json").read_text())
    assert interface.keys(json.loads(stored.read_text())) <= interface.keys(now)


def test_a_stored_cluster_test_is_read_whole(project):
    now = read_test(project / CLUSTER_TEST)
    assert contains(
        json.loads(msgspec.json.encode(now)), json.loads((project / CLUSTER_TEST / "test.json").read_text())
    )
    assert (now.exit_code, [one.claim for one in now.failures]) == (1, ["mutual-exclusion"])


def test_a_stored_cluster_test_is_explained_without_its_adapter(project):
    (project / "forgetful.py").unlink()
    done = fencepost("explain", CLUSTER_TEST, cwd=project)
    assert "33.7 s of its lease" in done.stdout, done.stderr


@pytest.mark.live
@pytest.mark.slow
def test_stored_findings_are_listed_when_a_suite_resumes(project):
    [path] = project.glob("store/suites/*/*/journal.jsonl")
    path.write_text("".join(path.read_text().splitlines(keepends=True)[:-1]))
    scenarios = [f"{name}.yaml" for name in ("bad", "good", "racy", "forgetful")]
    done = fencepost("suite", *scenarios, "--resume", "--accepted=accepted.yaml", cwd=project)
    assert done.returncode == 0, done.stdout + done.stderr
    assert [finding for finding in FINDINGS if finding not in done.stdout] == []


def assert_still_accepted(project, adapter, case):
    [stored] = project.glob(f"store/{adapter}/*/test.json")
    done = fencepost("test", adapter, "-k", case, "--accepted=accepted.yaml", "--json", cwd=project)
    now = json.loads(done.stdout)
    assert (done.returncode, [one["claim"] for one in now["failures"]]) == (0, ["mutual-exclusion"]), done.stdout
    then = json.loads(stored.read_text())
    if adapter == "forgetful":  # no line is to blame when the servers lose a lock, and `source` may always be null
        then["failures"][0]["source"] = None
    assert interface.keys(then) <= interface.keys(now)
    return now


@pytest.mark.live
@needs_program("redis-server")
@pytest.mark.slow
def test_a_race_is_found_again_and_still_accepted(project):
    assert_still_accepted(project, "racy", "release.DEL.hold-request")


@pytest.mark.live
@needs_program("redis-server")
@needs(privileges.unsupported())
@pytest.mark.slow
@pytest.mark.smoke
def test_a_cluster_failure_is_confirmed_alone_and_still_accepted(project):
    (failure,) = assert_still_accepted(project, "forgetful", "cluster.restart-all")["failures"]
    assert (failure["cases"], failure["folder"].endswith(".alone")) == (["cluster.restart-all"], True)
