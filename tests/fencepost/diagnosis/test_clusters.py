"""What is named as the first thing that went wrong in a cluster, and when advice is given."""

import lzma
import re
from dataclasses import replace
from pathlib import Path

import msgspec
import pytest

import checker
from checker import Options, Promises
from cluster.wire.log import Record
from fencepost.results.diagnosis import clusters
from fencepost.results.entries import bug_entry, run_entries
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.entries.descriptions import Recorded
from fencepost.results.entries.history_view import HistoryView
from tests.fencepost.diagnosis.cluster_histories import (
    call,
    denied,
    fault,
    grant,
    history,
    leader,
)
from tests.fencepost.diagnosis.failovers import FAILOVER, PINNED, SURVIVES, citing, diagnosis_of, finding_of
from tests.fencepost.report.renewing import explain_finding

ROAMING = Promises(survives=SURVIVES, clock="monotonic")


def diagnosed(*parts, claim="mutual-exclusion", promises=PINNED):
    run = history(*parts)
    if any(one.token is not None for one in run.operations):
        promises = Promises(tokens="per-key", survives=SURVIVES, connects_to=promises.connects_to)
    return diagnosis_of(finding_of(run, claim, promises), run, promises)


def test_a_grant_that_dies_with_its_leader_calls_for_a_majority():
    found = diagnosed(*FAILOVER)
    assert (found.name, found.origin) == ("lost grant", 2)
    assert found.when == "n1, the leader, was killed 43 ms after it confirmed; n3 took over"
    assert "a majority has stored it" in found.fix
    assert [round(time / 1e9, 3) for time, _ in found.seen] == [0, 5, 5.043, 8, 9]


@pytest.mark.parametrize("leaders", [[], [leader(0, "n1"), leader(18, "n3")]])
@pytest.mark.parametrize("earlier_ends_s", [2, 16])
def test_the_fault_after_the_grant_is_blamed_and_not_an_earlier_one(leaders, earlier_ends_s):
    faults = fault("kill", "n2", 1, earlier_ends_s), fault("kill", "n1 n3", 5.04, 7)
    found = diagnosed(leaders, *faults, grant(5, 3), denied(26, 3), claim="answers", promises=ROAMING)
    assert (found.name, "n2" in found.when, "40 ms" in found.when) == ("lost grant", False, True)
    assert (bool(found.cause), found.fix) == (True, "")  # a restarted node may have the grant in its log
    assert "n3" not in found.summary  # the driver chose its own node


@pytest.mark.parametrize(("claim", "token"), [("mutual-exclusion", ""), ("fencing", 4)])
def test_a_leader_that_confirms_alone_is_named_whichever_node_its_client_was_given(claim, token):
    events = leader(0, "n1"), fault("partition", "n1", 1, 30), grant(2, 2, token), leader(12, "n3"), grant(14, 1, token)
    found = diagnosed(*events, claim=claim, promises=ROAMING)
    assert (found.name, found.summary.split()[0], found.origin) == ("lost grant", "n1", 4)
    assert "no other node" in found.cause
    assert found.when.startswith("n1, the leader, was cut off")


def test_a_deposed_leader_that_grants_served_without_a_majority():
    found = diagnosed(leader(0, "n1"), fault("partition", "n1", 1, 30), leader(3, "n2"), grant(6, 2), grant(9, 1))
    assert (found.name, found.summary.split()[0]) == ("served without a majority", "n1")


@pytest.mark.parametrize("failure", [[], fault("kill", "n2", 7, 7.5)])
def test_a_deposed_leaders_second_grant_shows_no_loss(failure):
    cut = fault("partition", "n1", 1, 8)
    found = diagnosed(leader(0, "n1"), cut, leader(3, "n2"), grant(5, 2), failure, leader(8.05, "n1"), grant(8.1, 1))
    assert (found.name, found.sentence.partition(":")[0]) == ("lost grant", "Two holders")


