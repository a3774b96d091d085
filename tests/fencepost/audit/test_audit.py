"""Audits: their statements, signatures and verification."""

from __future__ import annotations

import base64
import json
import re
import shlex
import shutil
import subprocess

import pytest

from fencepost.gates.audit import home_paths
from fencepost.results.entries import bug_entry
from fencepost.runs.analysis import node_evidence
from tests.fencepost.audit.calm_scenario import CALM
from tests.fencepost.typed import fencepost


@pytest.fixture(scope="module")
def audits(tmp_path_factory):
    """Signed audits of a correct and of a broken lockd."""
    folder = tmp_path_factory.mktemp("audits")
    (folder / "release.whl").write_bytes(b"what is shipped")
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / "key"], check=True)
    common = ["--subject", folder / "release.whl", "--sign", folder / "key"]
    (folder / "load.yaml").write_text(f"name: load\n{CALM}")
    assert fencepost("audit", "run", folder / "load.yaml", *common, "--out", folder / "good").returncode == 0
    (folder / "load.yaml").write_text(f"name: load\nmutant: every-node-grants\n{CALM}")
    result = fencepost("audit", folder / "load.yaml", *common, "--out", folder / "bad", "--baseline", folder / "good")
    assert result.returncode == 1
    (folder / "printed").write_text(result.stdout)
    return folder


def contents(folder):
    return {path: path.is_file() and path.read_bytes() for path in folder.rglob("*")}


def test_an_audit_has_one_verdict_word_in_its_last_line(audits):
    printed = (audits / "printed").read_text().rpartition("\nTested: ")[2]  # after the runs' own output
    assert re.findall(r"\b(?:(?:IN)?VALID|PASSED|WARNED|FAILED)\b", printed) == ["FAILED"]
    assert printed.splitlines()[-1].startswith("FAILED: no run used release.whl")
    untied = json.loads((audits / "good/statement.json").read_text())["predicate"]
    assert (untied["result"], "no run used" in untied["headline"], "passed" in untied["headline"]) == (
        "WARNED",
        True,
        False,
    )


def test_diff_compares_audits_and_its_replay_writes_into_neither(audits, tmp_path):
    for name in ("good", "bad"):
        shutil.copytree(audits / name, tmp_path / "audits" / name)
    before = contents(tmp_path / "audits")
    done = fencepost("diff", "audits/good", "audits/bad", cwd=tmp_path)
    assert done.returncode == 1
    replay = shlex.split(re.search(r"Replay: +\S*fencepost (.*)", done.stdout)[1])
    assert "--store" not in replay
    assert fencepost(*replay, "--store", "audits/bad/runs", cwd=tmp_path).returncode == 1
    assert len([*tmp_path.glob("store/load/*")]) == 1
    assert contents(tmp_path / "audits") == before
    assert "has no runs" in fencepost("diff", "audits", "audits/bad", cwd=tmp_path).stderr


@pytest.mark.parametrize(
    ("command", "code"),
    [
        ("runs --store good/runs", 0),
        ("run load.yaml --store good/runs", 254),
        ("suite load.yaml --store good/runs", 254),
        ("suite load.yaml --junit good/junit.xml", 254),
        ("gc --store good/runs --age 1ms --delete", 254),
        ("audit load.yaml --subject release.whl --out good/next", 254),
    ],
)
def test_no_command_changes_an_audit(audits, command, code):
    before = contents(audits / "good")
    assert fencepost(*command.split(), cwd=audits).returncode == code
    assert contents(audits / "good") == before


def test_a_running_audit_names_a_bug_by_its_path(audits, tmp_path, monkeypatch):
    replays = []

    def while_running(run, *_):
        replays.append(bug_entry.replay_command("f0000001", run.parents[1], run))

    monkeypatch.setattr(node_evidence, "collect", while_running)
    fencepost("audit", "load.yaml", "--subject", "release.whl", "--out", tmp_path, cwd=audits)
    assert [shlex.split(replay)[2:] for replay in replays] == [[str(*tmp_path.glob("runs/load/*"))]]


@pytest.mark.slow
@pytest.mark.parametrize("options", [[], ["--keep-data"]])
def test_an_audit_has_server_data_only_on_request(audits, tmp_path, monkeypatch, options):
    def collect(run, *_):
        (run / "nodes/n1/data").mkdir(parents=True)
        (run / "nodes/n1/data/log").write_text("a grant")

    monkeypatch.setattr(node_evidence, "collect", collect)
    fencepost("audit", "load.yaml", "--subject", "release.whl", "--out", tmp_path, *options, cwd=audits)
    assert bool([*tmp_path.glob("runs/*/*/nodes/n1/data/log")]) == bool(options)


