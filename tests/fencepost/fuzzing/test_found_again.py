"""What a command prints to see a failure again shows it again."""

from __future__ import annotations

import json
import os
import shlex
import signal
from collections.abc import Sequence
from importlib import metadata
from pathlib import Path

import pytest

from fencepost.scenario import load
from tests.fencepost.started import finish, start
from tests.patience import until

pytestmark = pytest.mark.slow

BROKEN = """
time_limit: 5s
workload: {kind: mutex, clients: 4, keys: 1, rate: 50/s, lease: 2s, hold: 50ms..500ms}
"""


def commands(told: str) -> list[list[str]]:
    """Their words without the program's name."""
    lines = [line for line in told.splitlines() if line.lstrip().startswith(("again ", "Replay: "))]
    return [shlex.split(line)[2:] for line in lines]


@pytest.mark.live
def test_fuzzing_and_hunting_say_how_to_see_a_failure_again(tmp_path: Path) -> None:
    (tmp_path / "broken.yaml").write_text(BROKEN)
    found = finish(start("fuzz", "broken.yaml", "--mutant", "every-node-grants", "--seeds", "0..9", cwd=tmp_path))
    hunted = finish(start("mutants", "run", "every-node-grants", "broken.yaml", cwd=tmp_path))
    assert (found[0], hunted[0]) == (1, 1)
    again = commands(found[1]) + commands(hunted[1])
    assert [words[0] for words in again] == ["repro", "fuzz"]
    for words in again:
        assert finish(start(*words, cwd=tmp_path))[0] == 1, words


@pytest.mark.live
def test_a_mutant_is_hunted_on_real_nodes(tmp_path: Path) -> None:
    (tmp_path / "broken.yaml").write_text(BROKEN)
    code, told, _ = finish(
        start("mutants", "run", "every-node-grants", "broken.yaml", "--place", "local", "--json", cwd=tmp_path)
    )
    hunt = json.loads(told)
    assert (code, hunt["seeds"], "linearizable" in hunt["claims"]) == (1, 1, True)
    assert "token 1" in hunt["message"]
    repro = load(tmp_path / "store" / "latest" / "repro.yaml")
    assert (repro.mutant, repro.place) == ("every-node-grants", "local")


def test_a_matrix_that_is_resumed_for_one_mutant_keeps_the_others(tmp_path: Path) -> None:
    options = ("--repeats", "1", "--jobs", "1", "--out", "matrix.md")
    assert finish(start("mutants", "matrix", "every-node-grants", *options, cwd=tmp_path))[0] == 0
    assert finish(start("mutants", "matrix", "dead-waiter-blocks", *options, "--resume", cwd=tmp_path))[0] == 0
    rows = json.loads((tmp_path / "matrix.json").read_text())["rows"]
    assert [row["mutant"] for row in rows] == ["dead-waiter-blocks", "every-node-grants"]


@pytest.mark.live
def test_what_a_search_has_found_outlives_it(tmp_path: Path) -> None:
    (tmp_path / "broken.yaml").write_text(BROKEN)
    options = ("--mutant", "every-node-grants", "--seeds", "0..99999", "--keep-going")
    search = start("fuzz", "broken.yaml", *options, cwd=tmp_path)
    try:
        until(lambda: len(list(tmp_path.glob("store/*/*/report.html"))) > 1, "two findings with their reports")
    finally:
        search.kill()
        search.communicate()
    found = min(tmp_path.glob("store/*/*/repro.yaml"))
    assert finish(start("repro", found, cwd=tmp_path))[0] == 1


def test_a_matrix_begins_with_what_comes_first(tmp_path: Path) -> None:
    """With one process, exploring is done before any hunt is."""
    options = ("--seeds", "1", "--repeats", "1", "--jobs", "1", "--out", "matrix.md")
    assert finish(start("mutants", "matrix", "every-node-grants", *options, cwd=tmp_path))[0] == 0
    assert "| 1 of 1 | 1 |" in (tmp_path / "matrix.md").read_text()


@pytest.mark.live
@pytest.mark.parametrize(
    "words",
    [
        ("mutants", "run", "no-noop", "endless.yaml"),
        ("mutants", "matrix", "no-consistency-check", "--jobs", "2", "--out", "matrix.md"),
        ("fuzz", "endless.yaml", "--seeds", "0..9", "--jobs", "2"),
        ("shrink", "endless.yaml", "--jobs", "1"),
    ],
)
def test_a_hunt_that_is_interrupted_ends_at_once_without_a_verdict(tmp_path: Path, words: Sequence[str]) -> None:
    """What is on its way then may take many minutes more: a long run, or exploring."""
    (tmp_path / "endless.yaml").write_text(BROKEN.replace("time_limit: 5s", "time_limit: 10h"))
    hunt = start(*words, cwd=tmp_path, env={"TMPDIR": str(tmp_path)})
    until(lambda: list(tmp_path.glob("fencepost-sim-*")), "a simulation")
    os.killpg(hunt.pid, signal.SIGINT)
    code, told, complaint = finish(hunt)
    assert (code, "interrupted" in told, complaint) == (2, True, "")


def test_a_failure_without_any_step_left_is_written_and_read(tmp_path: Path) -> None:
    (tmp_path / "empty.yaml").write_text(BROKEN.replace("500ms}", "500ms, steps: []}"))
    code, told, _ = finish(start("run", "empty.yaml", "--place", "sim", "--json", cwd=tmp_path))
    assert code == 0, told
    assert finish(start("repro", "store/latest/repro.yaml", "--place", "sim", cwd=tmp_path))[0] == 0


def test_a_failure_says_with_which_version_it_was_seen(tmp_path: Path) -> None:
    (tmp_path / "s.yaml").write_text(BROKEN)
    code, told, _ = finish(start("run", "s.yaml", "--place", "sim", cwd=tmp_path))
    assert (code, "scenario targets" in told) == (0, False)
    repro = tmp_path / "store" / "latest" / "repro.yaml"
    ours = f"lockd {metadata.version('fencepost')}"
    assert f"version: {ours}\n" in repro.read_text()
    (tmp_path / "old.yaml").write_text(repro.read_text().replace(f"version: {ours}", "version: lockd 0.0.9"))
    code, told, _ = finish(start("repro", "old.yaml", cwd=tmp_path))
    assert code == 0
    assert f"the scenario targets lockd 0.0.9, but this run used {ours}" in told


def test_a_claim_that_there_is_not_cannot_be_shrunk(tmp_path: Path) -> None:
    (tmp_path / "broken.yaml").write_text(BROKEN)
    code, _, complaint = finish(start("shrink", "broken.yaml", "--claim", "foo", cwd=tmp_path))
    assert code == 254
    assert "--claim: found 'foo'; expected one of linearizable, " in complaint


@pytest.mark.live
def test_a_search_keeps_its_best_runs_and_the_next_begins_with_them(tmp_path: Path) -> None:
    (tmp_path / "broken.yaml").write_text(BROKEN)
    search = ("fuzz", "broken.yaml", "--corpus", "kept", "--jobs", "1", "--seeds", "0")
    assert finish(start(*search, "--no-guide", cwd=tmp_path))[0] == 254
    assert finish(start(*search, cwd=tmp_path))[0] == 0
    [kept] = (tmp_path / "kept").iterdir()
    before = kept.read_text()
    code, told, _ = finish(start(*search, "--mutant", "every-node-grants", "--keep-going", "--json", cwd=tmp_path))
    assert (code, len(json.loads(told)["found"])) == (1, 2)
    assert kept.read_text() == before
