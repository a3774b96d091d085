"""Masking hides values. No password changes a name, a path or an ID, and not every key or token is a secret."""

import json
import os
from dataclasses import replace
from pathlib import Path
from unittest import mock

import pytest
import yaml
from hypothesis import example, given, settings
from hypothesis import strategies as st

from cluster import public_names, redaction, secret_forms
from cluster.container_spec import Deployment
from cluster.places.docker.compose import compose_cli, masking
from fencepost import scenario
from fencepost.basics import atomic_files
from fencepost.basics.run_folder import RunFolder
from fencepost.results.bugs import violations
from fencepost.results.bugs.signature import lock_of
from fencepost.runs.provenance.tested_code import Provenance
from fencepost.scenario import adapters, container_replay
from fencepost.scenario.writer import dump_repro
from tests.fencepost import everyones_lock

FILES = {
    "lock_service.py": """
class ServiceLock2:
    compose = "deployment-1.yaml"
    auth = {"user": "lockadmin1", "password": "$DB_PASSWORD"}
    def __init__(self, server): ...
    def acquire(self, key, lease_s, wait_s): ...
    def release(self, lock): ...
""",
    "deployment-1.yaml": """
services:
  locknode1:
    image: acme/lock-server2
    expose: [8080]
    environment: {DB_PASSWORD: "${DB_PASSWORD}", CLOCK: "${KEY_EXPIRY_CLOCK}"}
""",
    "nightly-run-1.yaml": """
library: lock_service
time_limit: 4s
workload: {kind: mutex, clients: 3, keys: 1, rate: 10/s, lease: 3s, hold: 1s}
nemesis: [{id: first-fault-1, fault: client-partition, target: [locknode1], at: 1s, for: 1s}]
""",
}
FINDING = {"verdict": "invalid", "faults": [{"kind": "client-partition", "took_effect": True}]}
RESULTS = {"claims": {"mutual-exclusion": {"verdict": "invalid", "findings": [FINDING]}}}
NAMES = (
    *("lock_service:ServiceLock2", "lock_service", "locknode1", "acme/lock-server2", "lockadmin1", "Projects/Demo2024"),
    *("deployment-1.yaml", "nightly-run-1", "first-fault-1", "client-partition", "mutual-exclusion"),
)
passwords = st.one_of(
    st.builds(lambda name, start, cut: name[start : len(name) - cut], st.sampled_from(NAMES), *[st.integers(0, 2)] * 2),
    st.text(st.characters(min_codepoint=33, max_codepoint=300), min_size=1, max_size=20),
)


@pytest.fixture(autouse=True)
def new_process(monkeypatch):
    monkeypatch.setattr(redaction, "_spellings", ())
    monkeypatch.setattr(public_names, "_names", frozenset())


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    (folder := tmp_path_factory.mktemp("home") / "Projects/Demo2024").mkdir(parents=True)
    for name, text in FILES.items():
        (folder / name).write_text(text)
    return folder


def interpolate(files, _document, environment):
    document = yaml.safe_load(Path(files[0]).read_text())
    for service in document["services"].values():
        pairs = service["environment"].items()
        service["environment"] = {name: environment[value[2:-1]].replace("$", "$$") for name, value in pairs}
    return document


def stored_and_read_back(project, password):
    """Return the violation and the replay that a run's files give."""
    variables = {"DB_PASSWORD": password, "KEY_EXPIRY_CLOCK": "wall", "PWD": str(project)}
    with (
        mock.patch.dict(os.environ, variables),
        mock.patch.object(redaction, "_spellings", ()),
        mock.patch.object(public_names, "_names", frozenset()),
        mock.patch.object(compose_cli, "resolve", interpolate),
        mock.patch("cluster.places.docker.compose.images.exposed_ports", return_value=()),
        mock.patch("cluster.venvs.installed", return_value={}),
    ):
        loaded, run = replace(scenario.load(project / "nightly-run-1.yaml"), seed=1), RunFolder(project / "run")
        run.path.mkdir(exist_ok=True)
        provenance, adapter = Provenance(loaded, run), adapters.defaults(loaded.library, loaded.path).adapter
        library = provenance.add_library(adapter, mock.Mock(wheels={}, pins=(), python_version="3", python=project))
        atomic_files.write_json(run.versions, {"system": {"name": "tcp"}, "library": library})
        atomic_files.write_json(run.results, RESULTS)
        atomic_files.write_text(project / "repro.yaml", dump_repro(loaded))
        assert run.section("library")["folder"] == str(project)
        (violation,) = violations.of_run(atomic_files.document(run.results), [], *lock_of(run))
        del os.environ["KEY_EXPIRY_CLOCK"]
        return violation, scenario.load(project / "repro.yaml")


