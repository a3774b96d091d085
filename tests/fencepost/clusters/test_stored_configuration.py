"""A run of a Compose project can be published, and repeated elsewhere."""

from __future__ import annotations

import json
import shutil
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import pytest
import yaml

from cluster import redaction
from cluster.container_spec import Deployment
from cluster.errors import DeploymentError
from cluster.places.docker import engine
from cluster.places.docker.compose import images, masking, project
from fencepost.basics.run_folder import RunFolder
from fencepost.runs.provenance import containers
from fencepost.scenario import Scenario, container_replay
from fencepost.scenario.replay_code_lookup import stored_compose_file
from fencepost.scenario.workload import PLACEHOLDER

SECRET = "hunter2x"


@pytest.fixture(autouse=True)
def checkout(tmp_path, monkeypatch):
    monkeypatch.setattr(redaction, "_spellings", ())
    (tmp_path / "mine" / "deploy").mkdir(parents=True)
    (tmp_path / "mine" / "deploy" / "compose.yaml").write_text("services: {}")
    monkeypatch.chdir(tmp_path / "mine")


@pytest.mark.parametrize(
    "service",
    [
        {"environment": {"API_KEY": SECRET}},
        {"environment": {"DB_PW": SECRET, "COPY": f"a{SECRET}b"}},
        {"environment": {"DATABASE": f"postgres://app:{SECRET}@db/app"}},
        {"environment": {"OPTIONS": f"-Dstore.password={SECRET} -Xmx1g"}},
        {"environment": {"ID": f"{SECRET}aB3dE5gH7jK9mN1pQ3sT"}},
        {"environment": {"TLS": f"-----BEGIN EC PRIVATE KEY-----\n{SECRET}"}},
        {"command": ["redis-server", "--requirepass", SECRET]},
        {"command": f"serve --auth-token={SECRET}"},
        {"entrypoint": f"serve --password 'two {SECRET}'"},
        {"healthcheck": {"test": ["CMD", "redis-cli", "-a", SECRET, "ping"]}},
        {"healthcheck": {"test": f"curl -u app:{SECRET} localhost"}},
        {"build": {"context": ".", "args": {"NPM_TOKEN": SECRET}}},
        {"x-notes": SECRET},
    ],
)
def test_a_secret_is_masked(service):
    assert SECRET not in json.dumps(masking.masked({"services": {"a": service}}))


def test_settings_are_not():
    environment = {"BUG": "snapshot-token", "MAX_KEYS": 100, "AUTH": "true", "KEY_FILE": "/k", "PEERS": "http://a:1,b"}
    document = {"services": {"a": {"environment": environment, "command": "serve --key-file /k --port 8080"}}}
    assert masking.masked(document) == document


def test_the_variables_that_a_project_uses_are_recorded_except_secrets(monkeypatch):
    Path("deploy/compose.yaml").write_text("a: ${BUG:-} $$ESCAPED $HOME ${X} $UNSET $MY_TOKEN\nb:\n  - PASSED\n")
    for name in ("BUG", "ESCAPED", "PASSED", "UNUSED"):
        monkeypatch.setenv(name, "on")
    monkeypatch.setenv("X", SECRET)
    monkeypatch.setenv("MY_TOKEN", "another")
    resolved = {"services": {"a": {"command": f"--requirepass {SECRET}"}}}
    given = Deployment(("deploy/compose.yaml",), variables=(("BUG", "recorded"), ("UNSET", "recorded")))
    found = container_replay.with_variables(given, resolved)
    assert dict(found.variables) == {"BUG": "on", "PASSED": "on", "UNSET": "recorded"}
    assert given.compose_environment().items() >= {"BUG": "on", "UNSET": "recorded"}.items()


def stored(folder, image_id="sha256:1", **service):
    """Return a scenario for deploy/compose.yaml, and a run directory in which it ran with this service."""
    scenario = Scenario("s", PLACEHOLDER, 1, deployment=Deployment((str(Path("deploy/compose.yaml").resolve()),)))
    document = {"services": {"lock": {"image": "lock", "volumes": [], **service}}}
    place, run = (
        SimpleNamespace(configuration=lambda: (masking.masked(document), {"lock": image_id})),
        RunFolder(folder),
    )
    location = containers.store(scenario, place, run)
    run.versions.write_text(json.dumps({"system": {"name": "tcp"}, "locations": {"compose": location}}))
    return scenario, run


def test_a_replay_names_what_differs(tmp_path):
    (configuration := Path("deploy/lock.conf").resolve()).write_text("fsync on")
    mounts = [{"type": "bind", "source": str(configuration), "target": "/lock.conf"}]
    scenario, first = stored(tmp_path / "first", environment={"BUG": "a"}, volumes=mounts)
    assert str(tmp_path) not in stored_compose_file(first).read_text()
    same = stored(tmp_path / "same", environment={"BUG": "a"}, volumes=mounts)[1]
    assert list(containers.differences(scenario, first, same)) == []
    configuration.write_text("fsync off")
    other = stored(tmp_path / "other", "sha256:2", environment={"BUG": ""}, volumes=mounts)[1]
    changed = [line.split(": ")[2].split()[0] for line in containers.differences(scenario, first, other)]
    assert changed == ["environment.BUG", "image-id", "mounted-files./lock.conf"]


