"""Clients in other languages through the command line, as a new user meets them."""

import json
import shutil
import socket

import psutil
import pytest

from tests.fencepost.started import finish, start
from tests.fencepost.typed_apart import fencepost
from tests.needed import needs_program
from tests.patience import until

TRY = "do: acquire, key: k1, value: {lease_ms: 50000, wait_ms: 0}"
TWO_ACQUIRES = f"""
library: my_lock.yaml
time_limit: 60s
checks: [mutual-exclusion]
workload:
  {{kind: mutex, clients: 2, keys: 1, rate: 10/s, lease: 2s, hold: 10ms, steps: [
    {{id: a, client: 0, {TRY}, grant: first}},
    {{id: b, after: a, at: 1s, client: 1, {TRY}, grant: second}},
    {{after: b, at: 200ms, client: 0, do: release, key: k1, grant: first}},
    {{after: b, at: 200ms, client: 1, do: release, key: k1, grant: second}}]}}
"""
SLOW = {"java": "javac", "php": "php", "node": "node", "rust": "cargo"}


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize(
    "language",
    [
        "sh",
        pytest.param("go", marks=needs_program("go")),
        *(pytest.param(name, marks=needs_program(tool)) for name, tool in SLOW.items()),
    ],
)
def test_each_template_passes_try(tmp_path, language):
    assert (
        fencepost("new", "library", "my-lock", "--language", language, "--folder", "a b", cwd=tmp_path).returncode == 0
    )
    tried = fencepost("try", "a b/my_lock.yaml", cwd=tmp_path)
    assert tried.returncode == 0, tried.stdout + tried.stderr


@pytest.mark.live
@pytest.mark.slow
def test_a_broken_program_is_the_subject_of_a_report_that_runs_elsewhere(tmp_path):
    project = tmp_path / "project"
    fencepost("new", "library", "my-lock", "--language", "sh", "--folder", project, cwd=tmp_path)
    client = project / "my_lock_client" / "client.sh"
    client.write_text(client.read_text().replace(" NX ", " "))
    clock = "nemesis: [{fault: client-clock, target: [client-1], jump: +60s, at: 0s, for: 1s}]"
    (project / "story.yaml").write_text(TWO_ACQUIRES + clock)
    ran = fencepost("run", "story.yaml", "--json", cwd=project)
    assert ran.returncode == 1, ran.stdout + ran.stderr
    report = shutil.copytree(project / json.loads(ran.stdout)["run"]["folder"], tmp_path / "report")
    shutil.rmtree(project)
    subject = json.loads((report / "versions.json").read_text())["subject"]
    assert (subject["kind"], subject["name"]) == ("program", "my_lock")
    assert "a clock shift cannot reach" in (report / "history.jsonl").read_text()
    again = fencepost("run", "report/repro.yaml", cwd=tmp_path)
    assert again.returncode == 1
    assert "differs" not in again.stdout


@pytest.mark.live
@pytest.mark.slow
def test_a_lost_notice_ends_the_hold(tmp_path):
    (tmp_path / "my_lock.yaml").write_text(
        "server: files\ncalls: lost\ncommand: echo @fencepost ready; while read call id rest; do"
        " [ $call = release ] || echo @fencepost lost $id; echo @fencepost yes; done"
    )
    (tmp_path / "story.yaml").write_text(TWO_ACQUIRES)
    ran = fencepost("run", "story.yaml", "--json", cwd=tmp_path)
    assert json.loads(ran.stdout)["claims"]["mutual-exclusion"]["verdict"] == "valid"


@pytest.mark.live
@pytest.mark.slow
def test_an_audit_runs_the_released_program_instead_of_the_working_copy(tmp_path):
    fencepost("new", "library", "my-lock", "--language", "sh", cwd=tmp_path)
    release = tmp_path / "release 2" / "client.sh"
    release.parent.mkdir()
    release.write_text((tmp_path / "my_lock_client" / "client.sh").read_text().replace(" NX ", " "))
    (tmp_path / "story.yaml").write_text(TWO_ACQUIRES)
    (tmp_path / "suite.yaml").write_text("suite: release\nscenarios: [story.yaml]")
    assert fencepost("suite", "suite.yaml", cwd=tmp_path).returncode == 0
    audit = fencepost("audit", "suite.yaml", "--suite-only", "--subject", release, "--out", "audit", cwd=tmp_path)
    assert audit.returncode == 1, audit.stdout + audit.stderr
    assert "no run used" not in audit.stdout


UNRULY = """
command: |
  trap '' TERM HUP INT PIPE
  (setsid env -i sleep 600 &)
  echo @fencepost ready
  read -r call
  timeout 600 sleep 600 &
  touch "$LOCK_CLIENT.hangs"
  while :; do yes | head -c 1M | tee /dev/stderr; sleep 0.1; done
"""


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("killed", [False, True], ids=["ends", "killed"])
@pytest.mark.parametrize(
    "server", ["system: files", "system: tcp\nservers: ['127.0.0.1:PORT']"], ids=["local", "existing"]
)
def test_a_client_that_hangs_forks_floods_and_ignores_signals_leaves_nothing(tmp_path, server, killed):
    def left():
        return [one for one in psutil.process_iter(["cwd"]) if one.info["cwd"] == str(tmp_path)]

    (tmp_path / "my_lock.yaml").write_text(UNRULY)
    workload = "{kind: mutex, clients: 2, keys: 1, rate: 10/s, lease: 1s, hold: 10ms, timeout: 3s}"
    with socket.create_server(("127.0.0.1", 0)) as listener:
        server = server.replace("PORT", str(listener.getsockname()[1]))
        (tmp_path / "s.yaml").write_text(f"library: my_lock.yaml\ntime_limit: 4s\nworkload: {workload}\n{server}")
        harness = start("run", "s.yaml", cwd=tmp_path)
        until(lambda: len(list(tmp_path.glob("*.hangs"))) == 2 or harness.poll() is not None, "both clients hang")
        assert len(left()) >= 8, harness.communicate()
        if killed:
            harness.kill()
        code, stdout, stderr = finish(harness)
    until(lambda: left() == [], "nothing is left")
    assert code == (-9 if killed else 1), stdout + stderr  # a lock that never answers is not available