def test_a_release_can_be_lost_too():
    refusals = [line for at_s in range(9, 40) for line in call(at_s, 3, "acquire wait_ms=0", "fail held")]
    events = leader(0, "n1"), grant(2, 1, 1), call(5, 1, "release 1", "ok"), fault("kill", "n1", 5.02), leader(8, "n3")
    found = diagnosed(*events, refusals, claim="linearizable")
    assert (found.name, "majority" in found.fix) == ("lost release", True)


#: Runs that resemble an unreplicated grant, and may have another cause.
LOOKALIKES = {
    "the grant was old": (grant(2, 1), fault("kill", "n1", 5), leader(8, "n3"), grant(9, 3)),
    "a follower failed": (grant(5, 1), fault("kill", "n2", 5.04), grant(9, 3)),
    "the new leader knew it": (*FAILOVER[1:], call(8.5, 2, "acquire", "fail held")),
    "the counter went on": (grant(5, 1, 7), fault("kill", "n1", 5.04), leader(8, "n3"), grant(9, 3, 8)),
    "another client released": (*FAILOVER[1:], call(8.5, 2, "release", "ok")),
    "a disk was damaged": (*FAILOVER[1:], fault("disk-flip", "n3", 1, 2)),
    "a bystander's clock was wrong": (fault("clock", "n2", 1, clock="wall", jump=10**11), grant(5, 1), grant(6, 3)),
}


@pytest.mark.parametrize("name", LOOKALIKES)
def test_no_fix_is_given_without_evidence(name):
    run = history(leader(0, "n1"), *LOOKALIKES[name])
    grants = [one for one in run.operations if (one.f, one.outcome) == ("acquire", "ok")]
    finding = citing("mutual-exclusion", *grants)
    found = clusters.diagnose(finding, run, PINNED)
    assert found is None or not found.fix


@pytest.mark.parametrize("earlier", [[], fault("kill", "n3", 1, 2), fault("partition", "n3", 1, 2)])
def test_a_repeated_token_of_a_released_lock_has_no_cause_if_an_earlier_fault_may_have_reset_the_counter(earlier):
    turn = grant(5, 1, 7), call(5.02, 1, "release 7", "ok")
    failover = fault("kill", "n1", 5.04), leader(8, "n3"), grant(9, 3, 7)
    found = diagnosed(leader(0, "n1"), earlier, *turn, *failover, claim="fencing")
    assert bool(found.cause) is not bool(earlier)


def test_a_lock_that_a_restart_of_all_nodes_loses_needs_a_disk():
    found = diagnosed(leader(0, "n1"), grant(2, 1), fault("kill", "n1 n2 n3", 5, 6), grant(9, 3))
    assert (found.name, "on disk" in found.fix, "majority" in found.fix) == ("lost grant", True, False)


def test_a_recorded_search_of_mongodb_with_w1_lost_a_grant_in_the_pause_of_its_leader(tmp_path):
    recording = Path(__file__).with_name("mongodb-w1-search.jsonl.xz")
    (tmp_path / "history.jsonl").write_bytes(lzma.decompress(recording.read_bytes()))
    run = checker.read(tmp_path / "history.jsonl")
    promises = Promises(tokens="per-key", survives=SURVIVES, clock="wall", connects_to="any")
    found = clusters.diagnose(finding_of(run, "answers", promises), run, promises)
    assert (found.name, found.summary.split()[0], "majority" in found.fix) == ("lost grant", "mongo2", True)
    assert found.when.startswith("mongo2, the leader, was paused")


def test_a_lease_that_ends_with_a_clock_jump_needs_a_monotonic_clock():
    found = diagnosed(leader(0, "n1"), grant(2, 1), fault("clock", "n1", 3, clock="wall", jump=60 * 10**9), grant(4, 3))
    assert (found.name, "forward by 60 s" in found.when, "monotonic" in found.fix) == ("lease ended early", True, True)


