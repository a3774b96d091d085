"""An entry's title, place, cause, fix and marks name one culprit, and its steps the right nodes and links."""

import json
from dataclasses import replace
from types import SimpleNamespace

import pytest

from checker import Options, Promises
from checker.verdict import name_fault
from cluster.wire.log import Record
from fencepost.basics import vocabulary
from fencepost.basics.run_folder import RunFolder
from fencepost.results.diagnosis import culprit, mistakes
from fencepost.results.diagnosis.clusters import wording
from fencepost.results.diagnosis.clusters.cluster import Cluster
from fencepost.results.diagnosis.conclusions import conclude
from fencepost.results.entries import phrases, run_entries
from fencepost.results.entries.bug_entry import SERVER, BugEntry
from fencepost.results.entries.descriptions import Recorded, describe
from fencepost.results.entries.history_view import HistoryView
from fencepost.runs.analysis import software, step_table
from tests.fencepost.diagnosis import cluster_histories
from tests.fencepost.diagnosis.cluster_histories import call, history, leader
from tests.fencepost.diagnosis.failovers import PINNED, finding_of
from tests.fencepost.locktest.constructed_runs import blame, grant
from tests.fencepost.report.logged_runs import logged

EXCLUSION = "mutual-exclusion"
TAKEOVER = "1 acquire k lease_ms=9000; > 1 mkdir+L EEXIST; > 1 rmdir+L done; > 1 mkdir+L done; 1 ok"


def described(found):
    """Return the entry, the request that it marks, and the client and kind of the call that it marks."""
    run = Recorded(found.finding, HistoryView.of(found.history.events, Options()), found.wire)
    entry = describe(EXCLUSION, conclude(found.finding, found.history, None, found), run, drawn=False)
    (wrong,) = (one for one in found.history.operations if one.index in entry.wrong)
    return entry, entry.request and found.records[entry.request].label, (wrong.process, wrong.f)


@pytest.mark.parametrize(("write", "fix"), [("create+L/ID", vocabulary.FIXES[mistakes.EMPTY_FILE]), ("create+M", "")])
def test_the_client_that_removes_an_unfinished_lock_is_blamed_and_not_its_victim(write, fix):
    text = f"0 acquire k lease_ms=9000; > 0 mkdir+L done; held 0 {write}; {TAKEOVER}; delivered 0 {write} done; 0 ok"
    found = blame(EXCLUSION, text, on_files=True)
    entry, request, wrong = described(found)
    assert (request, entry.fix) == ("rmdir L", fix)
    assert (entry.cause or entry.seen).startswith("client 1 removed L")
    assert not fix or (wrong, "client 1 removed" in entry.sentence) == ((1, "acquire"), True)
    assert mistakes.recognize(found).name == mistakes.CHECK_THEN_ACT, "stored bugs are recognized by it"


@pytest.mark.parametrize("order", [f"0 ok; {TAKEOVER}", f"{TAKEOVER}; 0 ok"], ids=["told at once", "told late"])
def test_the_takeover_of_an_expired_lock_is_not_blamed_for_a_late_renewal(order):
    text = f"0 acquire k lease_ms=100; > 0 mkdir+L done; {order}; 0 renew k lease_ms=9000; > 0 write+L/ID done; 0 ok"
    assert culprit.find(blame(EXCLUSION, text, on_files=True)).call.f == "renew"


@pytest.mark.parametrize(
    ("lease_ms", "before", "after", "wrong"),
    [(100, "> 0 SET OK;", "", "renew"), (9000, "> 0 SET OK;", "", "acquire"), (100, "", "> 0 SET OK;", "acquire")],
    ids=["the reply was late", "the lease had not ended", "the request was late"],
)
def test_a_grant_that_was_only_answered_late_leaves_the_blame_to_its_renewal(lease_ms, before, after, wrong):
    text = f"0 acquire k lease_ms={lease_ms}; {before} {grant(1)}; {after} 0 ok"
    entry, request, marked = described(blame(EXCLUSION, f"{text}; 0 renew k lease_ms=9000; > 0 PSETEX OK; 0 ok"))
    assert marked == (0, wrong)
    of_renewal = "client 0 renewed" in entry.sentence, "to client 1" in entry.sentence, "renew" in entry.cause
    assert {*of_renewal, request == "PSETEX"} == {wrong == "renew"}


def test_the_logs_begin_at_the_deciding_node_s_last_refusal(tmp_path):
    granted = cluster_histories.grant
    run = history(leader(0, "n1"), granted(1, 0), call(8, 1, "acquire", "fail held"), granted(9, 1))
    warnings, cause = [f"WARN no {one}" for one in "xyz"], [f"removes {one}" for one in "wxyz"]
    logged(folder := RunFolder(tmp_path), "n1", [*((5, one) for one in warnings), *((8.5, one) for one in cause)])
    view = HistoryView.of(run.events, Options(promises=PINNED))
    summary = "".join(run_entries.entry_of(Recorded(finding_of(run, EXCLUSION, PINNED), view, (), folder)).lines())
    assert [text for text in (*warnings, *cause) if text in summary] == cause


def story(*parts):
    return history((0.1, 'nemesis round {"round": 1, "names": {"f": "cut"}}'), leader(0.2, "n2"), *parts)


