"""A request is blamed for what its reply shows, in the order in which the server answered."""

from dataclasses import replace

import pytest

from checker import Options
from fencepost.results.diagnosis import culprit, mistakes
from fencepost.results.entries.bug_entry import AMID_MAX
from fencepost.results.entries.descriptions import Conclusions, Recorded, describe
from fencepost.results.entries.history_view import HistoryView
from tests.fencepost.diagnosis import proofs
from tests.fencepost.diagnosis.cluster_histories import fault, history, leader
from tests.fencepost.diagnosis.cluster_histories import grant as granted_at
from tests.fencepost.diagnosis.failovers import PINNED, diagnosis_of, finding_of
from tests.fencepost.locktest.constructed_runs import EXPIRED, STUCK, blame, grant

EXCLUSION = "mutual-exclusion"


def entry_of(found):
    run = Recorded(found.finding, HistoryView.of(found.history.events, Options()), found.wire)
    entry = describe(found.finding.claim, Conclusions(mistake=mistakes.recognize(found), blame=found), run)
    proofs.check(entry, found.history, Options())
    return entry


def test_a_slow_removal_is_blamed_and_not_its_victim():
    takeover = "> 1 symlink+KEY EEXIST; > 1 readlink+KEY done; > 1 unlink+KEY done; > 1 symlink+KEY done"
    steps = (
        f"2 acquire k; > 2 readlink+KEY done; held 2 unlink+KEY; 3 acquire k; 1 acquire k lease_ms=9000; {takeover};"
        " 1 ok; delivered 2 unlink+KEY done; > 3 symlink+KEY done; 3 ok; 2 fail held"
    )
    held = blame(EXCLUSION, steps, on_files=True)
    slow = [record for record in held.wire if record.kind in ("request", "reply")]
    found = type(held)(held.finding, held.history, slow, 4)
    assert (mistakes.recognize(found).name, culprit.find(found).request.client) == (mistakes.CHECK_THEN_ACT, "client-2")
    assert any("client 2" in step for step in entry_of(found).brief.steps)


@pytest.mark.parametrize(("reply", "blamed"), [("1", "DEL"), ("0", None)])
def test_a_delayed_request_that_was_refused_is_not_blamed(reply, blamed):
    other_thread = "4 acquire k lease_ms=9000 thread=1; > 0 SET@2 OK; 4 ok"
    steps = f"0 acquire k; held 0 SET; {other_thread}; delivered 0 SET nil; > 0 DEL {reply}; > 0 SET OK; 0 ok"
    found = blame(EXCLUSION, f'nemesis phase {{"name": "main", "clients": 4}}; {steps}')
    at_fault = culprit.find(found)
    assert (at_fault and at_fault.request.label) == blamed
    assert [len(evidence.requests) for evidence in entry_of(found).evidence] == [1, 3]


@pytest.mark.parametrize("is_late", [True, False])
def test_a_renewal_under_way_is_late_only_if_its_request_was(is_late):
    between = f"held 0 SET; {grant(1)}; delivered 0 SET OK" if is_late else f"> 0 SET OK; {grant(1)}"
    found = blame(EXCLUSION, f"{grant(0, 500)}; 0 renew k lease_ms=9000; {between}; 0 ok")
    entry = entry_of(found)
    assert (found.details.lease_left_s, bool(entry.cause), "after losing" in entry.sentence) == (None, is_late, is_late)


def test_a_release_that_is_refused_after_the_second_grant_is_part_of_the_proof():
    found = blame(
        "leases",
        "0 acquire k lease_ms=9000; 0 ok 1; 0 release k 1; 1 acquire k; 1 ok 2; 0 fail not-held",
        tokens="per-key",
    )
    entry = entry_of(found)
    assert {call.index for call in found.history.operations[:2]} <= proofs.marked(entry)
    assert "no answer yet" not in entry.text()


def with_calls_amid_the_proof(count):
    noise = "; ".join(f"2 acquire k; > 2 TRY{number} nil; 2 fail held" for number in range(count))
    return entry_of(blame(EXCLUSION, f"{EXPIRED}; {grant(1)}; {noise}; {grant(3)}"))