@pytest.mark.parametrize(("token", "explained"), [(1, True), (2, False)])
def test_a_token_that_goes_back_has_a_cause_only_if_the_counter_began_again(token, explained):
    used = [line for n in (1, 2, 3) for line in (*grant(n, 1, n), *call(n + 0.5, 1, f"release {n}", "ok"))]
    found = diagnosed(leader(0, "n1"), used, fault("kill", "n1 n2 n3", 5, 6), grant(9, 3, token), claim="fencing")
    assert (found.name, bool(found.cause)) == ("token went back", explained)


@pytest.mark.parametrize("restart_s", [8, 11.5], ids=["the leader counted on", "at once"])
@pytest.mark.parametrize("promises", [PINNED, ROAMING])
def test_a_token_that_a_restarted_follower_repeats_is_not_blamed_on_the_leader(restart_s, promises):
    used = [line for n in (1, 2, 3) for line in (*grant(3 * n, 2, n), *call(3 * n + 0.5, 2, f"release {n}", "ok"))]
    found = diagnosed(
        leader(0, "n2"), used, fault("kill", "n1", 4, restart_s), grant(12, 1, 2), claim="fencing", promises=promises
    )
    assert "n1" in found.when
    assert "n2" not in found.seen[-1][1]
    assert "n2 granted" not in found.summary


def test_diverged_replicas_name_the_faults_since_they_agreed():
    run = history(fault("pause", "n1", 1, 2), grant(3, 1), fault("kill", "n2", 5, 6), grant(9, 3, key="b"))
    data = {"nodes": ["n1", "n2"], "position": 9, "read_s": 9.0, "between": [6, 12]}
    found = clusters.diagnose(checker.Finding("agreement", checker.Verdict.INVALID, "", data=data), run)
    assert (found.name, found.when, found.cause) == ("replicas diverged", "n2 was killed", "")


def test_the_diagram_has_no_lane_for_the_load_on_other_locks():
    load = (grant(1 + number / 10, 2, key=f"other{number}") for number in range(9))
    run = history(*FAILOVER, *load, fault("client-pause", "client-2", 6, 7))
    view = HistoryView.of(run.events, Options(promises=PINNED))
    wire = [Record(0, 4_997_000_000, "request", "client-1", "n1", 1, "PUT")]
    drawn = run_entries.entry_of(Recorded(finding_of(run, "mutual-exclusion", PINNED), view, wire)).diagram
    assert drawn.clients == ["client 1", "client 3"]


@pytest.mark.parametrize(("promises", "node"), [(PINNED, "n2"), (replace(ROAMING, connects_to="any"), "n1")])
def test_the_steps_name_the_leader_if_the_client_chose_its_own_node(promises, node):
    run = history(leader(0, "n1"), grant(5, 2), *FAILOVER[2:])
    finding = finding_of(run, "mutual-exclusion", promises)
    told = explain_finding(finding.claim, finding, run.events, Options(promises=promises))
    assert re.search(f"(through|by) {node}", next(step.what for step in told.steps if "granted" in step.what))


def test_an_entry_keeps_its_diagnosis_and_an_earlier_one_still_opens(tmp_path):
    entry = bug_entry.diagnosed(diagnosed(*FAILOVER), BugEntry("mutual-exclusion", "two holders"))
    assert [label for label, _ in entry.rows() if label] == ["Seen", "When", "Cause", "Fix", "Docs"]
    bug_entry.write(tmp_path, [entry])
    assert bug_entry.read(tmp_path) == [entry]
    earlier = {
        "claim": "fencing",
        "sentence": "x",
        "diagram": {"clients": ["client 0"], "rows": [{"time": 1, "lane": 0, "text": "y"}]},
    }
    (tmp_path / bug_entry.FILE).write_bytes(msgspec.json.encode([earlier]))
    assert "y" in bug_entry.read(tmp_path)[0].text()


@pytest.mark.parametrize(("asked_s", "answered_s", "blamed"), [(4.995, 5.5, False), (4.995, 9, True), (8, 9, True)])
def test_a_call_that_began_while_a_fault_was_injected_counts_only_if_it_was_held_up(asked_s, answered_s, blamed):
    cut = fault("partition", "n1", 4.99, 30)
    run = history(grant(2, 2), cut, (asked_s, "1 acquire k lease_ms=60000"), (answered_s, "1 ok"))
    found = clusters.diagnose(citing("mutual-exclusion", *run.operations), run, PINNED)
    assert (found is not None and found.name == "served without a majority") == blamed


