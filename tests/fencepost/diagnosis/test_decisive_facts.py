"""An entry has the fact that decides its bug, and one bug has one entry."""

import json
from dataclasses import replace

import pytest
from msgspec import structs

import checker
from checker import History, Options, Promises
from fencepost.basics import vocabulary
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.pages import bug_entries, summary
from fencepost.results.bugs import same_bug
from fencepost.results.diagnosis import culprit, facts, mistakes, source_lines
from fencepost.results.diagnosis.blame import Blame
from fencepost.results.diagnosis.clusters import diagnose, wording
from fencepost.results.diagnosis.clusters.cluster import Cluster
from fencepost.results.entries import bug_entry, phrases
from fencepost.results.lock_test import LockTestResult
from fencepost.runs.analysis import bug_report, step_table
from fencepost.scenario.replay_code_lookup import stored_compose_file
from tests.fencepost.diagnosis import recorded_clusters
from tests.fencepost.diagnosis.cluster_histories import call, fault, grant, history, leader
from tests.fencepost.diagnosis.failovers import FAILOVER, PINNED, citing, diagnosis_of, finding_of
from tests.fencepost.locktest import constructed_runs
from tests.fencepost.locktest.replay import replayed

EXCLUSION = "mutual-exclusion"


def diagnosed(*parts):
    run = history(leader(0, "n1"), *parts)
    return diagnosis_of(finding_of(run, EXCLUSION, PINNED), run, PINNED)


def test_a_long_hold_is_folded_and_keeps_its_renewals():
    refusals = (call(10 + tenth / 10, 2, "acquire", "fail held") for tenth in range(200))
    run = history(grant(1, 1), *refusals, call(15.05, 1, "renew lease_ms=60000", "ok"), grant(40, 3))
    finding = finding_of(run, EXCLUSION, PINNED)
    found = facts.of_violation(finding, Cluster.at(finding, run, PINNED))
    assert len(found) <= 5
    assert sorted(index for fact in found for index in fact.events) == [one.index for one in run.operations]


def test_a_lost_grant_is_named_alike_whether_or_not_a_client_may_have_overwritten_it():
    kept = *FAILOVER[1:4], call(8.5, 3, "acquire", "fail held"), fault("kill", "n2", 10, 11), grant(20, 3)
    assert diagnosed(*kept).summary == diagnosed(*FAILOVER[1:]).summary


@pytest.mark.parametrize("used", [False, True])
def test_a_repeated_token_has_no_cause_if_an_earlier_period_may_have_reset_the_counter(used):
    promises = replace(PINNED, tokens="per-key")
    run = history(leader(0, "n1"), grant(5, 1, 7), call(5.02, 1, "release 7", "ok"), *FAILOVER[2:4], grant(9, 3, 7))
    assert bool(diagnose(finding_of(run, "fencing", promises), run, promises, used_cluster=used).cause) != used


def test_an_exception_of_a_check_names_the_adapter_s_method():
    run = history(grant(1, 1), call(2, 1, "lost", "info timeout"))
    events = [*run.events[:-1], structs.replace(run.events[-1], error="raised KeyError: 1")]
    headline = vocabulary.plain(finding_of(events, "errors", PINNED).message).splitlines()[0]
    assert ("held" in headline, "lost" in headline) == (True, False)


@pytest.mark.parametrize(
    ("lease", "timeout_s", "is_shown"),
    [("ends", None, True), ("session", None, False), ("session", 12, False), ("never", None, False)],
)
def test_a_requested_lease_is_shown_only_if_the_lock_ends_with_it(lease, timeout_s, is_shown):
    promises = replace(PINNED, lease=lease, session_timeout_s=timeout_s)
    run = history(*(call(client, client, "acquire lease_ms=60000", "ok") for client in (1, 2)))
    finding = finding_of(run, EXCLUSION, promises)
    found = facts.of_violation(finding, Cluster.at(finding, run, promises))
    assert any("60 s" in fact.text for fact in found) == is_shown