def test_a_summary_without_a_cause_keeps_the_few_calls_amid_its_proof():
    entry = with_calls_amid_the_proof(AMID_MAX)
    assert sum("client 2" in step for step in entry.brief.steps) == AMID_MAX
    assert len(replace(entry, cause="known").brief.steps) == 2


def test_a_summary_has_the_proof_and_leaves_the_other_calls_to_the_whole_entry():
    entry = with_calls_amid_the_proof(AMID_MAX + 1)
    assert (len(entry.brief.steps), len(entry.steps)) == (2, AMID_MAX + 4)
    assert ["client 2" in text for text in ("".join(entry.lines()), entry.text(), entry.markdown())] == [
        False,
        True,
        True,
    ]


def test_a_node_that_loses_its_unsynced_data_is_killed_after_its_last_grant():
    run = history(leader(0, "n1"), granted_at(5.007, 1), fault("disk-lose-unsynced", "n1", 5, 6), granted_at(9, 2))
    seen = diagnosis_of(finding_of(run, EXCLUSION, PINNED), run, PINNED).seen
    assert ("granted" in seen[1][1], "killed" in seen[2][1]) == (True, True)


def test_the_call_that_removed_a_holder_s_file_is_shown_although_it_ended_later():
    first, second = (f"{client} acquire k lease_ms=9000; > {client} symlink+KEY done; {client} ok" for client in (1, 3))
    found = blame(EXCLUSION, f"2 acquire k; {first}; > 2 unlink+KEY done; {second}; 2 fail held", on_files=True)
    assert any("client 2" in step for step in entry_of(found).brief.steps)


@pytest.mark.parametrize(
    ("exchange", "is_blamed"), [("EVAL 1", True), ("UPDATE rows", True), ("EVAL nil", False), ("POST 200", False)]
)
def test_a_foreign_release_is_blamed_only_if_its_reply_shows_a_change(exchange, is_blamed):
    entry = entry_of(blame(EXCLUSION, f"{EXPIRED}; {grant(1)}; 0 release k; > 0 {exchange}; 0 ok; {grant(2)}"))
    assert {entry.request is not None, *map(bool, (entry.cause, entry.fix, entry.at_fault))} == {is_blamed}
    assert any("client 0 releases" in step for step in entry.brief.steps)


def test_the_fix_of_a_late_renewal_also_fits_a_script_that_checks_a_shared_owner():
    steps = f"{grant(0, 500)}; 0 renew k lease_ms=9000; held 0 EVAL; {grant(1)}; delivered 0 EVAL 1; 0 ok"
    assert "its own grant" in entry_of(blame(EXCLUSION, steps)).fix


def test_a_foreign_release_comes_with_its_grant_and_presumes_no_missing_check():
    entry = entry_of(blame(EXCLUSION, f"{EXPIRED}; {grant(1)}; 0 release k; > 0 DELETE ok; 0 ok; {grant(2)}"))
    assert ("client 0 acquires" in entry.steps[0], entry.evidence[0].context) == (True, False)
    assert (bool(entry.fix), "check" in entry.fix + entry.docs) == (True, False)


@pytest.mark.parametrize(("writes", "blamed"), [("SET OK", "SET"), ("PUT 200", "PUT"), ("PUT 200; > 0 POST 200", None)])
def test_of_an_overtaken_call_only_the_write_that_took_the_lock_is_blamed(writes, blamed):
    steps = f"0 acquire k; held 0 BLPOP; delivered 0 BLPOP list; {grant(1)}; > 0 {writes}; 0 ok"
    at_fault = culprit.find(blame(EXCLUSION, steps))
    assert (at_fault and at_fault.request.label) == blamed


def test_a_later_renewal_is_no_part_of_the_proof_of_a_stuck_lock():
    found = blame("available", f"{EXPIRED}; {STUCK}; 0 renew k lease_ms=9000; 0 ok")
    first, *_, renewal = found.history.operations
    assert {first.index, renewal.index} & set(entry_of(found).cited) == {first.index}
