"""The first violation of a history is explained, and by what caused it rather than by what came near it."""

import json
from dataclasses import replace
from itertools import accumulate
from unittest import mock

import pytest
from msgspec import structs

import checker
from checker import Options, Promises
from checker.history import History
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.campaigns.locktest.pages import bug_entries
from fencepost.findings.accepted import Accepted
from fencepost.results.diagnosis import culprit, first_violations, mistakes, observations, source_lines
from fencepost.results.diagnosis.client_traces import Entry, Traces
from fencepost.results.entries import bug_entry, explanation
from fencepost.results.stored_results import results_of
from fencepost.runs.analysis import bug_report, source_line_rerun
from tests.checker import script
from tests.fencepost.locktest import replay
from tests.fencepost.locktest.constructed_runs import EXPIRED, blame, grant, refused
from tests.fencepost.typed import fencepost

EXCLUSION = "mutual-exclusion"
UNCHECKED_RELEASE = "release without an owner check"


def accepting(*ids):
    return Tolerance(accepted={one: Accepted(one, one) for one in ids})


def test_a_waiter_that_enters_without_a_write_is_one_bug(tmp_path):
    result = replay.replayed("cashews_locked", tmp_path, accepting("f13918d0", "f858b86c"))
    (failure,) = result.failures
    found = {(part.mistake.name, part.source.frames[0].place, part.request) for part in failure.parts}
    assert found == {(mistakes.UNWRITTEN, "cashews/decorators/locked.py:65 in _wrap", None)}
    assert (failure.cases, [bool(part.tolerated) for part in failure.parts]) == (("wait",), [True, True])


@pytest.mark.live
@pytest.mark.slow
def test_a_heartbeat_that_ends_is_not_the_bug_of_the_release_that_follows(tmp_path):
    heartbeat, release = replay.replayed("filelock_562", tmp_path).failures
    assert (heartbeat.source.frames[0].function, "renewal" in heartbeat.hint) == ("_refresh_marker", True)
    assert "client 1 acquired" in heartbeat.message
    run = RunFolder(tmp_path / heartbeat.folder)
    results = json.loads(run.results.read_text())
    _, sequel = (
        tuple(call.index for call in one.operations) for _, one in explanation.worst_first(results_of(results))
    )
    drawn = [
        bug_entries.entry_of(structs.replace(heartbeat, cited=cited), tmp_path).diagram
        for cited in (heartbeat.cited, (), sequel)
    ]
    assert drawn[0] == drawn[1] != drawn[2]
    assert (release.source.frames[0].line, release.mistake.name) == (800, UNCHECKED_RELEASE)


@pytest.mark.live
@pytest.mark.slow
def test_the_id_of_a_removal_that_was_taken_for_a_short_lease_still_accepts_it(tmp_path):
    failures = replay.replayed("filelock_562", tmp_path, accepting("fba7e93d")).failures
    assert [bool(failure.tolerated) for failure in failures] == [False, True]


@pytest.mark.live
@pytest.mark.slow
def test_a_rerun_that_proves_only_the_second_overlap_is_not_the_example(tmp_path):
    recording = replay.load("filelock_562")
    (run,) = (run for run in recording["runs"] if run["case"].startswith("hold.open") and run["lines"])
    events, steps = run["history"]
    place = next(place for place, ticks in enumerate(accumulate(steps)) if ticks * replay.TICK_NS > 2.2e9)
    events.insert(place, {"process": "nemesis", "type": "info", "f": "busy", "value": {"ms": 1400}})
    steps.insert(place, 0)
    with mock.patch.object(replay, "load", return_value=recording):
        heartbeat, _ = replay.replayed("filelock_562", tmp_path).failures
    assert (heartbeat.folder.endswith(".1"), "renewal" in heartbeat.hint) == (True, True)


#: By protocol: the write that takes the lock, its replies when it does and does not, and a read.
PROTOCOLS = {
    "Redis": ("SET", "OK", "nil", "EXISTS 0"),
    "a script": ("EVALSHA+ab12", "1", "0", "PTTL value"),
    "SQL": ("UPDATE", "ok", "no change", "SELECT ok"),
    "a unique key": ("INSERT", "ok", "error 23505", "SELECT ok"),
    "MongoDB": ("insert", "ok", "error 11000", "find ok"),
    "ZooKeeper": ("create", "ok", "NodeExists", "exists NoNode"),
    "HTTP": ("PUT+/locks/*", "200", "409", "GET+/locks/* 404"),
    "files": ("create+KEY", "done", "EEXIST", "stat+KEY ENOENT"),
    "flock": ("flock+KEY", "done", "EAGAIN", "read+KEY done"),
}


