"""What the later releases offered and stored still works. Each wrote `stored/COMMIT`; never regenerate it.

A stored project has scenarios, a store with findings and a journal, an accepted file and an audit.
"""

import importlib
import json
import pkgutil
import tomllib

import pytest
from packaging.version import Version

from cluster.node import cli as lockd
from fencepost.commands import app
from fencepost.gates.audit.baseline import Baseline
from nemesis.kinds import KINDS
from tests.compatibility import interface
from tests.compatibility.commands import ROOT, STORED, fencepost, unpack
from tests.sampling import first_quick

#: Each release, and the ID that it gave to the violation in `bad.yaml`.
FINDINGS = {
    "15714a4": "f3bf0299",
    "40f672ab": "f3bf0299",
    "7190d06d": "fe9da992",
    "0093b24f": "fe9da992",
    "a129c8e4": "fe9da992",
    "6f05697c": "fe9da992",
    "b43d02c2": "fe9da992",
    "91edf6a2": "fe9da992",
    "f44f4c58": "fe9da992",
    "0cff1da4": "fe9da992",
    "aeb34fcd": "fe9da992",
}
THEN = {name: json.loads((STORED / name / "interface.json").read_text()) for name in FINDINGS}
NEWEST = list(THEN.values())[-1]
each_release = pytest.mark.parametrize("release", THEN)


def each(section):
    return [(release, name) for release, then in THEN.items() for name in then[section]]


@pytest.fixture
def project(release, tmp_path):
    return unpack(release, tmp_path)


@pytest.mark.parametrize(("release", "module"), each("names"))
def test_names_keep_their_members_and_parameters(release, module):
    for name, then in THEN[release]["names"][module].items():
        now = interface.described(getattr(importlib.import_module(module), name))
        assert set(then.get("members", ())) <= set(now.get("members", ())), name
        if "parameters" in then:
            old, new = then["parameters"], now["parameters"]
            assert list(new)[: len(old)] == list(old), name
            assert all(old.get(parameter) for parameter, required in new.items() if required), name


@each_release
@pytest.mark.parametrize(("program", "commands"), [("fencepost", app), ("lockd", lockd.app)])
def test_commands_keep_their_options(release, program, commands):
    now = interface.options(commands)
    for command, words in THEN[release]["options"][program].items():
        assert {word for word in words if word.startswith("-")} <= set(now[command]), command


@each_release
def test_files_keep_their_fields_and_names(release):
    for source, words in THEN[release]["words"].items():
        now = pkgutil.resolve_name(source)
        assert set(words) <= set(now() if callable(now) else now), source
    for fault, options in THEN[release]["faults"].items():
        assert set(options) <= set(KINDS[fault].parameters), fault


@pytest.mark.parametrize(("release", "command"), first_quick(each("json")[::-1], len(NEWEST["json"])))
def test_json_output_keeps_its_keys(release, project, command):
    done = fencepost(*command.split(), "--json", cwd=project)
    assert done.returncode == THEN[release].get("exits", {}).get(command, 0), done.stdout + done.stderr
    assert not set(THEN[release]["json"][command]) - interface.keys(json.loads(done.stdout))


@pytest.mark.parametrize("release", first_quick([*THEN][::-1], 1))
@pytest.mark.parametrize("option", first_quick(["--fail-on=new", "--accepted=accepted.yaml"], 1))
def test_a_stored_finding_is_still_known(project, option):
    before = set(project.glob("store/findings/*/repro.yaml"))
    done = fencepost("suite", "bad.yaml", "good.yaml", option, cwd=project)
    assert done.returncode == 0, done.stdout + done.stderr
    assert set(project.glob("store/findings/*/repro.yaml")) == before


@each_release
def test_a_stored_finding_reproduces(release, project):
    assert fencepost("repro", f"store/findings/{FINDINGS[release]}/repro.yaml", cwd=project).returncode == 1


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("release", ["0cff1da4"])
def test_a_bug_that_a_suites_test_found_is_still_known(project):
    assert fencepost("explain", "f85a8d12", cwd=project / "tested").returncode == 1
    done = fencepost("suite", "night.yaml", "--fail-on=new", cwd=project / "tested")
    assert done.returncode == 0, done.stdout + done.stderr
    assert "f85a8d12" in done.stdout
    assert [path.name for path in project.glob("tested/store/findings/f*")] == ["f85a8d12"]


@each_release
def test_a_stored_audit_verifies(project):
    done = fencepost("audit", "verify", "audit", cwd=project)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("release", ["aeb34fcd"])
@pytest.mark.parametrize(("name", "result"), [("passed", "PASSED"), ("failed", "FAILED"), ("library", "WARNED")])
def test_a_stored_audit_verifies_with_the_result_of_its_release(project, name, result):
    assert json.loads((project / "audits" / name / "statement.json").read_text())["predicate"]["result"] == result
    done = fencepost("audit", "verify", name, cwd=project / "audits")
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("release", ["f44f4c58"])
def test_an_outage_that_an_earlier_audit_did_not_see_is_a_note(project):
    done = fencepost("audit", "verify", "outage/audit", cwd=project)
    assert done.returncode == 0, done.stdout + done.stderr
    assert [line for line in done.stdout.splitlines() if line.startswith("note") and "availability" in line]
    whole = fencepost("audit", "verify", "outage/audit", "-v", cwd=project)
    shown = [("client pauses" in one.stdout, "4 times" in one.stdout) for one in (done, whole)]
    assert shown == [(True, False), (True, True)], "gaps are always shown, and details on request"
    assert fencepost("check", *project.glob("outage/audit/runs/stall/2*"), cwd=project).returncode == 1


@pytest.mark.slow
@each_release
def test_a_stored_audit_or_store_is_a_baseline(project, release):
    assert Baseline(project / "audit").table.to_dict()
    assert FINDINGS[release] in [report.bug.id for report in Baseline(project / "store").reports]


def test_each_release_has_a_new_version_and_its_upgrade_steps():
    version = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"]
    assert Version(version) > Version(NEWEST["version"])
    assert f"\n## To {version}\n" in (ROOT / "docs/start/upgrading.md").read_text()
