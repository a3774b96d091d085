"""A crash is titled with its fatal error, which is also its first log line."""

import pytest

import checker
from fencepost.basics.run_folder import RunFolder
from fencepost.results.entries import bug_entry, run_entries
from fencepost.results.entries.descriptions import Recorded
from fencepost.results.entries.history_view import HistoryView
from tests.fencepost.report.logged_runs import logged

FRAMES = [f"\tat org.db.Header.read{'x' * depth}(Header.java:67)" for depth in range(20)]
JAVA = [
    *("[main] ERROR org.db.Peer - Unable to load database", "java.io.EOFException", *FRAMES),
    *("[main] ERROR org.db.Main - Exiting abnormally", "java.lang.RuntimeException: Unable to run", FRAMES[0]),
    *("Caused by: java.io.EOFException", *FRAMES, "[main] INFO audit is disabled", "[main] ERROR Exiting JVM"),
]
PYTHON = ["Traceback (most recent call last):", '  File "raft.py", line 9, in cut', "AssertionError: 7 is committed"]
LOGS = {
    "Java": (JAVA, "Unable to load database: java.io.EOFException"),
    "Python": (PYTHON, "AssertionError: 7 is committed"),
    "Python, with a farewell": ([*PYTHON, "INFO stopped"], "AssertionError: 7 is committed"),
    "Go": (["panic: tocommit(9) is out of range", "goroutine 1 [running]:", *["main.run()"] * 9], "tocommit(9)"),
    "a long message": (["FATAL no quorum " + "and more " * 60], "no quorum"),
}


def entry_of(lines, folder):
    """The lines are read after the exit, as on a busy machine."""
    logged(folder, "n1", [(1, "ERROR long ago"), *((5.26, line) for line in lines), (6, "ERROR of the next process")])
    says = "n1 exited with code 1 (pid 4711); its log ends:" + "".join(f"\n  {line}" for line in lines[-15:])
    events = [checker.Event(0, 5 * 10**9, "nemesis", "info", "exit", value={"node": "n1", "says": says})]
    (finding,) = checker.check(events, ["crashes"]).claims["crashes"].findings
    return run_entries.entry_of(Recorded(finding, HistoryView.of(events, checker.Options()), (), folder))


@pytest.mark.parametrize("name", LOGS)
def test_the_fatal_error_leads(name, tmp_path):
    lines, error = LOGS[name]
    entry = entry_of(lines, RunFolder(tmp_path))
    assert (error in entry.sentence, error in entry.logs[0], len(entry.sentence) < bug_entry.WIDTH) == (True,) * 3
    assert not any(text in entry.text() for text in ("4711", "next process"))


def test_an_old_error_is_not_taken_for_the_fatal_one(tmp_path):
    sentence = entry_of(["cannot open the journal"], RunFolder(tmp_path)).sentence
    assert ("journal" in sentence, "long ago" in sentence) == (True, False)
