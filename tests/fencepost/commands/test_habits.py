"""What people type by habit, and get."""

from __future__ import annotations

import csv
import json
import os
import socket
import subprocess
import sys
from pathlib import Path

import jsonschema
import pytest
import yaml

from fencepost.basics import command_hints
from tests.fencepost.commands.scripts import ran
from tests.fencepost.typed import ROOT, TINY, fencepost


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    (tmp_path / "s.yaml").write_text(TINY)
    return tmp_path


def test_a_file_is_validated_with_its_faults(folder: Path) -> None:
    faults = "nemesis: [{fault: kill, target: one, at: 500ms, for: 1s}]\n"
    (folder / "s.yaml").write_text(TINY + faults)
    (folder / "bad.yaml").write_text(TINY.replace("2s", "2"))
    (folder / "suite.yaml").write_text("scenarios: [s.yaml]\n")
    result = fencepost("validate", "s.yaml", "suite.yaml", cwd=folder)
    assert (result.returncode, result.stdout.splitlines()) == (
        0,
        ["s.yaml: good", "  fault     f1 kill a random node, 0.5 s to 1.5 s", "suite.yaml: good", "  scenario  x"],
    )
    result = fencepost("validate", "s.yaml", "bad.yaml", "--json", cwd=folder)
    good, bad = json.loads(result.stdout)["files"]
    assert (result.returncode, good["problems"], len(bad["problems"])) == (254, [], 1)


def test_a_new_scenario_is_good_and_names_its_schema(tmp_path: Path) -> None:
    assert fencepost("new", "scenario", "first try", cwd=tmp_path).returncode == 0
    assert fencepost("validate", "first-try.yaml", cwd=tmp_path).returncode == 0
    named = (tmp_path / "first-try.yaml").read_text().splitlines()[0].partition("$schema=")[2]
    jsonschema.validate(
        yaml.safe_load((tmp_path / "first-try.yaml").read_text()), json.loads((tmp_path / named).read_text())
    )


@pytest.mark.parametrize("adapter", [None, "etcd-lock", "tooz-files"])
def test_a_new_scenario_fits_the_adapter_beside_it_or_the_named_one(tmp_path: Path, adapter: str | None) -> None:
    fencepost("new", "library", "beside", cwd=tmp_path)
    fencepost("new", "scenario", "s", *(["--adapter", adapter] if adapter else []), cwd=tmp_path)
    assert yaml.safe_load((tmp_path / "s.yaml").read_text())["library"] == (adapter or "beside")
    assert fencepost("validate", "s.yaml", cwd=tmp_path).returncode == 0


def test_the_bug_of_a_single_run_is_explained_by_the_id_that_it_printed(tmp_path: Path) -> None:
    printed = fencepost("run", "split-brain", "--place", "sim", cwd=tmp_path).stdout
    bug_id = printed.partition(" ID: ")[2].split()[0]
    assert [fencepost("explain", name, cwd=tmp_path).returncode for name in (bug_id, "f0000000")] == [1, 254]