@pytest.mark.parametrize("survives", [False, True])
def test_storage_is_blamed_only_if_no_lock_survived_the_restart(survives):
    other = grant(1, 2, key="b"), call(8, 3, "acquire", "fail held" if survives else "info timeout", key="b")
    assert bool(diagnosed(*other, grant(2, 1), fault("kill", "n1 n2 n3", 5, 6), grant(9, 3)).fix) != survives


@pytest.mark.parametrize("former", ["", "lost grant", "served without a majority"])
def test_a_lost_renewal_is_the_bug_that_0_2_0_named_otherwise(former, tmp_path):
    entry = recorded_clusters.load("ra-lost-renewal").entry(tmp_path)
    assert same_bug.in_a_replay(bug_entry.BugEntry(EXCLUSION, "", diagnosis=former), [EXCLUSION], [entry])


def test_a_replica_that_stays_behind_is_one_entry_with_its_own_log(tmp_path):
    recording, folder = recorded_clusters.load("etcd-12535"), RunFolder(tmp_path)
    for node, lines in {"n1": ["ERROR no peer", "ERROR no such lease"], "n2": ["ERROR no peer", "ERROR other"]}.items():
        folder.timed_log(node).parent.mkdir(parents=True)
        folder.timed_log(node).write_text("".join(f"    4.100 {line}\n" for line in lines))
    folder.repro.write_text("")
    results = checker.check(
        recording.events, ["asserted", "available", "agreement"], Options(promises=recording.promises)
    )
    assert results.claims["agreement"].verdict is checker.Verdict.UNKNOWN
    bug_report.write(folder, results.to_dict(), recording.events)
    (entry,) = bug_entry.read(tmp_path)
    assert (entry.claim, entry.covers) == ("asserted", ("available",))
    assert "4.100 s  n1  ERROR no such lease" in entry.logs


def test_an_issue_and_a_summary_name_what_the_image_does_not_contain(tmp_path):
    recording, folder = recorded_clusters.load("etcd-12535"), RunFolder(tmp_path)
    types = {"/server.py": "bind", "/plugins": "bind", "/scratch": "volume"}
    mounts = [{"type": type, "source": f"/home/private{target}", "target": target} for target, type in types.items()]
    service = {"volumes": mounts, "x-mounted-files": {"/server.py": "0123abcd"}}
    stored_compose_file(folder).parent.mkdir(parents=True)
    stored_compose_file(folder).write_text(json.dumps({"services": {"n1": service, "n2": service}}))
    folder.repro.write_text("")
    bug_report.write(folder, checker.check(recording.events, ["asserted"]).to_dict(), recording.events)
    counts = {"server.py": 1, "0123abcd": 1, "plugins": 1, "scratch": 0, "private": 0}
    assert {text: folder.issue.read_text().count(text) for text in counts} == counts
    [(_, tested)] = summary.of(LockTestResult("lock", "python", "", 0, 1, str(tmp_path), {}, [], [], [], {}, [])).facts
    assert {text: tested.count(text) for text in counts} == counts | {"0123abcd": 0}


def test_a_cut_off_leader_s_late_renewal_is_no_mistake_of_the_client():
    cut = leader(0, "n1"), grant(1, 1), fault("partition", "n1", 2), leader(4, "n2")
    run = history(*cut, grant(70, 2), call(71, 1, "renew lease_ms=60000", "ok"))
    finding = finding_of(run, EXCLUSION, PINNED)
    assert mistakes.recognize(Blame(finding, run, [], 4)) is None
    assert diagnosis_of(finding, run, PINNED).name == "served without a majority"


def test_a_dead_node_does_not_hide_that_only_one_kind_of_call_fails():
    checks = call(10, 1, "lost", "info timeout"), call(50, 1, "lost", "info timeout")
    others = grant(20, 1, key="b"), call(30, 3, "acquire", "info timeout", key="c")
    run = history(fault("kill", "n3", 1), grant(5, 1), *checks, *others)
    finding = citing("available", *(one for one in run.operations if one.f == "lost"))
    assert diagnosis_of(finding, run, PINNED).name == "partial outage"


