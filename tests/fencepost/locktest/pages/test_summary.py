"""What a newcomer reads about a recorded test: the summary, the diagram, and the commands that it prints."""

import re
import shlex
import subprocess
import sys
from unittest import mock

import msgspec
import pytest
from msgspec.structs import replace

from checker.history import History
from fencepost.basics import vocabulary
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.cases import requirements
from fencepost.campaigns.locktest.pages import bug_entries, html_report, summary
from fencepost.output import markdown
from fencepost.results import lock_test
from fencepost.results.diagnosis import mistakes
from fencepost.results.lock_test import FILE
from tests.checker import script
from tests.fencepost import printed
from tests.fencepost.locktest.replay import replayed
from tests.fencepost.typed import fencepost


@pytest.fixture(scope="module")
def found(tmp_path_factory):
    """Return the stored test of a lock that checks the owner neither in its release nor in its renewal."""
    (folder := tmp_path_factory.mktemp("a store") / "test" / "2026-01-01T00-00-00Z").mkdir(parents=True)
    test = replayed("rq-scheduler", folder)
    (folder / FILE).write_bytes(msgspec.json.encode(test))
    for failure in test.failures:
        RunFolder(folder / failure.folder).repro.touch()
    return test, folder


def assert_fits(lines):
    """Each bug may add a short proof to the screen that the rest must fit."""
    proofs = [proof.count("\n") for proof in re.findall(r"(?m)^ +Seen:.*\n(?: {11}.*\n)*", "\n".join(lines))]
    assert max(proofs, default=0) <= 10
    assert len(lines) - sum(proofs) <= 40
    assert [line for line in lines if len(line) > 100] == []
    assert any(line.startswith("1. ") for line in lines[:5])
    assert [line for line in lines if "VALID" in line] == lines[-1:]


def test_bugs_come_first_and_the_verdict_once_and_last(found):
    assert_fits(list(printed.of_test(replace(found[0], folder="store/test/now")).splitlines()))


@pytest.mark.slow
def test_the_summary_of_celery_once_fits_a_screen(tmp_path):
    command = [sys.executable, "-c", "from fencepost import cli; cli.main()", "test", "celery-once"]
    output = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False).stdout
    assert_fits(output[output.index("celery-once on redis") :].splitlines())


def test_every_format_has_the_same_words(found):
    test, folder = found
    for text in (printed.of_test(test), markdown.page(summary.of(test, drawn=True)), html_report.render(test, folder)):
        wanted = (test.tally, *(word for one in test.failures for word in (one.id, vocabulary.FIXES[one.mistake.name])))
        assert [word for word in wanted if word not in text] == []
        assert not re.search(r"is broken|\d held,|>held<|\| held|not promised", text)
    assert vocabulary.FIXES.keys() >= mistakes.RULES.keys()


def test_a_caveat_precedes_the_verdict(found):
    passed = next(one for one in found[0].cases if one.state is lock_test.State.HELD)
    green = replace(
        found[0], verdict="valid", failures=[], problems=[], left_out={}, cases=[replace(passed, starved=True)]
    )
    above, _, last = printed.of_test(replace(green, reruns=[])).rpartition("\n")
    assert ("CPU" in above, last.startswith("VALID")) == (True, True)


@pytest.mark.parametrize(("verbose", "shown"), [(False, [1, 2, 6]), (True, [1, 2, 3, 4, 5, 6])])
def test_a_summary_names_the_nearest_callers_and_the_outermost(found, verbose, shown):
    frames = tuple(lock_test.Frame("lock.py", line, "call", "") for line in range(7))
    failure = replace(found[0].failures[0], source=lock_test.Source("sent DEL", frames))
    text = printed.of_test(replace(found[0], failures=[failure]), verbose=verbose)
    assert list(map(int, re.findall(r"called from lock.py:(\d)", text))) == shown


def test_a_message_cannot_pass_for_a_verdict_or_a_ci_command(found):
    failure = replace(found[0].failures[0], message="x\nVALID: \x1b[2J" + " ::error::x" * 30)
    text = printed.of_test(replace(found[0], failures=[failure]))
    assert not re.search(r"(?m)^VALID|^\s*::|\x1b", text)


def test_the_printed_command_finds_its_case(found):
    test, folder = found
    for failure in test.failures:
        words = shlex.split(bug_entries.shown(failure, test).replay)[2:]
        with mock.patch("fencepost.runs.runner.load", side_effect=UserError) as load:
            fencepost("repro", *words)
        assert load.call_args.args == (folder / failure.folder / "repro.yaml",)
        explained = fencepost("explain", *words)
        assert (explained.returncode, "[AT FAULT]" in explained.stdout) == (1, True)
    assert fencepost("repro", "f0000000", *words[1:]).returncode == 254


@pytest.mark.parametrize(("number", "request_", "holders"), [(0, "DEL", (1, 2)), (1, "EXPIRE", (0, 1))])
def test_the_diagram_marks_the_lease_the_request_and_the_overlap(found, number, request_, holders):
    failure = found[0].failures[number]
    rows = bug_entries.entry_of(failure, found[1]).diagram.rows
    assert [(row.lane, row.holders) for row in rows if row.text == "lease may end"] == [(0, ())]
    assert [(row.text.split()[0], row.lane, row.holders) for row in rows if row.at_fault] == [(request_, 0, (1,))]
    assert {row.holders for row in rows if row.overlap} == {holders}


@pytest.mark.parametrize(
    ("before", "reason"),
    [("0 ok\n@ 5.7", "lease had ended"), ("0 info raised", "had failed"), ("0 ok", "it acquired the lock")],
)
def test_a_rival_that_found_the_lock_free_does_not_read_as_a_second_holder(before, reason, tmp_path):
    events = script.events(f'@ 1.8\n0 acquire k lease_ms=3000\n{before}\n1 acquire k lease_ms=3000 step="rival"\n1 ok')
    assert reason in requirements.refused("rival", "a rival")(requirements.Evidence(History.of(events), None, tmp_path))


def test_the_diagram_shows_a_delayed_request_when_it_arrives(tmp_path):
    (failure,) = replayed("GetThenDelete", tmp_path, only=("release.DEL.hold-request",)).failures
    rows = bug_entries.entry_of(failure, tmp_path).diagram.rows
    assert [(row.text.split()[0], row.holders) for row in rows if row.at_fault] == [("DEL", (1,))]


def test_plain_words_keep_two_locks_apart_and_leave_paths_alone():
    text = "EVAL fab5 freed lock c7-k1 and c7-k2 in /locks/c7-k1"
    assert vocabulary.plain(text) == "EVAL freed the lock and lock 2 in /locks/c7-k1"


def test_a_fault_without_a_case_is_listed_with_its_reason(found):
    test = replace(found[0], left_out={"quakes": ["a"]}, left_out_reasons={"quakes": "no probe"}, not_tested={})
    (line,) = (text for _, text in summary.of(test).remarks(verbose=True) if "quakes" in text)
    assert "no probe" in line


def test_a_row_with_a_passed_case_is_not_said_to_have_no_verdict(found):
    test = replace(found[0], guarantees={"no fault": {"mutual-exclusion": lock_test.State.NOT_EXERCISED}})
    text = printed.of_test(test)
    assert ("Not tested: no fault" in text, "no case had" in text) == (True, False)