def acquire(client, *requests):
    return "; ".join([f"{client} acquire k lease_ms=9000", *(f"> {client} {one}" for one in requests), f"{client} ok"])


@pytest.mark.parametrize("protocol", PROTOCOLS)
@pytest.mark.parametrize("tries_again", [False, True])
def test_a_grant_without_a_write_is_named_in_every_protocol(protocol, tries_again):
    write, yes, no, read = PROTOCOLS[protocol]
    waiter = acquire(1, f"{write} {no}", read, *[f"{write} {yes}"] * tries_again)
    found = blame(EXCLUSION, f"{waiter}; {acquire(2, f'{write} {yes}')}", on_files="KEY" in write)
    mistake = mistakes.recognize(found)
    assert (mistake and mistake.name) == (None if tries_again else mistakes.UNWRITTEN)
    assert tries_again or culprit.find(found).call.process == 1


@pytest.mark.parametrize(
    "steps",
    [
        f"{acquire(1, 'EVAL nil', 'GET value')}; {acquire(2, 'EVAL nil', 'GET value')}",
        f"{acquire(1, 'INSERT no change', 'SELECT rows')}; {acquire(2, 'INSERT ok', 'SELECT rows')}",
        f"{acquire(1, 'RPUSH 1', 'SET nil', 'GET value')}; {acquire(2, 'SET OK')}",
        f"1 acquire k; unanswered 1 SET; 1 info; 5 acquire k lease_ms=9000; > 1 SET nil; 5 ok; {grant(2)}",
    ],
    ids=["a script that grants with nil", "a row lock", "a handover", "its own earlier write"],
)
def test_a_refusal_is_no_proof_that_nothing_was_written(steps):
    assert blame(EXCLUSION, steps).unwritten_grant is None


def late_release(request, usual, late):
    earlier = f"{grant(0)}; 0 release k; > 0 {request} {usual}; 0 ok"
    return f"{earlier}; {EXPIRED}; {grant(1)}; 0 release k; > 0 {request} {late}; 0 ok; {grant(2)}"


@pytest.mark.parametrize(
    ("request_", "usual", "late", "blamed"),
    [
        ("EVAL", "1", "0", False),
        ("EVAL", "1", "1", True),
        ("EVAL", "nil", "nil", False),  # this script answers nothing, whatever it does
        ("DEL", "1", "0", False),
        ("DELETE", "ok", "no change", False),
        ("DELETE", "ok", "ok", True),
        ("delete", "ok", "NoNode", False),
        ("DELETE+/locks/*", "200", "409", False),
    ],
)
def test_a_release_is_blamed_only_if_it_changed_something(request_, usual, late, blamed):
    found = blame(EXCLUSION, late_release(request_, usual, late))
    mistake, at_fault = mistakes.recognize(found), culprit.find(found)
    assert (mistake.name if mistake and mistake.is_proven else None) == (UNCHECKED_RELEASE if blamed else None)
    assert bool(at_fault and at_fault.call and at_fault.call.f == "release") is blamed


@pytest.mark.parametrize(("reply", "blamed"), [("done", True), ("ENOENT", False)])
def test_a_removal_is_blamed_only_if_it_succeeded(reply, blamed):
    first, second = (acquire(client, "create+KEY done") for client in (1, 2))
    steps = f"{EXPIRED}; {first}; 0 release k; > 0 unlink+KEY {reply}; 0 ok; {second}"
    assert (blame(EXCLUSION, steps, on_files=True).foreign_release is not None) is blamed


def test_the_line_that_deleted_a_locked_file_is_named_even_if_the_trace_misses_the_race():
    first, second, third = (acquire(client, "flock+KEY done") for client in range(3))
    evidence = blame(EXCLUSION, f"{first}; 0 release k; {second}; > 0 unlink+KEY done; 0 ok; {third}", on_files=True)
    (removal,) = (one for one in evidence.wire if (one.kind, one.label) == ("request", "unlink KEY"))
    traces = Traces(None)
    traces.by_client = {"client-0": [Entry(removal.time, "request", [("lock.py", 83, "release")], "")]}
    line = source_lines.find(evidence, traces)
    assert (line.entry.frames[0][1], line.telling) == (83, True)


@pytest.mark.parametrize(("takes", "frees", "has_owner"), [("SET", "EVAL", True), ("flock+KEY", "unlock+KEY", False)])
def test_a_new_owner_is_advised_only_for_a_lock_that_has_owners(takes, frees, has_owner):
    first, again, rival = (acquire(client, f"{takes} done") for client in (0, 4, 1))  # process 4 is client 0's too
    steps = f"{first}; 0 release k; held 0 {frees}; {again.replace('> 4', '> 0')}; delivered 0 {frees} 1; 0 ok; {rival}"
    hint = observations.observe(blame(EXCLUSION, steps, on_files=not has_owner)).hint
    assert ("owner" in hint, "thread" in hint) == (has_owner, not has_owner)