def test_a_violation_without_a_time_is_placed_by_its_term_and_blames_no_fault():
    run = history(*FAILOVER, fault("pause", "n2", 20))
    finding = checker.Finding("agreement", checker.Verdict.INVALID, "two leaders", data={"term": 1})
    cluster = Cluster.at(finding, run, PINNED)
    assert "pause" not in str(facts.of_violation(finding, cluster))
    assert "kill" not in phrases.when(finding, cluster)


def test_a_membership_change_leaves_the_sides_known_and_the_leader_unknown():
    faults = fault("partition", "n3", 2), fault("membership", "n2", 3), fault("kill", "n1", 6)
    cluster = Cluster(history(leader(0, "n1"), *faults), PINNED)
    when = wording.when(cluster.faults, cluster)
    assert ("n1 and n2 from n3" in when, "leader" in when) == (True, False)


def test_the_steps_of_a_roaming_client_name_no_node():
    recording = recorded_clusters.load("redis-py-3560")
    assert "n3" not in str(step_table.lines(recording.events, recording.promises))


@pytest.mark.parametrize(("name", "useful"), [("redis-py-3560", True), ("etcd-12535", False), ("ra-336", False)])
def test_a_run_is_traced_only_if_a_line_can_be_at_fault(name, useful):
    recording = recorded_clusters.load(name)
    assert source_lines.may_find(Blame(recording.violation()[0], History.of(recording.events), [], 3)) == useful


@pytest.mark.parametrize(
    ("requests", "blamed"),
    [("> 1 SET nil; > 1 DEL 1", True), ("> 1 SET nil; > 1 DEL 0", False), ("> 1 create ok; > 1 delete ok", False)],
)
def test_a_refused_client_is_blamed_for_deleting_what_it_had_not_stored(requests, blamed):
    steps = f"{constructed_runs.grant(0)}; 1 acquire k; {requests}; 1 fail held; {constructed_runs.grant(2)}"
    found = constructed_runs.blame(EXCLUSION, steps)
    assert bool(culprit.find(found)) == blamed
    assert not blamed or culprit.find(found).request.label == "DEL"


@pytest.mark.parametrize(("sender", "blamed"), [(3, True), (0, False)])
def test_a_session_lacks_a_heartbeat_only_if_its_own_client_was_silent(sender, blamed):
    steps = f"{constructed_runs.grant(0)}; {f'> {sender} ping; ' * 30}{constructed_runs.grant(2)}"
    found = constructed_runs.blame(EXCLUSION, steps, lease="session")
    found.promises = Promises(lease="session", session_timeout_s=2)
    assert bool(mistakes.recognize(found)) == blamed


@pytest.mark.slow
def test_a_missing_o_excl_is_one_bug_with_its_released_ids(result_of):
    (failure,) = result_of("gitpython_1619").failures
    assert {part.id for part in failure.parts} == {"ff62448f", "fb28de84", "fe936e50"}
    assert ("O_EXCL" in bug_entries.entry_of(failure).fix, failure.source.frames[0].line) == (True, 972)


@pytest.mark.slow
def test_a_missing_heartbeat_is_one_bug_and_no_wrong_answer(result_of):
    (entry, failure), (other, _) = bug_entries.listed(result_of("tooz_1752225"))
    assert (failure.id, failure.mistake.name, other.claim) == ("fe84c069", mistakes.NO_HEARTBEAT, "timely")
    assert "told" not in entry.sentence
    assert "restart" not in entry.text()


@pytest.mark.live
@pytest.mark.slow
def test_a_lost_request_that_only_exposed_a_bug_is_not_marked_as_its_culprit(tmp_path):
    entry = bug_entries.entry_of(replayed("redis_py_489", tmp_path).failures[0], tmp_path)
    assert [row.at_fault for row in entry.diagram.rows if "(lost)" in row.text] == [False]
