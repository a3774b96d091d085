"""An entry has the evidence of its run, and blames a server or a client only if that tells them apart."""

import json
from dataclasses import replace

import msgspec
import pytest

import checker
from checker import Options, Promises
from checker.timeline import Timeline
from cluster.wire.log import Record
from fencepost.basics.run_folder import RunFolder
from fencepost.results.diagnosis import culprit
from fencepost.results.diagnosis.blame import Blame
from fencepost.results.entries import run_entries
from fencepost.results.entries.bug_entry import CLIENT, SERVER, BugEntry
from fencepost.results.entries.descriptions import Recorded
from fencepost.results.entries.history_view import HistoryView
from fencepost.runs.analysis import bug_report
from tests.fencepost.diagnosis import fact_check
from tests.fencepost.diagnosis.cluster_histories import call, fault, grant, history, leader
from tests.fencepost.diagnosis.failovers import FAILOVER, PINNED, citing, diagnosis_of, finding_of

S = 10**9
PACKAGE, SERVER_2 = (
    {"kind": "package", "name": "driver", "version": "1.1"},
    {"kind": "server", "name": "srv", "version": "srv 2.0"},
)


@pytest.fixture
def folder(tmp_path):
    """The directory of a run of a user's adapter."""
    versions = {"subject": PACKAGE, "components": [PACKAGE, SERVER_2], "library": {"name": "mine", "shipped": False}}
    RunFolder(tmp_path).versions.write_text(json.dumps(versions))
    return RunFolder(tmp_path)


def described(finding, run, folder, promises=PINNED, wire=()):
    """Return the entry, which the independent test has found true, and a function that tests a changed one."""
    view = HistoryView.of(run.events, Options(promises=promises))
    entry = run_entries.entry_of(Recorded(finding, view, wire, folder))
    late = finding.details.late_renewal
    cited = [one.index for one in finding.operations] + [late] * (late is not None)
    raw = fact_check.Run(msgspec.to_builtins(run.events), msgspec.to_builtins(wire), cited, promises=promises.to_dict())

    def check(one):
        fact_check.check(msgspec.to_builtins(replace(one, diagram=None)), raw)

    check(entry)
    return entry, check


def short_grant(at_s, client, lease_s=3):
    return call(at_s, client, f"acquire lease_ms={lease_s * 1000}", "ok")


def refusals(client, *times_s):
    return [line for at_s in times_s for line in call(at_s, client, "acquire lease_ms=3000", "fail held")]


@pytest.mark.parametrize(("reply", "at_fault"), [(None, ""), ("200", SERVER), ("500", CLIENT)])
def test_a_node_without_a_majority_is_blamed_only_for_its_recorded_reply(folder, reply, at_fault):
    renewal = call(9, 1, "renew lease_ms=3000", "ok")
    run = history(
        leader(0, "n1"), short_grant(1, 1), fault("partition", "n1", 2), leader(4, "n2"), short_grant(8, 2), renewal
    )
    wire = [Record(0, 8_997_000_000, "request", "client-1", "n1", 1, "PUT")]
    wire.append(Record(1, 8_998_000_000, "reply", "client-1", "n1", 1, reply, 0))
    entry, _ = described(finding_of(run, "mutual-exclusion", PINNED), run, folder, wire=wire if reply else ())
    assert entry.at_fault == at_fault
    assert bool(entry.fix) == bool(at_fault)
    title = bug_report.title(folder, replace(entry, sentence="Two holders")).partition(": ")[0]
    assert (title.index("srv 2.0") < title.index("driver 1.1")) == (at_fault == SERVER)


@pytest.mark.parametrize("evidence", ["grant", "control-lock"])
def test_a_grant_that_was_still_alive_is_not_called_lost(folder, evidence):
    run = history(*FAILOVER, call(9.5, 3, "release", "ok"), refusals(2, 10))
    finding = finding_of(run, "mutual-exclusion", PINNED)
    entry, _ = described(replace(finding, data={**finding.data, "witness": {"evidence": evidence}}), run, folder)
    assert entry.diagnosis == "lost grant", "bug IDs and stored scenarios depend on it"
    assert (entry.sentence.startswith("Lost"), bool(entry.cause)) == (evidence != "grant",) * 2


@pytest.mark.parametrize(
    ("faults", "at_fault"), [(fault("kill", "n1 n2 n3", 2, 3), SERVER), (fault("pause", "n2", 0.1, 0.2), "")]
)
def test_a_step_that_failed_on_a_stuck_lock_is_named_after_the_lease(folder, faults, at_fault):
    run = history(leader(0, "n1"), short_grant(1, 1), faults, refusals(2, 10, 16))
    entry, check = described(citing("asserted", run.operations[-1]), run, folder)
    assert (entry.diagnosis, entry.at_fault, entry.cause) == ("lease did not end", at_fault, "")
    with pytest.raises(AssertionError):
        check(replace(entry, sentence=entry.sentence.replace("15.0 s", "17.0 s")))