@pytest.mark.parametrize(("reply", "blamed"), [("1", True), ("0", False)])
def test_a_delayed_write_is_an_act_only_if_it_took_effect(reply, blamed):
    steps = f"{EXPIRED}; 0 release k; > 0 GET value; held 0 DEL; {grant(1)}; delivered 0 DEL {reply}; 0 ok; {grant(2)}"
    found = blame(EXCLUSION, steps)
    at_fault = culprit.find(found)
    assert bool(mistakes.recognize(found)) is blamed
    assert bool(at_fault and at_fault.request) is blamed


def test_a_refused_renewal_lacks_no_owner_check():
    renewals = "0 renew k lease_ms=9000; > 0 UPDATE no change; 0 ok"
    found = blame(EXCLUSION, f"{EXPIRED}; {refused(2)}; {grant(1)}; {renewals}")
    assert (found.late_renewal is not None, mistakes.recognize(found)) == (True, None)


@pytest.mark.parametrize(("exchange", "may_be_server"), [("SET OK", False), ("POST+/v3/lease/keepalive 200", True)])
def test_a_late_renewal_is_the_client_s_fault_only_if_its_write_took_effect(exchange, may_be_server):
    found = blame(EXCLUSION, f"{EXPIRED}; {refused(2)}; {grant(1)}; 0 renew k lease_ms=9000; > 0 {exchange}; 0 ok")
    assert mistakes.recognize(found).may_be_server is may_be_server


@pytest.mark.parametrize(("first", "is_proven"), [("KV/Range", True), ("Lease/LeaseGrant", False)])
def test_creating_a_lease_is_no_check(first, is_proven):
    steps = f"0 acquire k lease_ms=9000; > 0 {first}; held 0 KV/Txn; {grant(1)}; delivered 0 KV/Txn; 0 ok"
    assert mistakes.recognize(blame(EXCLUSION, steps)).is_proven is is_proven


def two_holders(key, first, second):
    return f"{first} acquire {key} lease_ms=9000; {first} ok; {second} acquire {key} lease_ms=9000; {second} ok"


WRONG_ANSWER = "4 acquire c lease_ms=9000; 4 ok; 4 release c; 4 fail not-held"


def checked(text):
    events = script.events("\n".join(f"@ {number / 10}\n{line}" for number, line in enumerate(text.split(";"), 1)))
    return checker.check(History.of(events), [EXCLUSION, "answers"], Options(promises=Promises())), events


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (f"5 acquire a lease_ms=1; 5 fail; {two_holders('b', 0, 1)}; {two_holders('a', 2, 3)}", [(EXCLUSION, "b")]),
        (f"{WRONG_ANSWER}; {two_holders('a', 0, 1)}", [("answers", "c"), (EXCLUSION, "a")]),
        (f"{two_holders('a', 0, 1)}; {WRONG_ANSWER}", [(EXCLUSION, "a")]),
    ],
    ids=["of one check", "before the worst", "the worst is the first"],
)
def test_a_run_explains_its_first_violation(text, expected, tmp_path):
    results, events = checked(text)
    selected = first_violations.select(finding for _, finding in explanation.worst_first(results))
    assert [(finding.claim, finding.key) for finding in selected] == expected
    RunFolder(tmp_path).repro.touch()
    bug_report.write(RunFolder(tmp_path), results.to_dict(), events)
    assert [entry.claim for entry in bug_entry.read(tmp_path)] == [claim for claim, _ in expected]


UNLINKS = """\
import contextlib, fcntl, os

server = "files"
promises = {"lease": "session"}
refused = BlockingIOError


@contextlib.contextmanager
def lock(server, key, lease_s, wait_s):
    with open(f"{server.folder}/{key}", "a") as file:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        yield
    with contextlib.suppress(FileNotFoundError):
        os.unlink(file.name)
"""
INCIDENT = """\
library: unlinks:lock
workload:
  steps:
    - {client: 0, do: acquire}
    - {id: unlock, client: 0, do: release}
    - {id: second, after: late, client: 1, do: acquire}
    - {after: [unlock, second], client: 2, do: acquire}
nemesis:
  - {id: late, fault: hold-request, target: client-0, step: unlock, request: unlink, until: second, for: 5s}
"""