#: What happens between two grants of one token, of which n2 has missed the first, and whether n2 is to blame.
RETURNS = {
    "it returns": (fault("kill", "n2", 1, 6), True),
    "it stays away": (fault("kill", "n2", 1), False),
    "another restarts too": ([*fault("kill", "n2", 1, 6), *fault("kill", "n3", 7, 8)], False),
    "another had restarted": ([*fault("kill", "n3", 0.1, 0.5), *fault("kill", "n2", 1, 6)], False),
    "it may have granted alone": (fault("partition", "n2", 1, 6), False),
}


@pytest.mark.parametrize("name", RETURNS)
def test_a_node_that_missed_a_grant_is_blamed_only_if_nothing_else_can_have_lost_it(name):
    faults, blamed = RETURNS[name]
    events = grant(3, 1, 5), call(4, 1, "release 5", "ok"), grant(9, 1, 5)
    found = diagnosed(faults, *events, claim="fencing", promises=ROAMING)
    assert (found.cause.startswith("n2 had missed"), found.fix) == (blamed, "")


@pytest.mark.parametrize("others_expire", [True, False])
def test_an_endless_lease_is_blamed_on_the_new_leader_only_if_others_ended(others_expire):
    others = [*grant(1, 1, key="a"), *grant(70, 2, key="a")] if others_expire else []
    failover = leader(0, "n1"), grant(80, 1), fault("kill", "n1", 85), leader(88, "n3")
    run = history(others, *failover, *(call(at_s, 3, "acquire", "fail held") for at_s in (200, 210)))
    found = clusters.diagnose(citing("available", run.operations[-3], run.operations[-1]), run, PINNED)
    assert (found.name, bool(found.cause), bool(found.fix)) == ("lease did not end", others_expire, others_expire)


def test_a_slow_service_is_not_called_stuck():
    data = {"slow": "recovery", "measured": "after 52 s", "advice": "declare 60s", "index": 9}
    finding = checker.Finding("recovery", checker.Verdict.INVALID, "", data=data)
    found = clusters.diagnose(finding, history(leader(0, "n1"), fault("kill", "n1", 5)))
    entry = bug_entry.diagnosed(found, BugEntry("recovery", ""))
    assert (entry.diagnosis, entry.hint, entry.cause) == ("late recovery", "declare 60s", "")


def test_a_counter_is_not_blamed_for_grants_that_a_node_had_missed():
    used = [*grant(2, 1, 1), *call(2.5, 1, "release 1", "ok")]
    faults = fault("kill", "n3", 1, 4), fault("kill", "n1 n2 n3", 5, 6)
    found = diagnosed(leader(0, "n1"), used, *faults, grant(9, 3, 1), claim="fencing")
    assert (found.name, found.cause) == ("token went back", "")


@pytest.mark.parametrize(("answer", "name"), [("ok", "token went back"), ("fail not-held", "lost grant")])
def test_a_repeated_token_is_no_lost_grant_if_the_new_leader_honoured_the_first(answer, name):
    crash = grant(5, 1, 1), fault("kill", "n1", 5.04, 7), leader(6, "n3")
    found = diagnosed(leader(0, "n1"), *crash, call(8, 1, "release 1", answer), grant(9, 3, 1), claim="fencing")
    assert found.name == name


def test_a_repeated_token_is_no_lost_grant_if_the_new_leader_refused_a_rival():
    failover = grant(5, 1, 1), fault("pause", "n1", 5.04, 8), leader(6, "n3"), call(7, 2, "acquire", "fail held")
    found = diagnosed(leader(0, "n1"), *failover, call(8.5, 1, "release 1", "ok"), grant(9, 3, 1), claim="fencing")
    assert found.name == "token went back"