def test_a_string_that_yaml_1_2_would_take_for_a_number_is_quoted(tmp_path):
    run = stored(tmp_path / "run", environment={"SIZE": "1e3", "MODE": "0o7"})[1]
    assert all(value in stored_compose_file(run).read_text() for value in ("'1e3'", "'0o7'"))


def test_a_replay_says_which_recorded_variables_it_used(tmp_path):
    scenario, run = stored(tmp_path / "run")
    scenario = replace(scenario, deployment=replace(scenario.deployment, variables=(("UNSET_HERE", "bug"),)))
    (warning,) = containers.differences(scenario, run, run)
    assert "UNSET_HERE=bug" in warning


def test_a_replay_names_a_variable_that_the_stored_project_ignores(tmp_path, monkeypatch):
    scenario, run = stored(tmp_path / "run")
    deployment = replace(scenario.deployment, variables=(("BUG", "on"),), is_recorded=True)
    monkeypatch.setenv("BUG", "off")
    (warning,) = containers.differences(replace(scenario, deployment=deployment), run, run)
    assert "BUG=on" in warning


def test_a_colleagues_checkout_comes_before_the_old_path(tmp_path, monkeypatch):
    scenario, run = stored(tmp_path / "run")
    monkeypatch.chdir(shutil.copytree(tmp_path / "mine", tmp_path / "theirs"))
    assert container_replay.relocated(scenario, run).deployment.files == (f"{tmp_path}/theirs/deploy/compose.yaml",)
    monkeypatch.chdir(tmp_path)
    assert container_replay.relocated(scenario, run) == scenario


@pytest.mark.parametrize(
    ("service", "complete"),
    [({}, True), ({"environment": {"PASSWORD": SECRET}}, False), ({"build": {"context": "/somewhere"}}, True)],
)
def test_without_the_project_a_complete_stored_configuration_runs(tmp_path, service, complete):
    scenario, run = stored(tmp_path / "run", **service)
    shutil.rmtree("deploy")
    (file,) = container_replay.relocated(scenario, run).deployment.files
    assert (Path(file) == stored_compose_file(run)) == complete
    assert yaml.safe_load(stored_compose_file(run).read_text())["services"]["lock"][containers.IMAGE_ID] == "sha256:1"


def test_a_replay_names_a_withheld_variable_that_is_not_set(tmp_path, monkeypatch):
    Path("deploy/compose.yaml").write_text("a: ${DB_PASSWORD:-} ${OTHER_PASSWORD:-}")
    monkeypatch.setenv("DB_PASSWORD", SECRET)
    scenario, first = stored(tmp_path / "first")
    assert list(containers.differences(scenario, first, first)) == []
    monkeypatch.delenv("DB_PASSWORD")
    (warning,) = containers.differences(scenario, first, stored(tmp_path / "second")[1])
    assert "DB_PASSWORD" in warning


@pytest.mark.parametrize(("name", "is_stored"), [("server.py", True), ("untracked.conf", False), ("../up.py", False)])
def test_mounted_source_code_travels_with_the_report(tmp_path, name, is_stored):
    (file := Path("deploy", name).resolve()).write_text("print(1)")
    scenario, run = stored(tmp_path / "run", volumes=[{"type": "bind", "source": str(file), "target": "/mounted"}])
    shutil.rmtree("deploy")
    assert bool(list(run.path.rglob(file.name))) == is_stored
    assert container_replay.uses_stored_project(container_replay.relocated(scenario, run)) == is_stored


@pytest.mark.parametrize("present", [["sha256:1", "lock"], ["lock"], []])
def test_a_stored_build_runs_from_an_existing_image_and_is_never_pulled(tmp_path, monkeypatch, present):
    scenario, run = stored(tmp_path / "run", build={"context": str(Path("deploy/server").resolve())})
    shutil.rmtree("deploy")
    client = mock.Mock()
    monkeypatch.setattr(engine, "connect", lambda: client)
    monkeypatch.setattr(engine, "has_image", lambda _, image: image in present)
    monkeypatch.setattr(project.compose_cli, "resolve", lambda _, document, __: document)
    loaded = project.load(container_replay.relocated(scenario, run).deployment)
    if present:
        images.ensure(client, loaded, pytest.fail)
        assert images.reference(loaded["services"]["lock"]) == present[0]
    else:
        with pytest.raises(DeploymentError):
            images.ensure(client, loaded, pytest.fail)