@pytest.mark.parametrize("length", [10, 60, 96])
def test_an_issue_s_heading_has_the_software_and_the_whole_sentence(folder, length):
    entry = BugEntry("available", "x" * length, when="after the stop and restart of n1")
    title = bug_report.title(folder, entry)
    assert (entry.sentence in title, "srv" in title, entry.when in title) == (True, True, length < 60)


def test_a_fault_has_its_size(folder):
    run = history(
        grant(1, 1), fault("delay", "n1", 2, delay=[50, 200]), fault("disk-slow", "n2", 3, slow_ms=75), grant(9, 2)
    )
    entry, check = described(finding_of(run, "mutual-exclusion", PINNED), run, folder)
    assert all(size in text for size in ("50 to 200 ms", "75 ms") for text in (entry.when, str(entry.steps)))
    for changed in (
        {"when": entry.when.replace("75", "76")},
        {"steps": [one.replace("200 ms", "300 ms") for one in entry.steps]},
    ):
        with pytest.raises(AssertionError):
            check(replace(entry, **changed))


@pytest.mark.parametrize("is_story", [True, False])
def test_other_locks_are_shown_in_a_story_and_under_load_from_the_failing_client_s_last_answer(folder, is_story):
    load = [] if is_story else [grant(3.1 + number / 50, 3, key=f"load{number}") for number in range(9)]
    failed = call(3, 1, "acquire", "info", "third")
    others = grant(1, 1, key="first"), grant(2, 1, key="second"), grant(3.5, 2, key="unrelated")
    run = history(
        *others, *load, failed, call(3.7, 1, "acquire thread=2", "info", "unrelated"), call(4, 5, "acquire", "info")
    )
    finding = replace(citing("asserted", run.operations[-1]), message="the step last expects granted")
    view = HistoryView.of(run.events, Options(promises=PINNED))
    entry = run_entries.entry_of(Recorded(finding, view, (), folder))
    shown = [key in str(entry.steps) for key in ("first", "second", "third", "unrelated")]
    assert shown == [is_story, True, True, is_story]
    assert "step" not in bug_report.title(folder, entry)


def test_the_readers_that_still_hold_the_lock_are_counted(folder):
    readers = [call(at_s, client, "acquire shared=true", "ok") for client, at_s in enumerate((1, 2, 3))]
    run = history(
        *readers,
        call(3.5, 1, "release", "ok"),
        grant(4, 1, key="other"),
        call(5, 3, "acquire shared=true", "fail held"),
    )
    entry, check = described(
        citing("asserted", run.operations[-1]), run, folder, Promises(lease="session", shared=True)
    )
    assert any(step.endswith(": 0, 2") for step in entry.steps)
    with pytest.raises(AssertionError):
        check(replace(entry, steps=[step.replace(": 0, 2", ": 0, 1") for step in entry.steps]))


def test_a_hung_call_has_its_stack_and_no_line_is_blamed(folder):
    stack = [["/env/site-packages/driver/io.py", 9, "read"], ["/env/site-packages/driver/lock.py", 4, "acquire"]]
    hung = {"type": "info", "error": "no answer within 20 s", "value": {"reason": "no-answer", "stack": stack}}
    events = list(history(call(5, 1, "acquire", "info")).events)
    run = checker.History.of([*events[:-1], msgspec.structs.replace(events[-1], **hung)])
    entry, check = described(citing("asserted", run.operations[-1]), run, folder)
    assert ("driver/io.py:9" in entry.text(), entry.at_fault) == (True, "")
    with pytest.raises(AssertionError):
        check(replace(entry, more=[(row, text.replace(":9", ":8")) for row, text in entry.more]))


@pytest.mark.parametrize(("granted_s", "has_cause"), [(1.99, True), (2.008, False)])
def test_a_write_that_began_during_a_cut_was_not_confirmed_before_it(granted_s, has_cause):
    run = history(grant(granted_s, 1), fault("partition", "n1", 2), grant(5, 2))
    assert bool(diagnosis_of(finding_of(run, "mutual-exclusion", PINNED), run, PINNED).cause) == has_cause


@pytest.mark.parametrize(("elected", "is_said"), [([], True), (leader(4, "n2"), False)])
def test_an_outage_names_the_restart_and_the_unchanged_leader_and_blames_no_client(folder, elected, is_said):
    loading = call(27, 2, "acquire", "info raised BusyLoadingError")
    run = history(
        leader(0, "n1"), grant(1, 1), call(1.5, 1, "release", "ok"), fault("kill", "n1", 2, 3), elected, loading
    )
    finding = replace(citing("asserted", run.operations[-1]), faults=tuple(Timeline.of(run.events).faults))
    entry, _ = described(finding, run, folder)
    assert ("restart of n1" in entry.when, "leader" in entry.when, "client 1" in entry.sentence) == (
        True,
        is_said,
        False,
    )
    assert culprit.find(Blame(finding, run, (), 4)) is None