def test_defaults_come_from_the_environment_then_from_the_project(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def seed(*words: str) -> int:
        result = fencepost("run", "s.yaml", "--json", *words, cwd=folder)
        return int(json.loads(result.stdout)["run"]["seed"])

    assert seed() == 0
    (folder / "fencepost.toml").write_text("seed = 1\n")
    assert seed() == 1
    (folder / "fencepost.toml").write_text("seed = 1\n[run]\nseed = 2\n")
    assert seed() == 2
    monkeypatch.setenv("FENCEPOST_SEED", "3")
    assert seed() == 3
    assert seed("--seed", "4") == 4
    (folder / "fencepost.toml").write_text("[run]\nsede = 2\n")
    result = fencepost("run", "s.yaml", cwd=folder)
    assert (result.returncode, "[run]: found sede; expected some of" in result.stderr) == (254, True)


@pytest.mark.slow
def test_it_runs_as_a_module_and_says_so(folder: Path) -> None:
    command = [sys.executable, "-m", "fencepost", "run", "s.yaml"]
    env = {**os.environ, "PYTHONPATH": str(ROOT)}
    result = subprocess.run(command, capture_output=True, text=True, cwd=folder, env=env, timeout=200, check=False)
    assert result.returncode == 0, result.stderr
    again = next(line for line in result.stdout.splitlines() if line.startswith("again "))
    assert again.split()[1:4] == command[:3]


@pytest.mark.slow
@pytest.mark.parametrize(("words", "expected"), [("fencepost ru", "run runs"), ("fencepost run --pl", "--place")])
def test_shells_complete_commands_and_options(words: str, expected: str) -> None:
    asked = {"_FENCEPOST_COMPLETE": "complete_bash", "COMP_WORDS": words, "COMP_CWORD": str(words.count(" "))}
    command = [sys.executable, "-c", "import sys; sys.argv[0] = 'fencepost'; from fencepost.cli import main; main()"]
    result = subprocess.run(command, capture_output=True, text=True, env={**os.environ, **asked}, check=False)
    assert result.stdout.split() == expected.split()


@pytest.mark.slow
def test_quiet_prints_the_verdict_alone(folder: Path) -> None:
    result = fencepost("run", "s.yaml", "-q", cwd=folder)
    assert result.stdout.split()[0] == "VALID"
    assert result.stdout.count("\n") == 1
    run = folder / result.stdout.split()[1]
    assert (run / "report.html").is_file()
    for words in (["check", run], ["fuzz", "s.yaml", "--seeds", "0..1"]):
        result = fencepost(*map(str, words), "--quiet", cwd=folder)
        assert (result.returncode, result.stdout.count("\n")) == (0, 1), result


@pytest.mark.parametrize("words", [["run", "none.yaml"], ["run", "--nonsense"], ["explain", "nowhere"]])
def test_who_asked_for_json_gets_it_also_for_a_mistake(tmp_path: Path, words: list[str]) -> None:
    result = fencepost(*words, "--json", cwd=tmp_path)
    document = json.loads(result.stdout)
    assert (result.returncode, document["exit_code"]) == (254, 254)
    assert document["error"]


@pytest.mark.live
@pytest.mark.slow
def test_lockd_answers_in_json_also_without_a_node(tmp_path: Path) -> None:
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        for node, code in ((f"127.0.0.1:{deaf.getsockname()[1]}", 255), ("nowhere", 254)):
            result = ran("lockd", "status", "--json", "--node", node, cwd=tmp_path, path=[ROOT])
            document = json.loads(result.stdout)
            assert (result.returncode, document["exit_code"], node in document["error"]) == (code, code, True)


@pytest.mark.parametrize("words", [["run"], ["audit", "verify"]])
def test_the_version_is_told_behind_any_command(words: list[str]) -> None:
    result = fencepost(*words, "--version")
    assert (result.returncode, result.stdout) == (0, fencepost("--version").stdout)


@pytest.mark.parametrize(
    ("typed", "meant"), [("help", "--help"), ("help run", "run --help"), ("version", "--version"), ("-V", "--version")]
)
def test_help_and_version_are_asked_for_as_elsewhere(typed: str, meant: str) -> None:
    result = fencepost(*typed.split())
    assert (result.returncode, result.stdout) == (0, fencepost(*meant.split()).stdout)


@pytest.mark.slow
def test_a_typo_in_the_project_file_is_told_and_another_commands_option_is_none(folder: Path) -> None:
    (folder / "fencepost.toml").write_text('plcae = "sim"\nseeds = "1..3"\n[runs]\n')
    result = ran("fencepost", "run", "s.yaml", "-q", "--place", "SIM", cwd=folder, path=[ROOT])
    assert result.returncode == 0
    assert result.stderr == "fencepost: warning: fencepost.toml: unknown setting plcae; did you mean place?\n"


def test_json_by_default_is_also_for_mistakes(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("FENCEPOST_JSON", "1")
    assert "--seed" in json.loads(fencepost("run", "s.yaml", "--seed", "x", cwd=folder).stdout)["error"]


def test_every_file_is_validated_whatever_is_wrong_with_the_others(folder: Path) -> None:
    (folder / "comma.yaml").write_text(TINY.replace("lease: 500ms", "lease: 1,5s"))
    assert fencepost("new", "scenario", "a.yaml", cwd=folder).returncode == 0
    result = fencepost("validate", "nope", "workloads/scenarios/demo.yaml", "comma.yaml", "a.yaml", cwd=folder)
    assert result.returncode == 254
    for words in ("nope: neither a file", "use its name: demo", "a comma ends a value", "a.yaml: good"):
        assert words in result.stdout


@pytest.mark.parametrize(("encoding", "delimiter"), [("utf-8-sig", ","), ("cp1252", ";"), ("utf-16", "\t")])
def test_a_history_that_a_spreadsheet_has_saved_is_the_same(tmp_path: Path, encoding: str, delimiter: str) -> None:
    original, saved = ROOT / "docs" / "examples" / "history.jsonl", tmp_path / "history.csv"
    with saved.open("w", encoding=encoding, newline="") as file:
        csv.writer(file, delimiter=delimiter).writerows([line, ""] for line in original.read_text().splitlines())
    result = fencepost("explain", saved)
    assert (result.returncode, result.stdout) == (1, fencepost("explain", original).stdout)


def test_hints_know_the_file_that_runs_as_a_module() -> None:
    assert command_hints.MODULE.is_file()