@pytest.mark.live
@pytest.mark.slow
def test_a_run_and_its_replay_name_the_source_line(tmp_path):
    (tmp_path / "unlinks.py").write_text(UNLINKS)
    (tmp_path / "incident.yaml").write_text(INCIDENT)
    latest = RunFolder(tmp_path / "store/latest")
    for command in (("run", "incident.yaml"), ("repro", "store/latest/repro.yaml")):
        done = fencepost(*command, cwd=tmp_path)
        assert done.returncode == 1, done
        assert all("unlinks.py:14 in lock" in text for text in (done.stdout, latest.issue.read_text())), done
        assert not list(latest.path.glob("clients/*.lines"))


DELETES = """\
import redis


class Lock:
    server = "redis"
    packages = ["redis==5.0.8"]

    def __init__(self, server):
        self.redis = redis.Redis(server.host, server.port)

    def acquire(self, key, lease_s, wait_s):
        return key if self.redis.set(key, 1, nx=True, px=int(lease_s * 1000)) else None

    def release(self, key):
        self.redis.delete(key)
"""
LATE_RELEASE = """\
library: deletes
workload:
  steps:
    - {id: first, client: 0, do: acquire, lease: 1s}
    - {id: second, after: first, client: 1, do: acquire, lease: 9s, retry: 5s}
    - {id: late, after: second, client: 0, do: release}
    - {after: late, client: 2, do: acquire}
"""


@pytest.mark.live
@pytest.mark.slow
def test_a_run_on_a_server_gets_its_line_from_a_second_run_that_is_not_kept(tmp_path):
    (tmp_path / "deletes.py").write_text(DELETES)
    (tmp_path / "incident.yaml").write_text(LATE_RELEASE)
    latest = RunFolder(tmp_path / "store/latest")
    for command in (("run", "incident.yaml"), ("repro", "store/latest/repro.yaml")):
        done = fencepost(*command, cwd=tmp_path)
        assert done.returncode == 1, done
        texts = done.stdout, latest.issue.read_text(), latest.report.read_text()
        assert ["deletes.py:15 in release" in text for text in texts] == [True] * 3, done
        assert [entry.docs for entry in bug_entry.read(latest.path)] == ["mistakes#release-of-a-lost-lock"]
    assert len(list(tmp_path.glob("store/*/*/**/history.*"))) == 2


def test_a_traced_run_lends_its_line_only_to_the_same_mistake():
    entry = bug_entry.BugEntry(EXCLUSION, "first run", where=("DEL in release",), cause="DEL came late")
    line = ("lock.py:15 in release sent DEL",)
    same = replace(entry, sentence="second run", where=line)
    others = [replace(same, cause="SET came late"), replace(same, claim="fencing"), replace(same, where=())]
    others.append(replace(same, clients=(0, 2)))
    assert source_line_rerun.with_line(entry, others) == entry
    assert source_line_rerun.with_line(entry, [*others, same]) == replace(entry, where=line)


@pytest.mark.parametrize(("recorded", "cause", "lent"), [(False, "", True), (True, "", False), (False, "SET", False)])
def test_a_traced_run_lends_its_cause_only_to_a_run_that_could_not_see_one(recorded, cause, lent):
    entry = bug_entry.BugEntry(EXCLUSION, "two holders", cause=cause)
    traced = replace(entry, where=("lock.py:15 in release sent DEL",), cause="DEL came late", fix="compare the owner")
    marked = replace(traced, cause=f"in a traced rerun, {traced.cause}")
    assert source_line_rerun.with_line(entry, [traced], recorded=recorded) == (marked if lent else entry)


def test_a_rerun_in_which_another_client_failed_lends_only_its_place():
    entry = bug_entry.BugEntry("errors", "an acquire raised", clients=(10,), seen="client 10's acquire raised")
    where = "lock.py:5 in wait raised the exception of client 8's acquire", "  raise Stop"
    traced = replace(entry, clients=(8,), where=where, seen="client 8's acquire raised")
    text = source_line_rerun.with_line(entry, [traced]).text()
    assert ("lock.py:5" in text, "raise Stop" in text, "client 8" in text) == (True, True, False)


@pytest.mark.parametrize("recorded", [False, True])
@pytest.mark.parametrize("where", [(), ("DEL in release",)])
def test_a_run_without_requests_gets_those_of_its_traced_run(recorded, where):
    entry = bug_entry.BugEntry(EXCLUSION, "two holders")
    evidence = bug_entry.Evidence((1,)), bug_entry.Evidence((2,), (5,))
    traced = replace(entry, where=where, steps=("a fault", "a call [DEL]"), evidence=evidence)
    assert ("[DEL]" in source_line_rerun.with_line(entry, [traced], recorded=recorded).text()) != recorded
