"""`fencepost check` on several histories, and what a single one makes it import."""

import gzip
import json
import lzma
import os
import signal
import subprocess
import sys

import pytest
from junitparser import JUnitXml

from fencepost.gates.histories import check as checking
from fencepost.gates.histories import discovery
from fencepost.output.console.progress_line import LOG_S, ProgressLine
from tests.fencepost.typed import ROOT, fencepost


def register(read, outcome="ok"):
    steps = [("invoke", "write", 1), (outcome, "write", 1), ("invoke", "read", "nil"), (outcome, "read", read)]
    return "".join(f"{{:process 0 :type :{type} :f :{f} :value {value}}}\n" for type, f, value in steps)


FILES = {"valid.edn": register(1), "stale.edn": register(2), "idle.edn": register(1, "fail"), "cut.edn": "{:process"}
CODES = {"valid.edn": 0, "stale.edn": 1, "idle.edn": 2, "cut.edn": 254, "missing.edn": 254}


@pytest.fixture
def run(tmp_path):
    for name, text in FILES.items():
        (tmp_path / name).write_text(text)
    return lambda arguments: fencepost("check", *arguments.split(), "--model", "register", cwd=tmp_path)


@pytest.mark.parametrize("jobs", [1, 3])
@pytest.mark.parametrize(
    ("names", "code"),
    [
        ("cut.edn missing.edn valid.edn stale.edn idle.edn", 1),
        ("idle.edn cut.edn valid.edn", 254),
        ("valid.edn idle.edn", 2),
    ],
)
def test_each_history_has_its_own_result_and_the_worst_counts(run, names, code, jobs):
    done = run(f"{names} --json --jobs {jobs}")
    document = json.loads(done.stdout)
    assert (done.returncode, document["exit_code"]) == (code, code)
    assert [(one["path"], one["exit_code"]) for one in document["histories"]] == [(n, CODES[n]) for n in names.split()]
    assert [line.split()[1] for line in done.stderr.splitlines()[: len(names.split())]] == names.split()
    assert sum(document["counts"].values()) == len(names.split())


def test_a_history_has_the_same_results_as_when_checked_alone(run):
    alone = json.loads(run("stale.edn --json").stdout)
    assert json.loads(run("stale.edn valid.edn --json").stdout)["histories"][0]["claims"] == alone["claims"]


def test_quiet_lists_only_what_needs_attention(run):
    assert [name in run(". --quiet").stdout for name in ("valid.edn", "stale.edn", "cut.edn")] == [False, True, True]


@pytest.mark.parametrize(
    ("arguments", "elements"),
    [(".", {"cut.edn": "error", "idle.edn": "error", "stale.edn": "failure", "valid.edn": ""}), ("stale.edn", None)],
)
def test_junit(run, tmp_path, arguments, elements):
    assert run(f"{arguments} --junit out.xml").returncode == 1
    (suite,) = JUnitXml.fromfile(str(tmp_path / "out.xml"))
    found = {case.name: "".join(type(one).__name__.lower() for one in case.result) for case in suite}
    assert found == (elements or {"stale.edn": "failure"})


@pytest.mark.parametrize("accident", [lambda: os.kill(os.getpid(), signal.SIGKILL), lambda: 1 / 0])
def test_a_check_that_dies_does_not_stop_the_others(run, monkeypatch, accident):
    check = checking.check

    def unlucky(request, events_wanted):
        return accident() if request.path.name == "idle.edn" else check(request, events_wanted)

    monkeypatch.setattr(checking, "check", unlucky)
    done = run("idle.edn valid.edn cut.edn --jobs 1 --json")
    assert (done.returncode, [one["exit_code"] for one in json.loads(done.stdout)["histories"]]) == (255, [255, 0, 254])


@pytest.mark.parametrize("wrong", ["--draw pictures", "--jobs -1", "--clock-error much", "-", "--junit no/out.xml"])
def test_a_wrong_option_is_refused_once(run, wrong):
    done = run(f"valid.edn stale.edn {wrong}")
    assert (done.returncode, done.stdout, len(done.stderr.splitlines())) == (254, "", 1)


def test_the_runs_of_a_jepsen_store_are_found_once(tmp_path):
    files = ["etcd/1/history.edn", "etcd/1/n1/etcd.log", "etcd/2/jepsen.log", "etcd/3/test.jepsen", "etcd/notes.json"]
    for name in [*files, "own.edn.gz", "README.md", ".git/HEAD.txt"]:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_bytes(gzip.compress(b""))
    (tmp_path / "current").symlink_to("etcd/2")
    (tmp_path / "etcd" / "loop").symlink_to("..")
    found = discovery.find([tmp_path, tmp_path / "own.edn.gz"])
    assert [[str(path.relative_to(tmp_path)) for path in paths] for paths in found] == [
        ["etcd/1", "etcd/2", "etcd/3/test.jepsen", "own.edn.gz"],
        ["README.md", "etcd/notes.json"],
    ]


