"""`image`, `compose`, `auth`, `tls` and URLs are checked before anything starts."""

from __future__ import annotations

import socket
from dataclasses import replace

import pytest

from cluster import redaction, systems
from cluster.places.docker.compose import project
from fencepost import scenario as scenarios
from fencepost.runs import time_budgets
from fencepost.scenario import ScenarioError, container_fields, credentials
from tests.fencepost.clusters.team import PASSWORD, WORKLOAD


@pytest.fixture
def load(tmp_path, monkeypatch):
    monkeypatch.setattr(redaction, "_spellings", ())
    monkeypatch.setenv("PW", PASSWORD)
    monkeypatch.setenv("URL", "rediss://app:hunter%402@db.invalid/2")
    (tmp_path / "pw").write_text("hunter2\r\n", "utf-8-sig")

    def load(fields):
        (tmp_path / "s.yaml").write_text(f"library: redis-py\ntime_limit: 5s\n{WORKLOAD}{fields}\n")
        loaded = scenarios.load(tmp_path / "s.yaml")
        (tmp_path / "dumped.yaml").write_text(scenarios.dump(loaded))
        assert scenarios.read(tmp_path / "dumped.yaml") == loaded
        return loaded

    return load


@pytest.mark.parametrize(
    ("fields", "url"),
    [
        ("servers: ['redis://:${PW}@[::1]:7000']", "redis://:s3cr3t%2Fp%40ss%24word@[::1]:7000"),
        ("servers: [$URL]", "rediss://app:hunter%402@db.invalid:6379/2"),
        ("servers: [db.invalid:1]\nauth: {user: u, password_file: pw}\ntls: true", "rediss://u:hunter2@db.invalid:1"),
    ],
)
def test_credentials_reach_the_adapter_and_not_the_scenario(load, fields, url):
    scenario = load(fields)
    (address,), access = credentials.resolve(scenario.servers, scenario.auth, scenario.tls, systems.create("redis"))
    assert access.for_adapter(address)["url"] == url
    assert access.password[:6] not in f"{scenarios.dump(scenario)} {scenario} {access} {redaction.redact(url)}"


@pytest.mark.parametrize(
    ("fields", "complaint"),
    [
        ("servers: ['redis://:hunter2@db.invalid:6379']", "literal password"),
        ("servers: ['redis://:hunter2/$x@db.invalid']", "literal password"),
        ("servers: ['app:hunter2@db.invalid:6379']", "literal password"),
        ("servers: ['redis://db.invalid?password=hunter2']", "literal password"),
        ("servers: ['nats://hunter2@db.invalid']", "literal password"),
        ("servers: ['redis://:$UNSET_HERE@db.invalid']", "UNSET_HERE, which is unset"),
        ("servers: ['redis://db.invalid:port']", "valid host and port"),
        ("outside: ['redis://:hunter2@db.invalid:1']", "a URL"),
        ("image: x\nauth: {password: hunter2}", "literal password"),
        ("image: x\nauth: hunter2", "no fields"),
        ("image: x\nauth: {password_file: absent}", "No such file"),
        ("image: {name: x, environment: {REDIS_PASSWORD: hunter2}}", "literal REDIS_PASSWORD"),
        ("image: {name: x, command: --requirepass hunter2}\nauth: {password_file: pw}", "literal password"),
        ("image: x\ntls: {ca: pw}", "unusable files"),
        ("image: x\nplace: local", "expected docker"),
        ("image: x\nnemesis: [{fault: disk-wipe, target: one, at: 1s, for: 1s}]", "disk-wipe"),
        ("compose: absent.yaml", "no file"),
        ("auth: {password: $PW}", "starts unprotected"),
    ],
)
def test_a_mistake_is_named_without_the_password(load, fields, complaint):
    with pytest.raises(ScenarioError, match=complaint) as refusal:
        load(fields)
    assert "hunter2" not in str(refusal.value)


@pytest.mark.containers
def test_whatever_reaches_outside_the_run_is_refused_by_name(load, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with socket.socket(socket.AF_UNIX) as own:
        own.bind("own.sock")
    (tmp_path / "compose.yaml").write_text("""
services:
  a: {image: x, network_mode: host, volumes: ["live:/live", "disguised:/d"]}
  b: {image: x, networks: [shared], privileged: true, volumes: ["./own.sock:/own.sock:ro"]}
volumes: {live: {external: true}, disguised: {driver_opts: {type: none, o: bind, device: ./data}}}
networks: {shared: {external: true}}
""")
    with pytest.raises(ScenarioError) as refusal:
        load("compose: compose.yaml")
    named = ("a has network_mode: host", "volume live", "volume disguised", "network shared", "privileged", "own.sock")
    assert [one for one in named if one not in str(refusal.value)] == []


@pytest.mark.containers
def test_nodes_are_the_services_of_the_systems_image_and_the_subject_replaces_it(load, tmp_path):
    (tmp_path / "compose.yaml").write_text("services: {web: {image: shop}, one: {image: 'redis:7'}}")
    (tmp_path / "compose.override.yaml").write_text("services: {two: {image: 'redis:7'}}")
    scenario = load("compose: compose.yaml\nready_timeout: 3m")
    assert (scenario.place, scenario.nodes, scenario.deployment.services) == ("docker", 2, ("one", "two"))
    services = project.load(container_fields.for_scenario(replace(scenario, subject="redis:8")))["services"]
    assert [services[name]["image"] for name in ("web", "one", "two")] == ["shop", "redis:8", "redis:8"]


def test_an_image_may_wait_for_its_health_check_and_the_watchdog_waits_too(load):
    usual, patient = load("image: x"), load("image: x\nready_timeout: 10m")
    assert (time_budgets.ready_budget_s(usual), time_budgets.ready_budget_s(patient)) == (90, 600)
    assert time_budgets.budget_s(patient) - time_budgets.budget_s(usual) == 510


def test_a_running_api_server_is_listed_without_its_etcd(load):
    assert load("system: kubernetes\nservers: ['https://api.invalid']").nodes == 1
