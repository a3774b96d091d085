"""One bug is one finding, whatever exposed it, and no known bug hides another."""

import itertools
import shutil
import tempfile
from dataclasses import replace
from pathlib import Path

import msgspec
import pytest

from fencepost.basics.atomic_files import write_json
from fencepost.basics.exits import Exit
from fencepost.campaigns.locktest.judging.failure_marks import of_search
from fencepost.findings.replaced_cases import is_replaced
from fencepost.gates.suites.findings_update import conclude
from fencepost.gates.suites.summary import result_of
from fencepost.results.bugs.bug_marks import Basis, Mark
from fencepost.results.lock_test import CaseResult, LockTestResult, State
from fencepost.runs.analysis.result_entry import SuiteRun
from tests.fencepost.findings.filed_failures import (
    OVERLAP,
    built,
    outcome,
    replayed,
)
from tests.fencepost.findings.recorded_nights import runs_of
from tests.fencepost.locktest.recorded_locks import BROKEN
from tests.fencepost.suites.made_up_runs import Story, night

NO_OWNER = Mark(Basis.MISTAKE, "release without an owner check", "release", "free")
RACE = replace(NO_OWNER, what="check then act")
OUTAGE = Mark(Basis.WEAKNESS, "an outage", "held")
DISK = replace(OUTAGE, what="a disk fault")


def is_new(entries: list[SuiteRun], findings: Path) -> bool:
    """Return whether these runs fail `--fail-on new` among the stored `findings`, which stay as they are."""
    with tempfile.TemporaryDirectory() as copy:
        if findings.is_dir():
            shutil.copytree(findings, copy, dirs_exist_ok=True)
        summary, _ = conclude("mine", entries, Path(copy), {}, "", only_new=True, announce=False)
    return summary.exit is Exit.VIOLATED


@pytest.mark.parametrize(
    ("mark", "expected"),
    [
        (NO_OWNER, (0, 1)),
        (replace(NO_OWNER, function=""), (0, 1)),
        (replace(NO_OWNER, function="clean_up"), (1, 2)),
        (replace(NO_OWNER, call="acquire"), (1, 2)),
        (RACE, (1, 2)),
    ],
)
def test_a_further_id_is_known_by_its_mistake_and_place(mark, expected, failure, tmp_path):
    assert outcome(tmp_path, failure("paused", NO_OWNER)) == (1, 1)
    assert outcome(tmp_path, failure("delayed", mark, build="2")) == expected


@pytest.mark.parametrize(("first", "then"), list(itertools.product(range(4), repeat=2)))
def test_a_further_id_is_new_once_if_it_is_more_severe(first, then, failure, tmp_path):
    claims = "available", "answers", "fencing", OVERLAP
    night(tmp_path, failure("paused", NO_OWNER, claim=claims[first]))
    further = failure("delayed", NO_OWNER, claim=claims[then])
    assert outcome(tmp_path, further) == (int(then > first), 1)
    summary, found = night(tmp_path, further, only_new=True)
    assert (summary.exit, found.known[0].shown.claim) == (0, claims[max(first, then)])


def test_another_mistake_is_new_even_under_a_known_id_or_in_a_known_entry(failure, tmp_path):
    night(tmp_path, failure("delayed", NO_OWNER))
    assert is_new([failure("delayed", RACE, build="2")], tmp_path / "findings")
    assert outcome(tmp_path, failure("lost", RACE), failure("delayed", NO_OWNER, bug="lost")) == (1, 2)


def test_any_known_failure_ties_its_entry_to_the_finding(failure, tmp_path):
    night(tmp_path, failure("paused"))
    assert outcome(tmp_path, failure("delayed"), failure("paused", bug="delayed")) == (0, 1)
    assert outcome(tmp_path, failure("delayed"), failure("lost")) == (1, 2)


@pytest.mark.parametrize(("build", "expected"), [("1", (0, 1)), ("2", (1, 2))])
@pytest.mark.parametrize("searched", [False, True])
def test_another_weakness_of_a_cluster_is_new_on_other_code(searched, build, expected, failure, tmp_path):
    search = of_search(OVERLAP, safety=True)
    marks = OUTAGE, replace(search, basis=Basis.ENTAILED)
    night(tmp_path, failure("partition", *marks))
    further = failure("power", DISK, bug="partition", build=build)
    if searched:
        further = failure("search", search, claim="fencing", faults=("random",), build=build)
    assert outcome(tmp_path, failure("partition", *marks, build=build), further) == expected


def test_an_accepted_id_covers_only_the_milder_ids_of_its_finding(failure, tmp_path):
    runs = failure("paused", NO_OWNER), failure("delayed", NO_OWNER, claim="available")
    first, second = night(tmp_path, *runs)[1].known[0].latest_ids
    for ids, code, state in (([first], 0, "accepted"), ([second], 1, "ongoing"), ([first, second], 0, "accepted")):
        summary, found = night(tmp_path, *runs, accepting=ids)
        assert (summary.exit, found.state(found.known[0])) == (code, state)
        assert [result_of(entry).exit for entry, _ in found.runs(summary)] == [code]
    assert night(tmp_path, failure("lost", NO_OWNER), accepting=[first])[0].exit == 1


def test_stored_findings_of_one_bug_keep_their_histories(failure, tmp_path):
    night(tmp_path, failure("paused"), failure("delayed"))
    summary, found = night(tmp_path, failure("paused", NO_OWNER), failure("delayed", NO_OWNER), only_new=True)
    assert (summary.exit, [[one.seen for one in finding.nights] for finding in found.known]) == (0, [[1, 1]] * 2)


