"""What was stored by the first release (commit 7a80d97), and what was written against it, is still good.

Nothing in `stored/` is ever made anew: whatever breaks one of these tests breaks users.
"""

from __future__ import annotations

import json
import lzma
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

import checker
from cluster import mutants, places
from cluster.node import cli as lockd
from fencepost import scenario
from fencepost.basics import vocabulary
from fencepost.commands import app
from fencepost.scenario import hosts_file, suite_file
from fencepost.scenario.reader import FIELDS
from fencepost.scenario.workload import RESOURCE_FIELDS, WORKLOAD_FIELDS
from nemesis.kinds import KINDS
from nemesis.spec import CLIENT_TARGETS, SHAPES, TARGETS
from tests.compatibility import interface
from tests.compatibility.commands import ROOT, STORED, fencepost, python
from tests.patience import PATIENCE_S, until
from tests.ports import free_ports
from tests.sampling import first_quick
from tests.tinylock_runs import long_enough
from workloads import kinds

THEN = json.loads((STORED / "interface.json").read_text())


@pytest.fixture
def run(tmp_path: Path) -> Path:
    return Path(shutil.copytree(STORED / "run", tmp_path / "store" / "stored" / "run"))


#: Those of `checker.formats`.
FORMATS = (
    *("Format", "Names", "Record", "Suspicion", "Target", "calls", "detect", "export", "lint", "named_for"),
    *("read_records", "to_events"),
)


@pytest.mark.parametrize("name", first_quick(FORMATS, 2))
def test_every_name_for_other_tools_histories_is_there(name: str) -> None:
    program = (
        f"from checker.formats import {name}; import checker.formats.export; assert not hasattr({name}, '__path__')"
    )
    done = python("-c", f"{program}; assert callable({name})", cwd=ROOT)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("module", interface.MODULES)
def test_every_public_name_is_there_and_takes_what_it_took(module: str) -> None:
    now = interface.names(module)
    for name, then in THEN["names"][module].items():
        assert name in now, f"{module}.{name} is gone"
        assert set(then.get("members", ())) <= set(now[name].get("members", ())), f"members of {module}.{name}"
        taken = then.get("parameters")
        if taken is not None:
            takes = now[name]["parameters"]
            assert set(taken) <= set(takes), f"parameters of {module}.{name}"
            needed = {parameter for parameter, needs in takes.items() if needs}
            assert needed <= {parameter for parameter, needs in taken.items() if needs}, f"{module}.{name} needs more"


@pytest.mark.parametrize(("program", "commands"), [("fencepost", app), ("lockd", lockd.app)])
def test_every_option_is_there(program: str, commands: object) -> None:
    now = interface.options(commands)
    for command, words in THEN["options"][program].items():
        options = {word for word in words if word.startswith("-")}  # arguments have no names to type
        assert options <= set(now[command]), f"{program} {command}"


def test_every_word_of_scenarios_is_there() -> None:
    now = {
        "claims": checker.CLAIMS,
        "coverage": checker.COVERAGE_KEYS,
        "scenario fields": FIELDS,
        "workload fields": [*WORKLOAD_FIELDS, *RESOURCE_FIELDS],
        "workloads": kinds.names(),
        "targets": [*TARGETS, *CLIENT_TARGETS],
        "shapes": SHAPES,
        "places": places.names(),
        "mutants": mutants.names(),
    }
    then = dict(THEN["words"])
    for fault, options in then.pop("faults").items():
        assert set(options) <= set(KINDS[fault].parameters), fault
    assert then.keys() == now.keys()
    for what, words in then.items():
        assert set(words) <= set(now[what]), what


def test_scenarios_suites_and_hosts_are_understood() -> None:
    loaded = scenario.load(STORED / "words.yaml")
    assert (len(loaded.nemesis), loaded.checks[-1], loaded.seed) == (13, "beliefs", 7)
    assert [entry.load().place for entry in suite_file.load(STORED / "suite.yaml").entries] == ["local", "sim"]
    assert [host.port for host in hosts_file.load(STORED / "hosts.yaml")] == [22, 2222, 22]


def test_a_run_is_checked_and_listed_as_it_was(run: Path) -> None:
    then = json.loads((run / "results.json").read_text())
    done = fencepost("check", run, "--json", "--report", "report.html", cwd=run)
    now = json.loads(done.stdout)
    assert done.returncode == then["run"]["exit_code"] == 0, done.stderr
    for what in ("verdict", "operations"):
        assert now[what] == then[what]
    assert now["coverage"].items() >= then["coverage"].items()
    assert {name: claim["verdict"] for name, claim in now["claims"].items()} == {
        name: claim["verdict"] for name, claim in then["claims"].items()
    }
    assert (run / "report.html").stat().st_size > 10_000
    listed = json.loads(fencepost("runs", "--json", cwd=run.parents[2]).stdout)
    assert "stored" in json.dumps(listed)


def test_a_certificate_still_proves_what_it_proved(run: Path) -> None:
    done = fencepost("verify", run, STORED / "certificate.json", cwd=run)
    assert done.returncode == 0, done.stdout + done.stderr
    for claim in ("linearizable", "mutual-exclusion", "fencing", "resource", "leases", "ghosts"):
        assert (claim if claim == "linearizable" else vocabulary.check(claim)) in done.stdout


def test_what_a_run_did_can_be_done_again(run: Path) -> None:
    done = fencepost("repro", run / "repro.yaml", "--place", "sim", "--json", cwd=run)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.live
def test_a_system_of_ones_own_runs(tmp_path: Path) -> None:
    shutil.copytree(STORED / "system", tmp_path, dirs_exist_ok=True)
    done = long_enough(tmp_path / "tinylock.yaml", lambda: fencepost("run", "tinylock.yaml", "--json", cwd=tmp_path))
    assert done.returncode == 1, done.stderr
    assert json.loads(done.stdout)["claims"]["fencing"]["verdict"] == "invalid"


@pytest.fixture
def node(tmp_path: Path) -> Iterator[str]:
    """A node of lockd that starts with what a node of then had on its disk when it was killed."""
    data = tmp_path / "data"
    data.mkdir()
    (data / "log").write_bytes(lzma.decompress((STORED / "lockd-log.xz").read_bytes()))
    (data / "lock").touch()
    (port,) = free_ports(1)
    address = f"127.0.0.1:{port}"
    command = [sys.executable, "-m", "cluster.node", "serve", "--id", "n1", "--listen", address]
    with (tmp_path / "node.log").open("wb") as log:
        process = subprocess.Popen([*command, "--data", str(data), "--insecure"], stderr=log, cwd=ROOT)
    try:
        until(lambda: "role=leader" in (tmp_path / "node.log").read_text(), "the node leads", PATIENCE_S)
        yield address
    finally:
        process.kill()
        process.wait()


@pytest.mark.live
def test_a_program_uses_locks_that_a_node_of_then_has_kept(tmp_path: Path, node: str) -> None:
    done = python(STORED / "program.py", node, tmp_path / "history.jsonl", cwd=tmp_path)
    assert done.stdout.splitlines() == [
        "a fail None held",
        "new ok 5 None",
        "released ok",
        "invalid 1 True linearizable",
        "invalid",
    ], done.stderr
