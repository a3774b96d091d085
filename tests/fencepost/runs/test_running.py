"""`fencepost.run`: what the command line says, as an object."""

from __future__ import annotations

import json
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import fencepost
from checker import Verdict
from tests.docs.markdown import DOCS, first_column
from tests.patience import until

CALM = """
name: calm
place: sim
time_limit: 1s
workload: {kind: mutex, clients: 2, keys: 1, rate: 50/s, lease: 500ms, hold: 10ms}
"""
BROKEN = CALM.replace("calm", "broken") + "mutant: every-node-grants\n"


def written(folder: Path, text: str) -> Path:
    path = folder / "scenario.yaml"
    path.write_text(text)
    return path


@pytest.mark.live
@pytest.mark.slow
async def test_a_run_beside_an_event_loop(tmp_path: Path) -> None:
    result = fencepost.run(written(tmp_path, CALM), seed=7, store=tmp_path / "store")
    assert (result.verdict, result.passed, result.failure, result.seed) == (Verdict.VALID, True, None, 7)
    assert not result.findings
    assert result.report.is_file()
    assert result.results.to_dict()["claims"] == json.loads((result.folder / "results.json").read_text())["claims"]


def test_a_violation_is_told(tmp_path: Path) -> None:
    scenario = written(tmp_path, BROKEN)
    with ThreadPoolExecutor(1) as thread:
        result = thread.submit(fencepost.run, scenario, store=tmp_path / "store").result()
    assert (result.verdict, result.passed, result.exit_code) == (Verdict.INVALID, False, 1)
    assert {finding.claim for finding in result.findings} == set(result.results.violated)
    assert "held it" in result.explain()
    assert "repro" in result.explain()


@pytest.mark.live
@pytest.mark.slow
def test_mistakes_are_answered(tmp_path: Path) -> None:
    with pytest.raises(fencepost.UserError, match=r"scenario\.yaml.*no-such-place"):
        fencepost.run(written(tmp_path, CALM.replace("sim", "no-such-place")), store=tmp_path / "store")
    with pytest.raises(fencepost.UserError, match="no such file"):
        fencepost.run(tmp_path / "nothing.yaml")


@pytest.mark.live
@pytest.mark.slow
def test_a_run_ends_with_the_program_that_waits_for_it(tmp_path: Path) -> None:
    """Also with one that is killed: it would go on for an hour."""
    (tmp_path / "long.yaml").write_text(
        "{name: long, nodes: 1, time_limit: 1h,"
        " workload: {kind: mutex, clients: 1, keys: 1, rate: 20/s, lease: 1s, hold: 10ms}}"
    )
    program = "import fencepost; fencepost.run('long.yaml')"
    with subprocess.Popen([sys.executable, "-c", program], cwd=tmp_path) as caller:
        until(lambda: any("acquire" in one.read_text() for one in tmp_path.rglob("history.jsonl")), "an operation")
        caller.kill()
    until(lambda: any(tmp_path.rglob("results.json")), "the end of the run")
    (results,) = tmp_path.rglob("results.json")
    assert json.loads(results.read_text())["run"]["interrupted"] == "SIGTERM"


def test_the_page_lists_the_public_names() -> None:
    assert sorted(first_column(DOCS / "reference/python.md", "`fencepost`")) == sorted(fencepost.__all__)
    assert all(getattr(fencepost, name) is not None for name in fencepost.__all__)
    with pytest.raises(AttributeError, match="nothing"):
        fencepost.nothing  # noqa: B018
