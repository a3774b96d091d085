"""`test --engine`: cluster cases run on real Dask workers, and are judged here."""

import contextlib
import json
import re
from pathlib import Path

import pytest

from cluster.places.networks import privileges
from fencepost.basics.exits import Exit
from tests.compatibility.commands import unpack
from tests.fencepost import dask_cluster
from tests.fencepost.started import finish, start
from tests.needed import needs, needs_program
from tests.patience import PATIENCE_S, until

pytestmark = [pytest.mark.live, pytest.mark.slow, needs_program("redis-server"), needs(privileges.unsupported())]

scheduler = dask_cluster.scheduler


@pytest.fixture
def project(tmp_path):
    """A directory with `forgetful`, a lock that is lost when all its servers restart."""
    return unpack("7190d06d", tmp_path)


@pytest.fixture
def workers(scheduler, tmp_path):
    with contextlib.ExitStack() as stack:
        started = [stack.enter_context(dask_cluster.worker(scheduler, tmp_path / name)) for name in "ab"]
        dask_cluster.await_workers(scheduler, len(started))
        yield started


def begin(project, store, *options):
    return start("test", "forgetful", "--json", "--quiet", f"--store={project / store}", *options, cwd=project)


def result_of(process):
    code, output, errors = finish(process)
    assert output, errors
    return code, json.loads(output)


def entries(result):
    return [(one["id"], one["claim"], one["cases"]) for one in result["failures"]]


def test_two_workers_give_the_entries_of_a_local_test(project, scheduler, workers):
    cases = "-kcluster.restart-all", "-kcluster.no-fault"
    tests = begin(project, "here", *cases), begin(project, "there", *cases, f"--engine={scheduler}")
    (local_code, local), (code, remote) = map(result_of, tests)
    assert code == local_code == Exit.VIOLATED
    assert entries(remote) == entries(local)
    folder = Path(remote["folder"])
    assert len(set(re.findall(r"Dask worker (\S+)", (folder / "harness.log").read_text()))) == len(workers)
    assert list((folder / remote["failures"][0]["folder"]).glob("nodes/*/*.log"))


def test_a_batch_that_is_lost_for_good_leaves_the_test_incomplete(project, scheduler, workers, tmp_path):
    test = begin(project, "there", "-kcluster.no-fault", f"--engine={scheduler}")
    until(
        lambda: any(dask_cluster.has_file(tmp_path / name, "run.json") for name in "ab"),
        "a worker has the case",
        4 * PATIENCE_S,
    )
    for one in workers:
        one.kill()
    code, result = result_of(test)
    assert (code, result["failures"]) == (Exit.HARNESS, [])
    assert [one["state"] for one in result["cases"] if one["name"] == "cluster.no-fault"] == ["error"]


@pytest.mark.timeout(900)
def test_a_search_on_workers_leaves_a_bug_that_replays_here(project, scheduler, workers):
    options = "--json", "--quiet", f"--store={project / 'there'}"
    # Several nodes restart only after a period that measures the failover, which may take a minute.
    search = start("fuzz", "forgetful", "--for=200s", "--seed=1", f"--engine={scheduler}", *options, cwd=project)
    result = json.loads(search.communicate(timeout=300)[0])
    assert search.returncode == Exit.VIOLATED
    assert result["search"]["clusters"] >= len(workers)
    replay = start("repro", result["failures"][0]["id"], *options, cwd=project)
    replay.communicate(timeout=600)
    assert replay.returncode == Exit.VIOLATED