@pytest.fixture(scope="module")
def control(project):
    return stored_and_read_back(project, "Xq7unrelated9")


@settings(max_examples=12, deadline=None)
@given(passwords)
@example("lock_service")
@example("locknode1")
@example("mutual-exclusion")
@example("firewall1")
@example("a")
def test_no_password_changes_an_id_or_a_replay(project, control, password):
    violation, replay = stored_and_read_back(project, password)
    assert (violation.signature, replay) == (control[0].signature, control[1])


def test_the_id_with_a_masked_name_still_applies(project, control):
    masked = replace(control[0].signature, library="***:ServiceLock2").id
    assert masked in stored_and_read_back(project, "lock_service")[0].former_ids
    assert masked not in control[0].former_ids


def test_a_name_was_also_masked_for_a_setting_that_is_no_secret_now(monkeypatch):
    monkeypatch.setattr(redaction, "_former_secrets", set())
    masking.register({"services": {"a": {"environment": {"LOCK_KEY": "billing_lock"}}}}, {})
    assert (redaction.redact("billing_lock"), redaction.formerly_masked("billing_lock:A")) == ("billing_lock", "***:A")


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("password", ["every-node-grants", "mutual-exclusion", "linearizable", "nightly-run-1"])
def test_a_whole_suite_keeps_its_id_and_its_replay(password, tmp_path, monkeypatch):
    load = "{kind: mutex, clients: 3, keys: 1, rate: 30/s, lease: 1s, hold: 50ms..200ms}"
    fields = f"seed: 1, place: sim, nodes: 3, time_limit: 2s, mutant: every-node-grants, workload: {load}"
    (tmp_path / "nightly-run-1.yaml").write_text(f"{{{fields}}}")
    monkeypatch.setenv("DB_PASSWORD", password)
    for command in (("suite", "nightly-run-1.yaml"), ("repro", "fe9da992")):
        done = everyones_lock.fencepost(*command, cwd=tmp_path)
        assert (done.returncode, redaction.MASK in done.stdout) == (1, False), done.stdout + done.stderr


def test_a_password_that_is_a_name_stays_masked_as_a_value():
    service = {"image": "locknode1", "command": ["--requirepass", "locknode1"], "environment": {"PW": "node"}}
    masking.register(document := {"services": {"locknode1": service}}, {})
    assert redaction.redact("locknode1 got password=locknode1 and node") == "locknode1 got password=*** and ***"
    assert json.dumps(masking.masked(document)).count("node") == 2  # the service and its image


@pytest.mark.parametrize(
    ("name", "value", "is_secret"),
    [
        *(("KEY_EXPIRY_CLOCK", "wall", False), ("LOCK_KEY", "k1", False), ("FENCING_TOKEN", "acquire", False)),
        *(("TOKEN_SOURCE", "WallClock", False), ("REDIS_KEY", "orders-2024", False), ("KEY_HASH", "sha256", False)),
        *(("GOSSIP_KEY", "word", True), ("LOCK_SERVICE_TOKEN", "word", True), ("LOCK_API_KEY", "word", True)),
        *(("TOKEN_GITHUB", "ghp_aB3dE5gH", True), ("REDIS_KEY", "hunter2x", True), ("UNLOCK_KEY", "word", True)),
    ],
)
def test_a_variable_is_recorded_unless_it_is_a_secret(name, value, is_secret, monkeypatch):
    monkeypatch.setenv(name, value)
    deployment = container_replay.with_variables(Deployment(image="x", environment=((name, f"${name}"),)))
    assert dict(deployment.variables) == ({} if is_secret else {name: value})
    assert (value not in redaction.redact(f"{name}={value}")) == is_secret
    assert is_secret or not redaction.is_secret(name, value)  # a replay could not be read


def test_a_directory_is_no_secret(project):
    assert not secret_forms.is_suspect("OLDPWD", str(project))
    assert not secret_forms.is_suspect("SECRETS_HOME", str(project))
