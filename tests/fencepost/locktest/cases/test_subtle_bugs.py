"""Bugs that only a particular situation shows, and correct locks beside them, against real servers.

`recorded_locks` has more, whose recordings are replayed.
"""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from cluster import systems
from cluster.systems.server import missing
from tests.needed import needs

LOCKS = Path(__file__).parents[1] / "subtle_locks"
pytestmark = [pytest.mark.live, pytest.mark.slow]


def on(system, *values):
    return pytest.param(*values, marks=needs(missing(systems.create(system))))


def result_of(store, words):
    command = [sys.executable, "-m", "fencepost", "test", "--json", "--store", store, *words.split()]
    done = subprocess.run(command, cwd=LOCKS, capture_output=True, text=True, check=False)
    assert done.stdout, done.stderr
    return json.loads(done.stdout)


@pytest.mark.parametrize(
    "words",
    [
        on("redis", "dogpile_redis --library-version 0.9.2 -k handover"),
        on("files", "diskcache_semaphore -k wait-11s"),
    ],
)
def test_a_correct_lock_holds(words, tmp_path):
    result = result_of(tmp_path, words)
    states = {case["state"] for case in result["cases"] if words.split()[-1] in case["name"]}
    assert (result["exit_code"], states) == (0, {"held"}), result


@pytest.mark.parametrize(
    ("words", "function", "mistake"),
    [
        on("redis", "cashews_redis -k acquire-released", "unlock", "failing open"),
        on("redis", "rq_scheduler_lock -k late-renew", "heartbeat", "renewal without an owner check"),
    ],
)
def test_where_is_the_call_that_gave_the_wrong_answer(words, function, mistake, tmp_path):
    failures = [one for one in result_of(tmp_path, words)["failures"] if one["source"] and one["mistake"]]
    assert (function, mistake) in [(one["source"]["frames"][0]["function"], one["mistake"]["name"]) for one in failures]


@needs(missing(systems.create("redis")))
def test_try_accepts_a_blocking_lock_with_one_lease_per_client(tmp_path):
    command = [sys.executable, "-m", "fencepost", "try", "--store", tmp_path, "client_lease:PerClientLease"]
    done = subprocess.run(command, cwd=LOCKS, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout


@pytest.mark.parametrize("words", ["soft_file_lease", "soft_read_write --library-version 3.29.5"])
def test_one_lease_per_key_raises_no_false_alarm(words, tmp_path):
    # `contend-expired` can show a true overlap: a client that breaks a stale file may rename its successor instead.
    result = result_of(tmp_path, f"{words} -k *-lease -k holder- -k waiter- -k contend-free -k contend-waiting")
    assert {case["state"] for case in result["cases"] if case["name"] == "wait-past-lease"} == {"held"}
    # Leaving a `with` block does not report that the lock was lost. Threads that share an object are another matter.
    unshared = [one for one in result["failures"] if not all("same-object" in name for name in one["cases"])]
    assert {failure["claim"] for failure in unshared} == {"answers"}


@needs(missing(systems.create("s3")))
def test_a_clock_jump_that_the_server_rejects_is_made_smaller(tmp_path):
    states = {case["name"]: case["state"] for case in result_of(tmp_path, "s3 -k client-clock-forward")["cases"]}
    assert states["client-clock-forward"] == states["client-clock-forward-small"] == "not promised"


@pytest.mark.parametrize(
    "library",
    [
        on("redis", "redis-py"),
        on("postgresql", "pals"),
        on("mariadb", "mariadb-get-lock"),
        on("etcd", "etcd3"),
        on("etcd", "etcd3gw"),
        on("zookeeper", "kazoo"),
        on("mongodb", "mongodb"),
    ],
)
def test_a_real_client_understands_its_error_reply(library, tmp_path):
    result = result_of(tmp_path, f"{library} -k acquire.*.error-reply")
    cases = [case for case in result["cases"] if case["fault"] == "error reply"]
    assert "held" in {case["state"] for case in cases}, cases
    logs = (Path(result["folder"], case["folder"], "wire.jsonl").read_text().splitlines() for case in cases)
    replies = {record["label"] for lines in logs for record in map(json.loads, lines) if record["kind"] == "reply"}
    # MariaDB's reply is a row that holds NULL.
    assert "mariadb" in library or any(label.startswith(("error ", "50")) for label in replies), replies
