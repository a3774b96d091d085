"""A run directory describes itself: nothing outside it changes its verdict."""

import json
import shutil
from dataclasses import replace

import msgspec
import pytest

import checker
from cluster.places.ownership_markers import Harness
from fencepost.basics.atomic_files import write_json
from fencepost.basics.run_folder import RunFolder
from fencepost.basics.terminal_escaping import indented
from fencepost.gates.histories import check as checking
from fencepost.runs.analysis import judging, record
from fencepost.runs.analysis.stored_run import RunState, StoredRun
from fencepost.scenario import adapters
from tests.checker import script
from tests.fencepost import everyones_lock, stored_verdicts
from tests.fencepost.suites.made_up_runs import Story
from tests.fencepost.typed import fencepost, written
from tests.needed import needs_program
from tests.sampling import first_quick


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    folder = tmp_path_factory.mktemp("project")
    (folder / "client.py").write_text(everyones_lock.PYTHON)
    (folder / "scenario.yaml").write_text(everyones_lock.SCENARIO)
    done = everyones_lock.fencepost("run", "scenario.yaml", cwd=folder)
    assert done.returncode == 1, done.stdout + done.stderr
    return folder


@pytest.fixture
def project(original, tmp_path):
    return shutil.copytree(original, tmp_path / "project", symlinks=True)


@pytest.mark.live
@pytest.mark.parametrize("recorded", first_quick([True, False], 1), ids=["with run.json", "of an earlier version"])
@pytest.mark.parametrize("adapter", ["ends", "unknown promise", "not python", "deleted"])
def test_the_adapter_does_not_change_a_stored_verdict(project, adapter, recorded):
    run = RunFolder(project / "store/latest")
    stored = json.loads(run.results.read_text())
    told = fencepost("explain", "--json", cwd=project).stdout
    if not recorded:
        run.record.unlink()
    if adapter == "deleted":
        (project / "client.py").unlink()
        shutil.rmtree(run.code)
    else:
        text = "def (" if adapter == "not python" else everyones_lock.PYTHON.replace("renewed", adapter)
        (project / "client.py").write_text(text)
    checked = fencepost("check", "store/latest", "--json", cwd=project)
    assert checked.returncode == 1, checked.stderr
    assert json.loads(checked.stdout)["claims"] == stored["claims"]
    assert fencepost("explain", "--json", cwd=project).stdout == told


@pytest.mark.live
def test_a_changed_verdict_is_noticed(project):
    (run,) = stored_verdicts.runs(project / "store")
    assert list(stored_verdicts.disagreements(run)) == []
    run.folder.record.write_text(run.folder.record.read_text().replace("renewed", "ends"))
    assert list(stored_verdicts.disagreements(run))
    warnings = json.loads(fencepost("check", run.folder.path, "--json").stdout)["warnings"]
    assert any("mutual-exclusion was invalid" in warning for warning in warnings)


@pytest.mark.parametrize("how", [(), ("--engine", "columns"), ("--model", "mutex")], ids=" ".join)
@pytest.mark.parametrize("stored", ["valid", "unknown", "invalid"])
def test_every_engine_warns_if_it_contradicts_the_stored_verdict(tmp_path, how, stored):
    run = RunFolder(Story().run(tmp_path).folder)
    rules = record.Rules(("mutual-exclusion", "fencing"), checker.Options())
    write_json(run.record, msgspec.to_builtins(record.Record(record.FORMAT, "load", "mine", 1, "", rules)))
    results = json.loads(run.results.read_text())
    results["claims"]["mutual-exclusion"]["verdict"] = stored
    write_json(run.results, results)
    checked = json.loads(fencepost("check", run.path, "--json", *how).stdout)
    assert checked["verdict"] == "valid"
    assert [stored in warning for warning in checked["warnings"]] == ([] if stored == "valid" else [True])


