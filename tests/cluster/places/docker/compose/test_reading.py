"""Compose 1 and the current Compose read a project alike, and nothing is lost without a word. No container runs."""

from __future__ import annotations

import os

import pytest
import yaml

from cluster.container_spec import Deployment
from cluster.errors import PlaceError
from cluster.places.docker.compose import isolation, mounts, profiles, project
from tests.fencepost.clusters.team import use_current_compose

PROJECT = """
services:
  node:
    image: lock
    deploy: {replicas: 2}
    environment: {SEPARATOR: "=", EPOCH: "2024-01-01T10:00:00", PRICE: "$$5", SIZE: "1e3"}
    profiles: [cluster]
  front: {image: nginx, profiles: [cluster], container_name: door, ports: ["80:80"], networks: [outer]}
  store: {image: store, profiles: [data]}
  debug: {image: tools, profiles: [debug]}
networks: {outer: {enable_ipv6: true}}
"""


@pytest.fixture(params=["installed", "current"])
def load(request, tmp_path, monkeypatch):
    if request.param == "current":
        use_current_compose(monkeypatch)

    def load(text, *services):
        (tmp_path / "compose.yaml").write_text(text)
        return project.load(Deployment((str(tmp_path / "compose.yaml"),), services))

    return load


def derived(loaded, filled=None):
    return isolation.derive(loaded, {}, "net", {"run": "1"}, filled or {})[0]["services"]


def test_profiles_values_and_names(load, tmp_path):
    (tmp_path / ".env").write_text("COMPOSE_PROFILES=data,cluster\nCOMPOSE_PROJECT_NAME=shop\n")
    loaded = load(PROJECT, "node-2")
    services = derived(loaded)
    assert services.keys() == {"node-1", "node-2", "front", "store"}
    values = {"SEPARATOR": "=", "EPOCH": "2024-01-01T10:00:00", "PRICE": "$$5", "SIZE": "1e3"}
    assert services["node-1"]["environment"] == values
    aliases = {name: set(service["networks"]["default"]["aliases"]) for name, service in services.items()}
    assert aliases["node-2"] >= {"node", "shop-node-2", "shop_node_2", "node.shop_default", "shop-node-2.shop_default"}
    assert aliases["front"] == {"front", "door", "front.shop_outer", "door.shop_outer"}
    assert {"ports (front)", "enable_ipv6 (outer)"} <= set(isolation.dropped(loaded, ()))


PROFILES = """
services:
  redis: {image: redis, profiles: [standalone, all], depends_on: [disk]}
  disk: {image: disk, profiles: [all, standalone]}
  panel: {image: panel, profiles: [standalone]}
  monitor: {image: monitor, network_mode: host, profiles: [all]}
  debug: {image: tools, profiles: [debug]}
"""


def test_a_named_service_brings_its_dependencies_and_the_rest_of_its_profiles_is_reported(load):
    loaded = load(PROFILES, "redis")
    assert loaded["services"].keys() == {"redis", "disk"}
    assert sorted(loaded[isolation.LEFT_OUT]) == ["monitor", "panel"]
    assert any("monitor" in setting for setting in isolation.dropped(loaded, ()))


def test_an_active_profile_runs_whole(load, tmp_path):
    (tmp_path / ".env").write_text("COMPOSE_PROFILES=standalone\n")
    assert load(PROFILES, "redis")["services"].keys() == {"redis", "disk", "panel"}
    (tmp_path / ".env").write_text("COMPOSE_PROFILES=all\n")
    with pytest.raises(PlaceError, match="monitor"):
        load(PROFILES, "redis")


def test_only_a_required_dependency_comes_from_an_inactive_profile():
    text = """
a: {profiles: [all], depends_on: {store: {}, extra: {required: false}}}
store: {profiles: [other]}
extra: {profiles: [other]}
"""
    assert profiles.select(yaml.safe_load(text), (), ["a"]).keys() == {"a", "store"}


def test_a_label_file_is_dropped_like_labels():
    service = {"image": "x", "volumes": [], "label_file": ["app.labels"], "labels": {"traefik.enable": "true"}}
    found = derived({"services": {"a": service}})["a"]
    assert (found["labels"], found.get("label_file")) == ({"run": "1"}, None)


def bind(source, target, **options):
    return {"type": "bind", "source": str(source), "target": target, **options}


@pytest.mark.parametrize(
    ("settings", "name"),
    [
        ({"userns_mode": "host"}, "userns_mode"),
        ({"cgroup": "host"}, "cgroup"),
        ({"cap_add": ["NET_ADMIN", "cap_sys_time"]}, "cap_sys_time"),
        ({"cap_add": ["ALL"]}, "ALL"),
        ({"post_start": [{"command": "true", "privileged": True}]}, "post_start"),
        ({"networks": {"six": {"ipv6_address": "fd00::2"}}}, "ipv6_address"),
        ({"volumes": [bind("/proc/sys", "/host")]}, "/proc/sys"),
        ({"volumes": [bind("/dev/tty", "/tty", read_only=True)]}, "/dev/tty"),
    ],
)
def test_what_would_reach_the_host_or_vanish_is_refused_by_name(settings, name):
    (hazard,) = isolation.hazards({"services": {"a": {"volumes": []} | settings}})
    assert name in hazard


def test_a_refusal_comes_when_the_file_is_read(load):
    with pytest.raises(PlaceError, match="SYS_TIME"):
        load("services: {a: {image: x, cap_add: [SYS_TIME, IPC_LOCK]}}")


def test_a_harmless_device_stays_mounted():
    document = {"services": {"a": {"volumes": [bind(os.devnull, "/etc/motd")]}}}
    assert list(isolation.hazards(document)) == []
    assert derived(document)["a"]["volumes"] == [bind(os.devnull, "/etc/motd")]


def test_nested_mounts_share_one_copy(tmp_path):
    (keys := tmp_path / "keys").mkdir()
    volumes = {
        "job": bind(keys, "/keys"),
        "inner": bind(keys / "a", "/keys", read_only=True),
        "outer": bind(keys.parent, "/app", read_only=True),
    }
    (keys / "a").mkdir()
    document = {"services": {name: {"volumes": [mount]} for name, mount in volumes.items()}}
    services = derived(document, {keys: mounts.Filled("volume", "/engine/volume")})
    assert services["inner"]["volumes"] == ["/engine/volume/a:/keys:ro"]
    (copy,), (overlay, _) = services["job"]["volumes"], services["outer"]["volumes"]
    assert overlay == f"{copy['source']}:/app/keys:ro,nocopy"
