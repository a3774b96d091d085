"""Ctrl-C in each phase of a real test gives a summary, keeps the finished cases and leaves nothing running."""

import contextlib
import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from fencepost.basics.exits import Finished
from fencepost.campaigns.locktest import runner
from fencepost.campaigns.locktest.pages import summary
from fencepost.commands.test import run_test
from fencepost.output import junit, markdown
from fencepost.results import lock_test
from fencepost.results.lock_test import read_test
from tests.patience import PATIENCE_S, until

#: Signals the process group, as a terminal does, when a function is first called.
PROGRAM = """
import os, pkgutil, signal, sys
from fencepost import cli

place, name, number = sys.argv[1:]
owner, pending = pkgutil.resolve_name(place), [signal.Signals[number]]
original = getattr(owner, name)

def interrupting(*arguments, **named):
    if pending and (name != "close" or arguments[0]._scenario.name.startswith("test")):
        os.killpg(0, pending.pop())
    return original(*arguments, **named)

setattr(owner, name, interrupting)
sys.argv = ["fencepost", "test", "planted:Correct", "-k", "release.EVAL*drop-request"]
cli.main()
"""
SERVICE = "fencepost.runs.service_under_test:Service"
PHASES = {
    "installing": ("fencepost.scenario.container_fields", "prepare", "SIGTERM", False),
    "starting": (SERVICE, "start", "SIGINT", False),
    "running": ("fencepost.campaigns.locktest.judging.run_log:RunLog", "add", "SIGINT", True),
    "stopping": (SERVICE, "close", "SIGINT", True),
    "writing": ("fencepost.campaigns.locktest.pages.html_report", "render", "SIGINT", True),
}


def processes_in(folder):
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if (process / "cwd").readlink().is_relative_to(folder) or os.fsencode(folder) in (
                process / "cmdline"
            ).read_bytes():
                found.append(process.name)
    return found


@pytest.mark.live
@pytest.mark.parametrize(
    "phase", [one if one == "running" else pytest.param(one, marks=pytest.mark.slow) for one in PHASES]
)
def test_an_interrupt_gives_an_incomplete_result(phase, tmp_path):
    *where, has_cases = PHASES[phase]
    command = [sys.executable, "-c", PROGRAM, *where]
    done = subprocess.run(
        command, cwd=tmp_path, capture_output=True, text=True, start_new_session=True, timeout=PATIENCE_S, check=False
    )
    assert (done.returncode, "Traceback" in done.stderr) == (2, False), done.stdout + done.stderr
    stored = read_test(folder := tmp_path / "store/latest")
    assert (stored.exit_code, bool(stored.cases)) == (2, has_cases)
    assert all((folder / case.folder / "history.jsonl").exists() for case in stored.cases)
    assert [part for part in ("UNKNOWN", where[-1], stored.tally, stored.folder) if part not in done.stdout] == []
    until(lambda: not processes_in(tmp_path), "every process has ended")


LOADING = """
import signal, sys
from fencepost import cli

module = sys.argv[1]
sys.addaudithook(lambda event, given: event == "import" and given[0] == module and signal.raise_signal(signal.SIGINT))
sys.argv = ["fencepost", "test", "no-such-adapter", "--json"]
cli.main()
"""


@pytest.mark.live
@pytest.mark.parametrize("module", ["typer", "cluster.pip_requirements"])
def test_an_interrupt_during_start_up_is_unknown(module, tmp_path):
    command = [sys.executable, "-c", LOADING, module]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=PATIENCE_S, check=False)
    assert (done.returncode, json.loads(done.stdout)["exit_code"]) == (2, 2)
    assert done.stderr.splitlines()[-1].startswith("UNKNOWN")


@pytest.mark.parametrize(("verdict", "stored", "code"), [("valid", 0, 2), ("invalid", 1, 1)])
def test_an_interrupt_lets_the_requested_reports_finish(verdict, stored, code, tmp_path, monkeypatch, capsys):
    done = lock_test.LockTestResult("mine", "redis", verdict, stored, 1, str(tmp_path), {}, [], [], [], {}, [])
    monkeypatch.setattr(runner, "run", lambda *_, **__: (done, None))
    monkeypatch.setattr(junit, "write", lambda *_: signal.raise_signal(signal.SIGINT))
    with pytest.raises(Finished) as finished:
        run_test("planted:Correct", junit_file=tmp_path / "a.xml", markdown_file=tmp_path / "a.md")
    assert (finished.value.code, (tmp_path / "a.md").read_text()) == (code, markdown.page(summary.of(done, drawn=True)))
    assert "SIGINT" in capsys.readouterr().out.splitlines()[-1]