@pytest.mark.live
@pytest.mark.slow
@needs_program("redis-server")
def test_check_explain_and_the_report_agree_with_field_runs_whose_adapters_are_gone(tmp_path, monkeypatch):
    names = [f"{name}{control}" for name in ("redis-lost-reply", "redbeat-fraction") for control in ("", "-control")]
    done = everyones_lock.fencepost("suite", *names, "--jobs", "4", cwd=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
    monkeypatch.setattr(adapters, "SHIPPED", tmp_path / "gone")
    runs = stored_verdicts.runs(tmp_path / "store")
    for run in runs:
        shutil.rmtree(run.folder.code)
    assert sorted(bool(run.violated) for run in runs) == [False, False, True, True]
    assert [problem for run in runs for problem in stored_verdicts.disagreements(run)] == []


@pytest.mark.live
def test_a_run_with_a_wire_log_is_judged_with_it_whatever_the_engine(project, monkeypatch):
    judged = []
    monkeypatch.setattr(StoredRun, "wire", ["a message"])
    monkeypatch.setattr(judging, "judge", lambda history, _, wire: judged.append(wire) or checker.check(history))
    request = checking.request(project / "store/latest", ["recovery"], None, False, engine="columns")
    checking.check(request, events_wanted=False)
    assert judged == [["a message"]]


@pytest.mark.live
def test_the_promises_decide_this_run(project):
    stored = StoredRun(RunFolder(project / "store/latest"))
    rules = stored.rules
    weaker = replace(rules.options, promises=replace(rules.options.promises, lease="ends"))
    assert stored.violated == stored.judge().violated == ("mutual-exclusion",)
    assert stored.judge(rules=type(rules)(rules.claims, weaker)).violated == ()


@pytest.mark.live
@pytest.mark.parametrize("content", ["", "[]", '{"format": 1}', '{"format": 2}', "\udcff"])
def test_an_unreadable_record_is_refused_rather_than_guessed(project, content):
    run = RunFolder(project / "store/latest")
    run.record.write_text(content, errors="surrogateescape")
    checked = fencepost("check", run.path)
    assert (checked.returncode, "run.json" in checked.stderr) == (254, True)
    assert StoredRun(run).state is RunState.FINISHED


THIS = Harness.this()


@pytest.mark.parametrize("file", ["run.json", "versions.json"])
@pytest.mark.parametrize(
    ("ending", "harness", "state"),
    [
        ({}, THIS, RunState.FINISHED),
        ({"interrupted": "SIGINT"}, THIS, RunState.INTERRUPTED),
        ({"failure": "no port", "interrupted": "SIGINT"}, THIS, RunState.FAILED),
        (None, THIS, RunState.RUNNING),
        (None, replace(THIS, pid=2**22 + 1), RunState.KILLED),
        (None, replace(THIS, machine="elsewhere"), RunState.UNKNOWN),
    ],
)
def test_a_directory_says_whether_its_run_finished(tmp_path, file, ending, harness, state):
    (tmp_path / file).write_text(json.dumps({"harness": str(harness)}))
    if ending is not None:
        (tmp_path / "results.json").write_text(json.dumps({"run": ending}))
    stored = StoredRun(RunFolder(tmp_path))
    assert stored.state is state
    assert (stored.cut_short is None) is (state is RunState.FINISHED)


HISTORY = """
0 acquire a lease_ms=1000
0 ok token=1
0 release a token=1
0 ok
"""


def test_verify_names_the_claims_that_a_certificate_does_not_mention(tmp_path):
    history, proof = written(tmp_path / "history.jsonl", script.events(HISTORY)), tmp_path / "proof.json"
    assert fencepost("check", history, "--claims", "fencing", "--certificate", proof).returncode == 0
    verified = fencepost("verify", history, proof, "--json")
    assert verified.returncode == 0
    assert json.loads(verified.stdout)["unproved"].keys() == {"linearizable", "mutual-exclusion", "resource"}

    claims = {"fencing": {"verdict": "valid"}, "available": {"verdict": "invalid"}}
    results = {"claims": claims, "operations": {}, "coverage": {}, "seconds": 0}
    (tmp_path / "results.json").write_text(json.dumps(results))
    (line,) = (line for line in fencepost("verify", tmp_path, proof).stdout.splitlines() if "no proof" in line)
    assert "availability" in line
    assert "INVALID" in line


@pytest.mark.live
@pytest.mark.slow
def test_the_further_lines_of_an_exception_cannot_pass_for_output(tmp_path):
    raising = 'raise RuntimeError("first line\\n::error::second line\\nVALID")'
    (tmp_path / "lock.py").write_text(everyones_lock.PYTHON.replace("return key", raising))
    done = everyones_lock.fencepost("try", "lock", cwd=tmp_path)
    assert done.returncode == 1
    assert "second line" in done.stdout
    assert not [line for line in done.stdout.splitlines() if line.startswith("VALID") or line.strip().startswith("::")]


def test_indenting_keeps_the_text():
    assert indented("a\nb\n\n  ::c\x1b").split() == ["a", "b", "\\x3a:c\\x1b"]
