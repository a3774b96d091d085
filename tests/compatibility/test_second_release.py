"""What commit 15714a4 offered and stored still works. That commit wrote `stored/15714a4`; never regenerate it."""

import importlib
import json
import pkgutil
import tarfile

import pytest

from cluster.node import cli as lockd
from fencepost.commands import app
from nemesis.kinds import KINDS
from tests.compatibility import interface
from tests.compatibility.commands import STORED, fencepost

THEN = json.loads((STORED / "15714a4" / "interface.json").read_text())


@pytest.fixture
def project(tmp_path):
    """Two scenarios, a store with a finding and a journal, an accepted file, an audit and a recording."""
    with tarfile.open(STORED / "15714a4" / "project.tar.xz") as archive:
        archive.extractall(tmp_path)
    return tmp_path


@pytest.mark.parametrize("module", THEN["names"])
def test_names_keep_their_members_and_parameters(module):
    for name, then in THEN["names"][module].items():
        now = interface.described(getattr(importlib.import_module(module), name))
        assert set(then.get("members", ())) <= set(now.get("members", ())), name
        if "parameters" in then:
            old, new = then["parameters"], now["parameters"]
            assert list(new)[: len(old)] == list(old), name
            assert all(old.get(parameter) for parameter, required in new.items() if required), name


@pytest.mark.parametrize(("program", "commands"), [("fencepost", app), ("lockd", lockd.app)])
def test_commands_keep_their_options(program, commands):
    now = interface.options(commands)
    for command, words in THEN["options"][program].items():
        assert {word for word in words if word.startswith("-")} <= set(now[command]), command


def test_files_keep_their_fields_and_names():
    for source, words in THEN["words"].items():
        now = pkgutil.resolve_name(source)
        assert set(words) <= set(now() if callable(now) else now), source
    for fault, options in THEN["faults"].items():
        assert set(options) <= set(KINDS[fault].parameters), fault


@pytest.mark.parametrize("command", THEN["json"])
def test_json_output_keeps_its_keys(project, command):
    done = fencepost(*command.split(), "--json", cwd=project)
    assert done.returncode == 0, done.stdout + done.stderr
    assert not set(THEN["json"][command]) - interface.keys(json.loads(done.stdout))


@pytest.mark.parametrize("option", ["--fail-on=new", "--accepted=accepted.yaml"])
def test_a_stored_finding_is_still_known(project, option):
    before = set(project.glob("store/findings/*/repro.yaml"))
    done = fencepost("suite", "bad.yaml", "good.yaml", option, cwd=project)
    assert done.returncode == 0, done.stdout + done.stderr
    assert set(project.glob("store/findings/*/repro.yaml")) == before


def test_a_stored_finding_reproduces(project):
    [repro] = project.glob("store/findings/*/repro.yaml")
    assert fencepost("repro", repro, cwd=project).returncode == 1


def test_a_stored_audit_verifies(project):
    done = fencepost("audit", "verify", "audit", cwd=project)
    assert done.returncode == 0, done.stdout + done.stderr
