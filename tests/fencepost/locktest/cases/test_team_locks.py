"""Whole tests of locks of the kind that teams write for themselves: one entry per bug, and the line behind it."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from cluster import systems
from cluster.systems.server import missing
from tests.needed import needs, needs_program

pytestmark = [pytest.mark.live, pytest.mark.slow]

LOCKS = Path(__file__).parents[1] / "subtle_locks"


def on(system):
    return needs(missing(systems.create(system)))


@pytest.fixture
def fencepost(tmp_path):
    shutil.copytree(LOCKS, tmp_path, dirs_exist_ok=True)

    def call(*words):
        command = [sys.executable, "-m", "fencepost", *words]
        done = subprocess.run(command, cwd=tmp_path, stdout=subprocess.PIPE, text=True, check=False)
        return json.loads(done.stdout) if "--json" in words else done

    return call


def faults(result):
    return {case["name"]: case["fault"] for case in result["cases"]}


@on("postgresql")
def test_a_missing_promise_stands_alone(fencepost):
    assert [one["promise"] for one in fencepost("test", "pg_pool:Plain", "--json")["failures"]] == ["lease"]


@on("redis")
def test_a_deadlock_is_not_offered_as_a_promise(fencepost):
    done = fencepost("try", "rate_limiters")
    assert (done.returncode, '"never"' in done.stdout) == (1, False)


@on("zookeeper")
@needs_program("python3.6")
def test_a_failure_of_a_refused_acquire_ends_the_test_early(fencepost):
    result = fencepost("test", "old_kazoo/semaphore.yaml", "--json")
    assert result["failures"][0]["trigger"]["situation"] == "no fault"
    assert "killed at a request" not in faults(result).values()


@on("zookeeper")
def test_the_requests_of_aiozk_are_labelled(fencepost):
    result = fencepost("test", "aiozk_lock", "--json", "-k", "release")
    assert {"create", "getChildren"} <= set(result["protocol"]["acquiring a free lock"])


UNCHECKED = """
from mongo_lease import Correct

class Unchecked(Correct):
    server = "mongodb"
    packages = ["pymongo==4.20.3"]

    def release(self, lock):
        return super().release({"_id": lock["_id"]})
"""


@on("mongodb")
def test_a_mongodb_command_and_its_line_are_named(fencepost, tmp_path):
    (tmp_path / "mine.py").write_text(UNCHECKED)
    (failure,) = fencepost("test", "mine:Unchecked", "--json", "-k", "overrun")["failures"]
    assert (failure["request"], failure["mistake"]["name"]) == ("update in release", "release without an owner check")
    assert [(one["file"], one["function"]) for one in failure["source"]["frames"]] == [
        ("mongo_lease.py", "release"),
        ("mine.py", "release"),
    ]
