"""What is left of a run whose harness was killed, and texts that a terminal or a browser would obey."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys

import pytest

from fencepost.basics.terminal_escaping import quoted
from fencepost.campaigns.fuzzing.simulated import simulated_run
from tests.fencepost.typed import fencepost
from tests.patience import PATIENCE_S, until

SHORT = """
place: sim
nodes: 3
time_limit: 1s
workload: {kind: mutex, clients: 2, keys: 1, rate: 20/s, lease: 500ms, hold: 5ms..50ms}
"""


@pytest.fixture
def run(tmp_path):
    (tmp_path / "short.yaml").write_text(SHORT)
    assert fencepost("run", tmp_path / "short.yaml", "--store", tmp_path / "store").returncode == 0
    return (tmp_path / "store" / "latest").resolve()


def forget_the_harness(run):
    """As if it had been another process, which is gone."""
    versions = json.loads((run / "versions.json").read_text())
    (run / "versions.json").write_text(
        json.dumps(versions | {"harness": "999999999 1.0 " + versions["harness"].split(" ", 2)[2]})
    )


def test_a_run_that_was_killed_while_it_was_checked_is_judged(run, tmp_path):
    (run / "results.json").unlink()
    forget_the_harness(run)
    checked = fencepost("check", run)
    assert (checked.returncode, "killed" in checked.stdout) == (0, False), checked.stdout
    assert "recovery" in checked.stdout
    assert "not checked availability" not in checked.stdout
    listed = json.loads(fencepost("runs", "--store", tmp_path / "store", "--json").stdout)["runs"]
    assert [one["state"] for one in listed] == ["killed"]


def test_a_run_that_was_killed_before_has_no_verdict(run):
    (run / "results.json").unlink()
    forget_the_harness(run)
    lines = (run / "history.jsonl").read_bytes().splitlines(keepends=True)
    (run / "history.jsonl").write_bytes(b"".join(lines[:-5]))
    assert fencepost("check", run).returncode == 2


def test_a_run_that_was_interrupted_before_has_no_verdict(run):
    (run / "results.json").unlink()
    forget_the_harness(run)
    history = (run / "history.jsonl").read_text()
    (run / "history.jsonl").write_text(history.replace('"name":"end"', '"name":"end","interrupted":"SIGINT"'))
    assert fencepost("check", run).returncode == 2


@pytest.mark.parametrize(
    "word", ["plain", "two words", "it's", "\x1b[31mred.yaml", "a\u202eb", "back\\slash\x07", "\udcff"]
)
def test_a_command_that_is_printed_can_be_typed(word):
    printed = quoted(word)
    assert printed.isprintable()
    said = subprocess.run(["bash", "-c", f"printf %s {printed}"], capture_output=True, check=True).stdout
    assert said == os.fsencode(word)


def test_a_scenarios_name_reaches_no_terminal_as_it_is(tmp_path):
    """Whatever a run prints, from its plan to its result."""
    scenario = tmp_path / "\x1b[31mred\u202e.yaml"
    scenario.write_text(SHORT)
    done = fencepost("run", scenario, "--store", tmp_path / "s")
    assert done.returncode == 0
    said = done.stdout + done.stderr
    assert "\\x1b[31mred" in said
    assert [line for line in said.splitlines() if not line.isprintable()] == []


def test_nothing_turns_a_reports_lines_around(tmp_path):
    key = "abc\u202egnp.exe"
    lines = []
    for process in (0, 1):
        for type, value in (("invoke", {"lease_ms": 2000}), ("ok", {"token": 7})):
            event = {"index": len(lines), "time": len(lines) * 1000, "process": process, "type": type, "f": "acquire"}
            lines.append(json.dumps(event | {"key": key, "node": key, "value": value}))
    (tmp_path / "h.jsonl").write_text("\n".join(lines) + "\n")
    fencepost("check", tmp_path / "h.jsonl", "--report", tmp_path / "r.html")
    page = (tmp_path / "r.html").read_text()
    assert "\u202e" not in page
    assert "\\u202egnp.exe" in page


#: Its analysis lasts until it is interrupted; a real one may be over before a second signal comes.
SLOW_TO_CHECK = """
import os, time
import checker
from fencepost.cli import main

def read(*_):
    os.write(2, b"checking\\n")
    while True:
        time.sleep(0.05)

checker.read = read
main()
"""


@pytest.mark.live
@pytest.mark.slow
def test_a_second_interrupt_ends_the_analysis(tmp_path):
    (tmp_path / "long.yaml").write_text(SHORT.replace("1s", "600s").replace("sim", "local"))
    process = subprocess.Popen(
        [sys.executable, "-c", SLOW_TO_CHECK, "run", str(tmp_path / "long.yaml"), "--store", str(tmp_path / "s")],
        stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True,
    )  # fmt: skip
    history = tmp_path / "s" / "latest" / "history.jsonl"
    until(lambda: process.poll() is not None or (history.exists() and '"main"' in history.read_text()), "the load")
    assert process.poll() is None
    process.send_signal(signal.SIGINT)
    assert "SIGINT" in process.stderr.readline() + process.stderr.readline()
    assert "checking\n" in process.stderr
    process.send_signal(signal.SIGINT)
    assert process.wait(timeout=PATIENCE_S) == 255


def test_folders_of_killed_simulations_go_with_the_next(tmp_path, monkeypatch):
    monkeypatch.setattr(simulated_run.tempfile, "gettempdir", lambda: str(tmp_path))
    theirs, ours = tmp_path / "fencepost-sim-999999999-x", tmp_path / f"fencepost-sim-{os.getpid()}-y"
    theirs.mkdir()
    ours.mkdir()
    simulated_run._remove_stale_directories.__wrapped__()
    assert (theirs.exists(), ours.exists()) == (False, True)