def test_a_planted_bug_got_worse_and_is_named(audits):
    statement = json.loads((audits / "bad" / "statement.json").read_text())
    assert statement["subject"][0]["name"] == "release.whl"
    assert (statement["predicate"]["result"], statement["predicate"]["gotWorse"]) == ("FAILED", ["load"])
    page = (audits / "bad" / "audit.html").read_text()
    assert "got worse" in page
    assert "network partitions" in page, "what was not tested"
    [ran] = statement["predicate"]["ran"]
    assert ran.startswith("lockd (every-node-grants)")
    assert ran.endswith("at sim")
    assert ran in page


def test_an_audit_in_the_home_directory_does_not_name_it(audits, tmp_path, monkeypatch):
    (home := tmp_path / "zoë smith").mkdir()
    monkeypatch.setenv("HOME", str(home))
    scenario = shutil.copy(audits / "load.yaml", home)
    baseline = shutil.copytree(audits / "good", home / "earlier")
    fencepost("audit", scenario, "--subject", scenario, "--out", home / "audit", "--baseline", baseline)
    published = shutil.move(home / "audit", tmp_path / "published")
    assert [file for file in published.rglob("*") if file.is_file() and b"smith" in file.read_bytes()] == []
    assert fencepost("audit", "verify", published).returncode == 0


def test_only_paths_in_the_home_directory_change_and_never_the_tested_code(tmp_path, monkeypatch):
    (home := tmp_path / "al").joinpath("project").mkdir(parents=True)
    monkeypatch.setenv("HOME", str(home))
    (run := tmp_path / "run").joinpath("code").mkdir(parents=True)
    (run / "versions.json").write_text(json.dumps([f"in\n{home}/x", f"{home}ice", f"/backup{home}", str(home)]))
    (run / "repro.yaml").write_text(f"[{home}/project/compose.yaml, {home}/in-a-container]")
    (run / "code/adapter.py").write_text(f"# {home}")
    assert home_paths.remove(run) == [run / "code/adapter.py"]
    assert json.loads((run / "versions.json").read_text()) == ["in\n~/x", f"{home}ice", f"/backup{home}", "~"]
    assert (run / "repro.yaml").read_text() == f"[~/project/compose.yaml, {home}/in-a-container]"
    assert (run / "code/adapter.py").read_text() == f"# {home}"


@pytest.mark.slow
def test_an_audit_is_whole_until_a_byte_changes(audits):
    assert fencepost("audit", "verify", audits / "good").stdout.endswith("intact, signed\n")
    for path in sorted((audits / "good").rglob("*")):
        if path.is_file() and path.stat().st_size:
            before = path.read_bytes()
            middle = len(before) // 2
            path.write_bytes(before[:middle] + bytes([before[middle] ^ 1]) + before[middle + 1 :])
            changed = fencepost("audit", "verify", audits / "good")
            path.write_bytes(before)
            assert changed.returncode == 1, path
    assert fencepost("audit", "verify", audits / "good").returncode == 0


def test_the_signer_is_checked_only_against_a_list_of_signers(audits):
    assert "whose owner was not checked" in fencepost("audit", "verify", audits / "good").stdout
    key = (audits / "key.pub").read_text()
    (audits / "signers").write_text(f"release@example.org {key}")
    arguments = ["audit", "verify", audits / "good", "--signers", audits / "signers", "--identity"]
    assert fencepost(*arguments, "release@example.org").returncode == 0
    assert fencepost(*arguments, "somebody@example.org").returncode == 1


def test_the_envelope_signs_the_statement_as_dsse_specifies(audits, tmp_path):
    envelope = json.loads((audits / "good/statement.dsse.json").read_text())
    payload = base64.b64decode(envelope["payload"])
    assert payload == (audits / "good/statement.json").read_bytes()
    (tmp_path / "sig").write_bytes(base64.b64decode(envelope["signatures"][0]["sig"]))
    signed = f"DSSEv1 28 {envelope['payloadType']} {len(payload)} ".encode() + payload
    command = ["ssh-keygen", "-Y", "check-novalidate", "-n", "fencepost-audit", "-s", tmp_path / "sig"]
    subprocess.run(command, input=signed, check=True)


def test_an_audit_in_which_nothing_ran_has_failed(audits, tmp_path):
    assert fencepost(
        "audit",
        tmp_path / "gone.yaml",
        audits / "key.pub",
        "--subject",
        audits / "release.whl",
        "--out",
        tmp_path / "a",
    ).returncode
    predicate = json.loads((tmp_path / "a/statement.json").read_text())["predicate"]
    assert (predicate["result"], predicate["warnedTests"]) == ("FAILED", [])
    assert fencepost("audit", "verify", tmp_path / "a").returncode == 0


@pytest.mark.parametrize("option", ["--baseline", "--sign", "--subject"])
def test_a_missing_input_is_refused_before_anything_runs(audits, tmp_path, option):
    arguments = ["--subject", audits / "release.whl", "--out", tmp_path / "a", option, tmp_path / "nowhere"]
    done = fencepost("audit", audits / "load.yaml", *arguments)
    assert (done.returncode, option in done.stderr, (tmp_path / "a").exists()) == (254, True, False)