@pytest.mark.parametrize(
    ("beside", "checked", "ignored"),
    [
        ("history-2.jsonl", ["history-2.jsonl"], []),
        ("other.edn.gz server.log", ["other.edn.gz"], ["server.log"]),
        ("history.edn", [], ["history.edn"]),
        ("more/history.jsonl", ["more"], []),
        ("run.json results.json wire.jsonl harness.log nodes/n1/applied.jsonl", [], []),
        ("run.json history-2.jsonl other.jsonl", ["history-2.jsonl"], ["other.jsonl"]),
        ("history history.jsonl.1 .b.jsonl ._history.jsonl", [], [".b.jsonl", "history", "history.jsonl.1"]),
    ],
)
@pytest.mark.parametrize("above", [False, True])
def test_no_history_beside_another_is_left_out_in_silence(tmp_path, beside, checked, ignored, above):
    folder = tmp_path / "histories"
    for name in ["history.jsonl", *beside.split()]:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).touch()
    found = discovery.find([tmp_path if above else folder])
    assert [[str(path.relative_to(folder)) for path in paths] for paths in found] == [[".", *checked], ignored]


def test_a_directory_with_a_usual_name_is_invalid_if_any_history_is(run, tmp_path):
    (folder := tmp_path / "two").mkdir()
    (folder / "history.edn").write_text(register(1))
    (folder / "stale.txt").write_text(register(2))
    done = run("two --json")
    assert (done.returncode, json.loads(done.stdout)["ignored"]) == (0, ["two/stale.txt"])
    (folder / "history-2.edn").write_text(register(2))
    assert run("two").returncode == 1


@pytest.mark.parametrize(("suffix", "compress"), [("gz", gzip.compress), ("xz", lzma.compress)])
def test_a_run_with_a_compressed_history_is_checked(run, tmp_path, suffix, compress):
    stale = compress(register(2).encode())
    files = {"1/history.edn": register(1).encode(), f"2/history.edn.{suffix}": stale, "3/history.edn": b""}
    for name, content in files.items():
        (tmp_path / "store" / name).parent.mkdir(parents=True)
        (tmp_path / "store" / name).write_bytes(content)
    done = run("store --json")
    assert [one["exit_code"] for one in json.loads(done.stdout)["histories"]] == [0, 1, 254]
    assert done.stderr.splitlines()[2].split()[1:3] == ["store/3", "history.edn:"]
    assert run("store/2").returncode == 1


@pytest.mark.usefixtures("run")
def test_a_register_does_not_pass_as_a_fenced_resource(tmp_path):
    # The second write has the lower number, which is a violation only if the numbers are tokens.
    (tmp_path / "tokens.edn").write_text(register(1).replace(":value 1", ":value 2") + register(1))
    (tmp_path / "named.edn").write_text((tmp_path / "tokens.edn").read_text().replace(":value", ":token"))
    commands = ["stale.edn", "stale.edn valid.edn", "tokens.edn", "tokens.edn --token value", "named.edn"]
    assert [fencepost("check", *one.split(), cwd=tmp_path).returncode for one in commands] == [254, 254, 254, 1, 1]


def test_a_directory_without_histories_is_not_valid(run, tmp_path):
    (tmp_path / "empty").mkdir()
    assert [run(arguments).returncode for arguments in ("empty", "valid.edn empty")] == [254, 254]


def test_progress_appears_only_when_work_takes_long(capsys):
    now = [0.0]
    with ProgressLine(clock=lambda: now[0]) as line, ProgressLine(quiet=True, clock=lambda: now[0]) as quiet:
        for now[0] in (LOG_S / 2, LOG_S, 1.5 * LOG_S, 2 * LOG_S):
            line.show(f"{now[0] / LOG_S:g}")
            quiet.show("quiet")
    assert capsys.readouterr().err.split() == ["1", "2"]


@pytest.mark.parametrize(
    ("arguments", "unused"),
    [
        ("history.jsonl --claims linearizable", {"checker.search", "checker.formats.reader", "regex", "yaml"}),
        ("app.log --fields locks.yaml", {"checker.search", "cluster.places", "checker.recordings.watch_reader"}),
    ],
)
def test_only_what_the_input_needs_is_imported(arguments, unused):
    program = "import sys; from fencepost import cli\ntry: cli.main()\nfinally: print(*sys.modules)"
    command = [sys.executable, "-c", program, "check", *arguments.split()]
    done = subprocess.run(command, cwd=ROOT / "docs" / "examples", capture_output=True, text=True, check=False)
    assert done.returncode in (0, 1)
    assert not {"numpy", "checker.certificates", "networkx", "rich", *unused} & set(done.stdout.split())