@pytest.mark.parametrize(
    ("connects_to", "observed", "asked", "named"),
    [
        ("assigned", False, [], ["n1"]),
        (None, False, [], []),
        (None, True, [], ["n1"]),
        ("any", True, [], ["n2"]),
        (None, False, ["n3"], ["n3"]),
        (None, False, ["n1", "n3"], []),
    ],
)
def test_a_step_names_only_a_node_that_got_its_call(connects_to, observed, asked, named):
    step = {"name": "own", "do": "acquire", "node": "n1", "client": 1, "result": "granted", "call": 4}
    run = story(cluster_histories.grant(1, 1), (2, f"nemesis step {json.dumps(step | {'observed': observed})}"))
    wire = [Record(index, 998_000_000, "request", "client-1", node, 1, "SET") for index, node in enumerate(asked)]
    (line,) = step_table.lines(run.events, Promises(connects_to=connects_to), wire)
    assert [node for node in cluster_histories.NODES if f"through {node}" in line] == named
    assert ("client 1 of n1" in line) == (not named)


@pytest.mark.parametrize("kind", ["partition", "delay"])
@pytest.mark.parametrize("clients", [["client-0"], ["client-0", "client-1"]])
def test_a_fault_of_a_client_s_links_is_not_told_as_one_of_the_servers(kind, clients):
    detail = {"shape": "cuts", "cuts": [[client, node] for client in clients for node in ("n1", "n2")]}
    value = {"fault": "f", "targets": ["n1", "n2"], "detail": detail, "evidence": "seen"}
    stages = enumerate(("inject", "injected"), 1)
    run = story([(at_s, f"nemesis {kind} {json.dumps(value | {'action': action})}") for at_s, action in stages])
    cluster = Cluster(run, None)
    (fault,) = cluster.faults
    texts = (
        name_fault(kind, fault.targets, fault.cuts),
        wording.happening(fault, cluster),
        *step_table.lines(run.events),
    )
    assert [text.index(clients[-1]) < text.index("n1") for text in texts] == [True] * 3
    assert cluster.hit_by(fault, ["n1", "n2", *clients]) == clients


@pytest.mark.parametrize("connect", ["accepted", "fails", None])
def test_a_disconnect_says_if_its_client_could_still_connect(connect):
    cluster = Cluster(history(cluster_histories.fault("client-disconnect", "client-0", 1, connect=connect)), None)
    assert bool(wording.size(cluster.timeline.faults[0], cluster)) == (connect == "accepted")


@pytest.mark.parametrize("clause", [", and was told that it still held it", ", although its grant was still in force"])
def test_no_title_loses_the_clause_that_makes_an_answer_wrong(clause):
    start = "Wrong answer: client 0 had lost the lock with a rather long name to client 1"
    assert phrases.title(start + clause) == (start + clause, "")
    stored_earlier = BugEntry("answers", start, more=(("Detail", start + clause),))
    assert stored_earlier.title.endswith(clause)
    assert replace(stored_earlier, where=("a.py:1 in f",)).title.endswith(clause)


@pytest.mark.parametrize("system", ["srv", "files"])
@pytest.mark.parametrize("subject", [0, 1])
def test_the_server_is_named_beside_the_client_unless_it_only_provides_files(tmp_path, system, subject):
    client = {"kind": "package", "name": "driver", "version": "1.1.0rc1"}
    parts = [client, {"kind": "server", "name": system, "version": "srv 2.0.3"}]
    versions = {"subject": parts[subject], "components": parts, "library": {"name": "mine"}, "system": {"name": system}}
    (folder := RunFolder(tmp_path)).versions.write_text(json.dumps(versions))
    for text in (software.tested(folder), software.in_title(folder, ""), software.beside("mine", folder)):
        assert ("driver 1.1.0rc1" in text, "srv 2.0.3" in text) == (True, system != "files")


OWN_SERVER = {"kind": "program", "name": "srv", "version": "2.0.3"}
CLIENT_PROGRAM = {"kind": "program", "name": "cli", "version": "1.1"}


@pytest.mark.parametrize(
    ("adapter", "parts", "client"),
    [
        ("mine:Mine", [OWN_SERVER], "mine"),
        ("mine.yaml", [OWN_SERVER, CLIENT_PROGRAM], "mine with cli 1.1"),
        ("mine.yaml", [CLIENT_PROGRAM, OWN_SERVER], "cli 1.1"),
        ("mine.yaml", [CLIENT_PROGRAM, {"kind": "server", "name": "srv", "version": "srv 2.0.3"}], "cli 1.1"),
    ],
)
def test_a_server_s_own_program_is_not_taken_for_the_client(tmp_path, adapter, parts, client):
    sections = {"library": {"name": "mine", "adapter": adapter}, "system": {"name": "srv", "version": "srv 2.0.3"}}
    (folder := RunFolder(tmp_path)).versions.write_text(
        json.dumps({"subject": parts[0], "components": parts} | sections)
    )
    assert software.tested(folder) == f"{client} on srv 2.0.3"
    assert software.in_title(folder, SERVER) == f"srv 2.0.3, through {client}"
    assert software.beside("mine on srv 2.0.3", folder) == " (client: cli 1.1)" * (CLIENT_PROGRAM in parts)


def test_a_step_s_long_error_is_cut_between_words():
    call = SimpleNamespace(error="raised ConnectionError: /acquire answered 503")
    shown = step_table._result({"client": 0, "do": "acquire", "result": "error"}, call)
    assert shown == "error: raised ConnectionError: /acquire ..."
