"""The catalog of commands and the help that is made from it."""

import importlib
import pkgutil
import socket
import subprocess
import sys

import msgspec
import pytest
import typer
from typer.testing import CliRunner

import fencepost.commands
from fencepost.commands import app, command_groups
from tests.checker import script
from tests.fencepost import typed_apart


def test_the_catalog_lists_every_command_with_its_module():
    defined = {}
    for module in pkgutil.iter_modules(fencepost.commands.__path__):
        own = getattr(importlib.import_module(f"fencepost.commands.{module.name}"), "app", app)
        if own is not app:
            defined |= dict.fromkeys(typer.main.get_group(own).commands, module.name)
    assert defined == command_groups.MODULES


def test_help_lists_the_first_commands_and_the_rest_on_request():
    short, text = (CliRunner().invoke(app, [option]).output for option in ("--help", "--help-all"))
    assert [line.split()[0] for line in short.splitlines() if line.startswith("  ")][:3] == ["new", "try", "test"]
    assert ("--help-all" in short, "mutants" in short) == (True, False)
    assert {name for name in command_groups.MODULES if f"\n  {name} " not in text} == {"field"}
    assert text.index("Test a lock:") < text.index("\n  run ") < text.index("Develop lockd:") < text.index("mutants")
    assert "field" not in text
    assert CliRunner().invoke(app, ["field", "--help"]).exit_code == 0


def imported_by(*arguments):
    program = "import sys; from fencepost import cli\ntry: cli.main()\nfinally: print(*sys.modules)"
    return set(subprocess.check_output([sys.executable, "-c", program, *arguments], text=True).splitlines()[-1].split())


def test_help_imports_no_command():
    loaded = imported_by("--help")
    assert "fencepost.commands.command_groups" in loaded
    assert not {"checker", "cluster.places", "docker", "networkx", "numpy"} & loaded


SLOW_TO_IMPORT = {"cluster.places", "docker", "jinja2", "networkx", "numpy", "yaml"}


def test_checking_a_small_valid_history_imports_only_the_graph_and_the_claims_that_it_uses(tmp_path):
    events = script.events("0 acquire a\n0 ok 1\n0 release a 1\n0 ok\n1 acquire a\n1 ok 2")
    (tmp_path / "history.jsonl").write_bytes(msgspec.json.Encoder().encode_lines(events))
    loaded = imported_by("check", tmp_path / "history.jsonl")
    assert SLOW_TO_IMPORT & loaded == {"networkx"}
    assert not {"checker.claims.fairness", "checker.claims.replica_agreement"} & loaded


def test_checking_against_a_model_imports_no_rule_about_locks(tmp_path):
    (tmp_path / "history.edn").write_text(
        "{:process 0, :type :invoke, :f :write, :value 1}\n{:process 0, :type :ok, :f :write, :value 1}\n"
    )
    loaded = imported_by("check", tmp_path / "history.edn", "--model", "register")
    assert "checker.search" in loaded
    rules = {"checker.chances", "checker.claims.fencing", "checker.faults.exemptions", "checker.service"}
    assert not (SLOW_TO_IMPORT | rules) & loaded


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("command", ["run", "repro"])
def test_quiet_still_says_why_the_harness_failed(tmp_path, command):
    (tmp_path / "lock.py").write_text("class Lock:\n    server = 'redis'\n    def lock(self, *_): pass\n")
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        (tmp_path / "scenario.yaml").write_text(
            f"library: lock\nservers: ['127.0.0.1:{refusing.getsockname()[1]}']\nready_timeout: 1s\ntime_limit: 5s\n"
            "workload: {kind: mutex, clients: 1, keys: 1, rate: 1/s, lease: 1s, hold: 1ms}"
        )
        ran = typed_apart.fencepost(command, "-q", "scenario.yaml", cwd=tmp_path)
    assert ran.returncode == 255
    assert "Fencepost failed: " in ran.stderr
