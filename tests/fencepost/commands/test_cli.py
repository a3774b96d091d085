"""The command line as a user meets it: its exit code, and what it prints."""

from __future__ import annotations

import io
import json
import os
import shutil
import subprocess
import sys
from importlib import metadata
from pathlib import Path
from typing import Any
from unittest import mock

import pytest
from rich.console import Console

from fencepost.basics.run_folder import RunFolder
from fencepost.runs import runner
from fencepost.runs.analysis import analysis
from fencepost.runs.store import layout
from tests.fencepost.synthetic import chaos
from tests.fencepost.typed import ROOT, TINY, fencepost, written
from tests.patience import PATIENCE_S

KEYS = {"verdict", "claims", "operations", "coverage", "seconds"}


def started(*arguments: str | Path, cwd: Path | None = None) -> subprocess.CompletedProcess[str]:
    """The console script in a process of its own."""
    command = [sys.executable, "-c", "from fencepost.cli import main; main()", *map(str, arguments)]
    result = subprocess.run(command, capture_output=True, text=True, cwd=cwd, timeout=PATIENCE_S, check=False)
    assert "Traceback" not in result.stderr + result.stdout
    return result


@pytest.fixture(scope="module")
def good(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return written(tmp_path_factory.mktemp("good") / "history.jsonl", chaos(operations=300))


@pytest.fixture(scope="module")
def violated(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return written(tmp_path_factory.mktemp("bad") / "history.jsonl", chaos(operations=900, violate=True))


def test_check_exits_with_its_verdict_and_prints_it(good: Path, violated: Path) -> None:
    result = started("check", good)
    assert (result.returncode, result.stderr) == (0, "")
    assert "VALID" in result.stdout
    result = started("check", violated)
    assert result.returncode == 1
    assert "INVALID: unsafe" in result.stdout
    assert "mutual-exclusion" in result.stdout


def test_check_prints_exactly_one_json_document(violated: Path, tmp_path: Path) -> None:
    result = fencepost("check", violated, "--json", "--report", tmp_path / "r.html")
    document: dict[str, Any] = json.loads(result.stdout)
    assert document.keys() >= KEYS
    assert document["verdict"] == "invalid"
    assert document["claims"]["mutual-exclusion"]["findings"][0]["message"]
    assert (tmp_path / "r.html").read_text().startswith("<!doctype html>")


def test_check_looks_only_at_the_claims_that_it_is_asked_for(violated: Path) -> None:
    result = fencepost("check", violated, "--claims", "fencing, resource", "--json")
    assert result.returncode == 0
    assert set(json.loads(result.stdout)["claims"]) == {"fencing", "resource"}


def test_a_history_cut_in_its_last_line_is_decided_on_what_is_there(good: Path, tmp_path: Path) -> None:
    cut = tmp_path / "cut.jsonl"
    cut.write_bytes(good.read_bytes()[:-30])
    result = fencepost("check", cut)
    assert result.returncode == 0
    assert "is cut after" in result.stdout


BROKEN = {
    "empty": b"",
    "one newline": b"\n",
    "binary": bytes(range(256)) * 50,
    "not json": b"hello\nworld\n",
    "json but no event": b"[1,2]\n{}\n",
    "completion without invoke": b'{"index":0,"time":1,"process":3,"type":"ok","f":"release","key":"a"}\n',
    "a hole": b'{"index":0,"time":1,"process":3,"type":"invoke","f":"acquire","key":"a","value":{"lease_ms":1}}\n'
    b'{"index":5,"time":2,"process":3,"type":"ok","f":"acquire","key":"a","value":{"token":1}}\n',
    "deep": b"[" * 100_000 + b"\n",
    "nulls": b"\0" * 1000,
}


@pytest.mark.parametrize("content", BROKEN.values(), ids=BROKEN)
def test_what_is_no_history_is_a_clear_message_and_254(tmp_path: Path, content: bytes) -> None:
    path = tmp_path / "history.jsonl"
    path.write_bytes(content)
    for extra in ([], ["--json"]):
        result = fencepost("check", path, *extra)
        assert result.returncode == 254, result
        assert (json.loads(result.stdout)["exit_code"] == 254) if extra else (result.stdout == "")
        assert str(path) in result.stderr
        assert len(result.stderr) < 500


def test_a_missing_file_a_bare_folder_and_an_unwritable_report_are_254(good: Path, tmp_path: Path) -> None:
    assert fencepost("check", tmp_path / "none").returncode == 254
    result = fencepost("check", tmp_path)
    assert result.returncode == 254
    assert "expected a history or a run directory" in result.stderr
    result = fencepost("check", good, "--report", tmp_path / "no" / "r.html")
    assert result.returncode == 254
    assert "r.html" in result.stderr


@pytest.mark.parametrize(
    "arguments",
    [
        ["check"],
        ["check", "HISTORY", "--claims", "fancy"],
        ["check", "HISTORY", "--claims", ","],
        ["check", "HISTORY", "--clock-error", "much"],
        ["check", "HISTORY", "--clock-error", "150%"],
        ["check", "HISTORY", "--clock-error", "5"],
        ["check", "HISTORY", "--clock-error", "-1"],
        ["check", "HISTORY", "--clock-error", "nan"],
        ["check", "HISTORY", "--nonsense"],
        ["nonsense"],
        ["run", "none.yaml"],
        ["run", "none.yaml", "--seed", "x"],
        ["run", "none.yaml", "--time-limit", "soon"],
        ["suite"],
        ["suite", "EMPTY"],
        ["suite", "HISTORY", "--junit", "no/such/folder.xml"],
        ["repro", "none.yaml"],
        ["repro", "none.yaml", "--times", "0"],
    ],
    ids=" ".join,
)
def test_a_wrong_command_line_is_254(good: Path, tmp_path: Path, arguments: list[str]) -> None:
    replaced = [{"HISTORY": str(good), "EMPTY": str(tmp_path)}.get(word, word) for word in arguments]
    result = fencepost(*replaced, cwd=tmp_path)
    assert result.returncode == 254, result
    assert result.stdout == ""
    assert result.stderr
    assert list(tmp_path.iterdir()) == []


def test_a_bad_scenario_names_file_line_and_field(tmp_path: Path) -> None:
    path = tmp_path / "bad.yaml"
    path.write_text("name: x\ntime_limit: 5s\nworkload: {kind: mutex, clients: two}\n")
    for command in ("run", "repro"):
        result = fencepost(command, path, cwd=tmp_path)
        assert result.returncode == 254
        assert f"{path}:3: workload.clients: found 'two'" in result.stderr
    result = fencepost("suite", path, "--json", cwd=tmp_path)
    assert result.returncode == 254
    assert json.loads(result.stdout)["runs"][0]["status"] == "bad-file"


def test_a_store_that_cannot_be_written_takes_no_summary_with_it(tmp_path: Path) -> None:
    for name in ("a.yaml", "b.yaml"):
        (tmp_path / name).write_text(TINY)
    (tmp_path / "store").write_text("a file")
    result = fencepost("suite", "a.yaml", "b.yaml", "--summary", "s.json", "--junit", "j.xml", cwd=tmp_path)
    assert result.returncode == 255, result.stderr
    runs = json.loads((tmp_path / "s.json").read_text())["runs"]
    assert [run["status"] for run in runs] == ["harness", "harness"]
    assert "cannot create a run directory in store" in runs[0]["message"]
    assert 'errors="2"' in (tmp_path / "j.xml").read_text()
    assert fencepost("run", "a.yaml", cwd=tmp_path).returncode == 254


@pytest.mark.parametrize(
    ("end", "code", "stopped"),
    [(layout.StoreError("the disk is full"), 255, "the disk is full"), (KeyboardInterrupt(), 2, None)],
)
def test_what_ends_a_repetition_leaves_what_the_runs_before_have_shown(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, end: BaseException, code: int, stopped: str | None
) -> None:
    (tmp_path / "s.yaml").write_text(TINY)
    made = layout.create

    def create(folder: Path, name: str) -> RunFolder:
        if (folder / name).exists():
            raise end
        return made(folder, name)

    monkeypatch.setattr(layout, "create", create)
    result = fencepost("repro", "s.yaml", "--times", "3", "--json", cwd=tmp_path)
    document = json.loads(result.stdout)
    assert (result.returncode, document["runs"], document["stopped"]) == (code, 1, stopped)


@pytest.mark.parametrize("now", [None, "time_limit: [", TINY.replace("2s", "1s")], ids=["gone", "broken", "other"])
def test_a_scenario_is_run_as_it_was_read_whatever_becomes_of_its_file(tmp_path: Path, now: str | None) -> None:
    file = tmp_path / "s.yaml"
    file.write_text(TINY)
    plan = runner.load(file)
    file.unlink()
    if now is not None:
        file.write_text(now)
    outcome = runner.run(plan, tmp_path / "store", Console(file=io.StringIO()))
    assert outcome.failure is None
    assert runner.load(outcome.folder.scenario) == plan


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize(
    "command", [["repro", "--times", "3"], ["fuzz", "--mutant", "every-node-grants", "--seeds", "0..9", "--keep-going"]]
)
def test_ctrl_c_while_a_report_is_drawn_ends_what_would_run_more(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, command: list[str]
) -> None:
    busy = TINY.replace("nodes: 1", "nodes: 2").replace("clients: 1", "clients: 4").replace("5/s", "50/s")
    (tmp_path / "s.yaml").write_text(busy)
    monkeypatch.setattr(analysis, "write_report", mock.Mock(side_effect=KeyboardInterrupt))
    result = fencepost(*command, "s.yaml", "--json", cwd=tmp_path)
    assert json.loads(result.stdout)["runs"] == 1
    assert len(list(tmp_path.glob("store/x/*"))) == 1


@pytest.mark.live
@pytest.mark.slow
def test_what_was_found_is_run_again_also_beside_a_scenario_of_the_same_name(tmp_path: Path) -> None:
    broken = TINY.replace("nodes: 1", "nodes: 2\nmutant: every-node-grants").replace("clients: 1", "clients: 4")
    (tmp_path / "broken.yaml").write_text(broken.replace("rate: 5/s", "rate: 50/s"))
    (tmp_path / "sound.yaml").write_text(TINY)
    result = fencepost("fuzz", "broken.yaml", "sound.yaml", "--seeds", "0", "--jobs", "1", "--json", cwd=tmp_path)
    (folder,) = json.loads(result.stdout)["folders"]
    assert "mutant: every-node-grants\n" in (tmp_path / folder / "repro.yaml").read_text()
    assert json.loads((tmp_path / folder / "results.json").read_text())["verdict"] == "invalid"


@pytest.mark.live
@pytest.mark.slow
def test_what_was_found_is_told_also_where_it_can_not_be_kept(tmp_path: Path) -> None:
    (tmp_path / "store").write_text("a file")
    broken = ROOT / "workloads" / "scenarios" / "every-node-grants.yaml"
    (tmp_path / "s.yaml").write_text("".join(line for line in broken.open() if not line.startswith("expect:")))
    result = fencepost("fuzz", "s.yaml", "--seeds", "0", "--jobs", "1", "--json", cwd=tmp_path)
    assert (result.returncode, json.loads(result.stdout)["found"][0]["seed"]) == (1, 0)
    assert "not kept    cannot create a run directory in store" in result.stderr


@pytest.mark.parametrize("command", [["--help-all"], ["image"], ["mutants"]])
def test_what_commands_do_is_told_in_whole_sentences(command: list[str]) -> None:
    lines = fencepost(*command, "--help").stdout.partition("and exit.")[2].partition("Exit:")[0].splitlines()
    told = [line for line in lines if line.strip() and line.startswith(" ")]
    assert told
    assert [line for line in told if not line.endswith((".", "?"))] == []
    assert [line for line in told if line.endswith("...")] == []


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("started", ["name", "path"])
def test_printed_commands_can_be_typed_as_they_are(tmp_path: Path, started: str) -> None:
    script = tmp_path / "some where" / "fencepost"
    script.parent.mkdir()
    script.write_text(f"#!{sys.executable}\nfrom fencepost.cli import main\nmain()\n")
    script.chmod(0o755)
    (tmp_path / "s.yaml").write_text(TINY)
    program = "some where/fencepost" if started == "path" else "fencepost"
    path = [str(script.parent)] if started == "name" else []
    env = {**os.environ, "PATH": os.pathsep.join([*path, "/usr/bin", "/bin"]), "PYTHONPATH": str(ROOT)}

    def ran(command: str) -> str:
        result = subprocess.run(
            ["sh", "-c", command],
            capture_output=True,
            text=True,
            cwd=tmp_path,
            env=env,
            timeout=PATIENCE_S,
            check=False,
        )
        assert result.returncode == 0, result
        return result.stdout

    lines = ran(f"'{program}' run s.yaml -v").splitlines()
    again = [line.split(maxsplit=1)[1] for line in lines if line.startswith(("again ", "Replay: "))]
    assert len(again) == 2
    for command in again:
        assert command.startswith("'some where/fencepost' " if started == "path" else "fencepost ")
        ran(command)


def test_help_and_version_are_0_and_help_tells_the_exit_codes() -> None:
    assert fencepost("--version").stdout.startswith("fencepost ")
    for command in ([], ["run"], ["check"], ["suite"], ["repro"]):
        result = fencepost(*command, "--help")
        assert result.returncode == 0
        assert "254" in result.stdout


INTERRUPTED = """
import os, signal, sys

module = sys.argv[1]

class Interrupt:
    def find_spec(self, name, path=None, target=None):
        if name == module:
            os.kill(os.getpid(), signal.SIGINT)

sys.meta_path.insert(0, Interrupt())
from fencepost.cli import main
sys.argv = ["fencepost", "run", "none.yaml"]
main()
"""


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("module", ["fencepost.commands.app", "typer", "rich.console", "fencepost.runs.runner", "yaml"])
def test_ctrl_c_while_something_is_loaded_is_quiet(module: str, tmp_path: Path) -> None:
    command = [sys.executable, "-c", INTERRUPTED, module]
    result = subprocess.run(command, capture_output=True, text=True, cwd=tmp_path, timeout=PATIENCE_S, check=False)
    assert result.returncode == 255
    assert result.stderr == "fencepost: interrupted\n"


@pytest.mark.live
@pytest.mark.slow
def test_a_reader_who_has_seen_enough_ends_a_command_that_says_so() -> None:
    reader, writer = os.pipe()
    os.close(reader)
    command = [sys.executable, "-c", "from fencepost.cli import main; main()", "mutants", "list"]
    with os.fdopen(writer) as output:
        result = subprocess.run(
            command, stdout=output, stderr=subprocess.PIPE, text=True, timeout=PATIENCE_S, check=False
        )
    assert (result.returncode, result.stderr) == (255, "fencepost: stopped because the output pipe was closed\n")


@pytest.mark.parametrize(
    ("out", "says"),
    [
        ("nowhere/x.yaml", "nowhere/x.yaml: the directory nowhere does not exist"),
        (".", ".: found a directory; expected the path of a file"),
    ],
)
@pytest.mark.parametrize("command", [["shrink", "s.yaml"], ["explore"], ["mutants", "matrix"]])
def test_what_takes_long_begins_only_where_its_result_can_be_written(
    tmp_path: Path, command: list[str], out: str, says: str
) -> None:
    (tmp_path / "s.yaml").write_text(TINY)
    result = fencepost(*command, "--out", out, cwd=tmp_path)
    assert (result.returncode, result.stdout, result.stderr) == (254, "", f"fencepost: {says}\n")


@pytest.mark.parametrize("command", [["shrink", "s.yaml", "--out", "s.svg"], ["mutants", "matrix", "--out", "m.json"]])
def test_one_result_does_not_replace_another(tmp_path: Path, command: list[str]) -> None:
    result = fencepost(*command, cwd=tmp_path)
    assert result.returncode == 254
    assert result.stderr.startswith(f"fencepost: --out: found {command[-1]}, which is ")


def test_an_option_is_blamed_for_what_it_says() -> None:
    result = fencepost("run", ROOT / "workloads" / "scenarios" / "demo.yaml", "--nodes", "0", "--seed", "-1")
    assert result.returncode == 254
    assert [line.partition(";")[0] for line in result.stderr.splitlines()] == ["--nodes: found 0", "--seed: found -1"]


def test_each_of_several_mistakes_is_told_in_the_same_way(tmp_path: Path) -> None:
    (tmp_path / "bad.yaml").write_text("time_limit: soon\nworkload: {kind: mutex, clients: two}\n")
    result = fencepost("run", "bad.yaml", cwd=tmp_path)
    lines = result.stderr.splitlines()
    assert len(lines) > 2
    assert all(line.startswith(("bad.yaml:1: time_limit: ", "bad.yaml:2: workload.")) for line in lines), lines


@pytest.mark.parametrize("share", ["5", "100%", "1", "-0.1", "nan", "much"])
def test_a_wrong_clock_error_names_the_option_and_what_would_do(good: Path, share: str) -> None:
    assert fencepost("check", good, f"--clock-error={share}").stderr == (
        f"fencepost: --clock-error: found '{share}'; expected a percentage, such as 1%, or a fraction from 0 to 1,"
        " such as 0.01, and less than 100%\n"
    )


def test_a_verdict_on_nothing_comes_with_a_warning(good: Path, tmp_path: Path) -> None:
    result = fencepost("check", good, "--claims", "coverage")
    assert result.returncode == 0
    assert "warning     coverage was not checked" in result.stdout
    phase = b'{"index":0,"time":0,"process":"nemesis","type":"info","f":"phase","value":{"name":"main"}}\n'
    (tmp_path / "calm.jsonl").write_bytes(phase)
    for engine in ("python", "columns"):
        result = fencepost("check", tmp_path / "calm.jsonl", "--engine", engine)
        assert result.returncode == 2
        assert "warning     no client behaviour was checked" in result.stdout
    assert "warning" not in fencepost("check", good).stdout


SCENARIO = """
name: elsewhere
system: nowhere_at_all:Locks
nodes: 3
time_limit: 60s
assumptions: {clock_error: 7%}
workload: {kind: mutex, clients: 4, keys: 3, rate: 200/s, lease: 2s, hold: 50ms..500ms}
checks: [fencing]
coverage: {kills: 1, operations: 100}
nemesis:
  - {fault: kill, target: one, at: 1s, for: 1s}
"""


def test_the_run_of_a_system_that_is_not_here_can_be_checked(good: Path, tmp_path: Path) -> None:
    (tmp_path / "history.jsonl").write_bytes(good.read_bytes())
    (tmp_path / "scenario.yaml").write_text(SCENARIO)
    result = fencepost("check", tmp_path)
    assert result.returncode == 0, result
    assert "it is unknown whether the tokens of nowhere_at_all:Locks increase across keys" in result.stdout
    assert "kills 1 (needs 1)" in result.stdout
    assert "warning" not in fencepost("check", tmp_path, "--tokens-span-keys").stdout
    (tmp_path / "versions.json").write_text('{"system": {"tokens_span_keys": true}}')
    assert "warning" not in fencepost("check", tmp_path).stdout


LOCKS = """
from cluster.systems.lockd import Lockd

class Locks(Lockd):
    name = "locks"
    tokens_span_keys = True
"""


@pytest.mark.parametrize(
    ("command", "says"),
    [
        (["fuzz", "--seeds", "0"], "tinylock:Tinylock cannot be simulated: it simulates only lockd and its mutants"),
        (["fuzz", "--seeds", "0", "--mutant", "no-noop"], "only lockd has mutants"),
        (["shrink", "--mutant", "no-noop"], "only lockd has mutants"),
        (["mutants", "run", "no-noop", "--place", "local"], "only lockd has mutants"),
    ],
)
def test_what_only_lockd_can_is_refused_for_other_systems(command: list[str], says: str) -> None:
    result = fencepost(*command, ROOT / "docs" / "examples" / "tinylock.yaml")
    assert (result.returncode, says in result.stderr) == (254, True), result.stderr


@pytest.mark.live
@pytest.mark.slow
def test_a_system_is_found_beside_its_scenario_and_from_the_runs_folder(tmp_path: Path) -> None:
    (tmp_path / "mine").mkdir()
    (tmp_path / "mine" / "cli_test_locks.py").write_text(LOCKS)
    workload = "{kind: mutex, clients: 1, keys: 1, rate: 20/s, lease: 100ms, hold: 1ms}"
    text = f"system: cli_test_locks:Locks\ntime_limit: 500ms\nnodes: 1\nworkload: {workload}\n"
    (tmp_path / "mine" / "s.yaml").write_text(text)
    result = started("run", "mine/s.yaml", "--seed", "8", "--json", cwd=tmp_path)
    assert result.returncode == 0, result.stderr
    folder = tmp_path / json.loads(result.stdout)["run"]["folder"]
    assert json.loads((folder / "versions.json").read_text())["system"] == {
        "name": "cli_test_locks:Locks",
        "version": f"lockd {metadata.version('fencepost')}",
        "tokens_span_keys": True,
        "promises": {
            "tokens": "all-keys",
            "lease": "ends",
            "survives": ["restart", "failover", "minority"],
            "fair": True,
            "permits": 1,
            "shared": False,
            "clock": "monotonic",
            "declared_by": "the system cli_test_locks:Locks",
        },
        "folder": str((tmp_path / "mine").resolve()),
    }
    # What the command line said is in the run's scenario; the file was another one.
    assert "seed: 8\n" in (folder / "scenario.yaml").read_text()
    assert started("repro", folder / "repro.yaml", cwd=tmp_path).returncode == 0
    assert started("check", folder, cwd=tmp_path).returncode == 0
    (tmp_path / "mine" / "cli_test_locks.py").unlink()
    assert started("check", folder, cwd=tmp_path).returncode == 0
    assert started("repro", folder / "repro.yaml", cwd=tmp_path).returncode == 0  # from the run's copy of the module
    shutil.rmtree(folder / "code")
    result = started("repro", folder / "repro.yaml", cwd=tmp_path)
    assert result.returncode == 254
    assert "there is no module cli_test_locks; it has to be in the scenario's folder" in result.stderr


def test_the_runs_of_a_store_are_listed(tmp_path: Path) -> None:
    for second in (4, 5):
        folder = tmp_path / "store" / "mine" / f"2026-01-02T03-04-0{second}Z"
        folder.mkdir(parents=True)
        (folder / "scenario.yaml").write_text("")
        document = {"verdict": "invalid", "run": {"scenario": "my [locks]", "seed": 7, "exit_code": 1}}
        (folder / "results.json").write_text(json.dumps(document))
    result = fencepost("runs", "--most", "1", cwd=tmp_path)
    assert result.returncode == 0
    head, run, more = result.stdout.splitlines()
    assert head.split() == ["began", "scenario", "seed", "place", "verdict", "exit", "folder"]
    assert run.split() == [
        "2026-01-02T03-04-05Z",
        "my",
        "[locks]",
        "7",
        "-",
        "invalid",
        "1",
        "store/mine/2026-01-02T03-04-05Z",
    ]
    assert more == "and 1 more"
    document = json.loads(fencepost("runs", "--json", cwd=tmp_path).stdout)
    assert (document["all"], [run["seed"] for run in document["runs"]]) == (2, [7, 7])
    result = fencepost("runs", "--store", "none", cwd=tmp_path)
    assert result.returncode == 254
    assert "none: there is no such directory" in result.stderr