@pytest.mark.parametrize(
    ("build", "result", "state"),
    [
        ("3", {"passed": True}, "resolved"),
        ("2", {"passed": True}, "not seen"),
        ("1", {"passed": True}, "not seen"),
        ("3", {}, "not seen"),
        ("3", None, "not seen"),
        ("3", {"reproduced": True}, "ongoing"),
    ],
)
def test_only_a_replay_that_passes_on_new_code_fixes_a_bug(build, result, state, failure, tmp_path):
    (finding,) = night(tmp_path, failure("paused"))[1].new
    night(tmp_path, failure("paused", build="2"))
    clean = built(Story().run(tmp_path), build)
    cases = [CaseResult("paused", "pause", "", State.HELD)]
    test = LockTestResult("", "", "valid", 0, 1.0, "", {}, [], [], [], {"acquiring": ["SET"]}, cases)
    write_json(clean.folder / "test.json", msgspec.to_builtins(test))
    replays = {} if result is None else {finding.id: replayed(tmp_path, build, **result)}
    summary, found = night(tmp_path, clean, replays=replays)
    assert (found.known[0].state, summary.exit) == (state, int(state == "ongoing"))
    assert outcome(tmp_path, failure("paused", build="4")) == (int(state == "resolved"), 1)


RACED = "combined.renew-PEXPIRE.hold-request.longer-lease"
ATOMIC = ["renew", "renew.EVAL-799d.kill", "combined.renew-EVAL-799d.hold-request.longer-lease"]


@pytest.mark.parametrize(
    ("name", "requests", "ran", "not_run", "fixed"),
    [
        (RACED, ["EVAL 799d"], ATOMIC, [], True),
        (RACED, ["EVAL 799d"], ATOMIC, ["release.DEL.kill"], True),
        (RACED.replace("PEXPIRE", "woken-GET-2"), ["EVAL 799d"], ATOMIC, [], True),
        (RACED.replace("PEXPIRE", "woken-GET-2"), ["EVAL 799d", "GET #2"], ATOMIC, [], False),
        (RACED, ["EVAL 799d", "PEXPIRE"], ATOMIC, [], False),  # this seed did not draw it
        (RACED, ["EVAL 799d"], ATOMIC[:2], ATOMIC[2:], False),
        (RACED, ["EVAL 799d"], ATOMIC[:1], [], False),
        (RACED, [], ATOMIC, [], False),
        ("combined.renew.kill.rival-holds", ["EVAL 799d"], ATOMIC, [], False),
        ("combined.renew-expired.kill.rival-holds", ["EVAL 799d"], ATOMIC, ["renew-expired"], False),
    ],
)
def test_a_case_is_replaced_when_its_request_is_gone(name, requests, ran, not_run, fixed):
    cases = [CaseResult(one, "", f"title of {one}", State.HELD) for one in ran]
    protocol = {"title of renew": requests}
    test = LockTestResult("", "", "valid", 0, 1.0, "", {}, [], [], [], protocol, cases, left_out={"": not_run})
    assert is_replaced(name, test) is fixed


@pytest.mark.parametrize("state", list(State))
def test_only_a_case_that_passes_replaces_another(state):
    cases = [CaseResult("renew", "", "renewing", State.HELD), *(CaseResult(one, "", "", state) for one in ATOMIC[1:])]
    test = LockTestResult("", "", "valid", 0, 1.0, "", {}, [], [], [], {"renewing": ["EVAL 799d"]}, cases)
    assert is_replaced(RACED, test) is (state in (State.HELD, State.NOT_PROMISED))


@pytest.mark.slow
@pytest.mark.parametrize("locks", [list(BROKEN)[:4], list(BROKEN)], ids=["sample", "all"])
def test_no_planted_bug_hides_another(tmp_path, locks):
    runs = {name: runs_of(name, tmp_path / name) for name in locks}
    for known in locks:
        night(tmp_path / known, *runs[known])
        assert [name for name in locks if not is_new(runs[name], tmp_path / known / "findings")] == [known]


def test_a_search_reopens_a_fixed_bug_only_if_no_other_explains_its_violation(failure, tmp_path):
    unsafe = Mark(Basis.WEAKNESS, "random faults", "safety")
    names = []
    for build, own in zip("abcde", (OUTAGE, DISK, DISK, OUTAGE, None), strict=True):
        runs = [failure("search", unsafe, faults=("random",), repeatable=False, build=build)]
        if own is not None:
            runs.append(failure(own.what, own, replace(unsafe, basis=Basis.ENTAILED), build=build))
        (new,) = night(tmp_path, *runs)[1].new
        names.append(new.signature.situation)
        # Each bug is fixed before the next appears.
        assert night(tmp_path, replays={new.id: replayed(tmp_path, "2", passed=True)})[1].fixed
    assert names[:4] == [OUTAGE.what, DISK.what, DISK.what, OUTAGE.what]


def test_a_test_is_listed_once_for_each_bug_and_each_is_known_on_its_own(failure, tmp_path):
    (known,) = night(tmp_path, failure("paused", NO_OWNER))[1].new
    summary, found = night(tmp_path, failure("paused", NO_OWNER), failure("lost", RACE), only_new=True)
    assert [entry.known for entry, _ in found.runs(summary)] == [None, known.id]
    document = found.document(summary)
    assert (len(summary.entries), len(document["runs"]), document["exit_code"]) == (1, 2, 1)
