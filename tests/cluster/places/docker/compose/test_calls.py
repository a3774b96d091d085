"""Compose is called only where it is needed."""

import pickle

import pytest

from cluster import places
from cluster.container_spec import Deployment
from cluster.places.docker.compose import compose_cli, project, start_order


def test_services_start_after_those_that_they_depend_on_or_share_with():
    services = {
        "proxy": {"depends_on": {"a": {"condition": "service_started"}}},
        "sidecar": {"pid": "service:proxy"},
        "backup": {"volumes_from": ["b:ro"]},
        "a": {"network_mode": "container:1f"},
        "b": {},
    }
    assert start_order.stages({"services": services}) == [["a", "b"], ["backup", "proxy"], ["sidecar"]]


@pytest.mark.parametrize(
    "service",
    [
        {"depends_on": {"a": {"condition": "service_healthy"}}},
        {"depends_on": {"a": {"condition": "service_completed_successfully"}}},
        {"depends_on": {"b": {"condition": "service_started"}}},
        {"pre_start": [{"command": "migrate"}]},
        {"post_start": [{"command": "join"}]},
        {"secrets": [{"source": "password"}]},
    ],
)
def test_conditions_cycles_hooks_and_secrets_are_left_to_compose(service):
    assert start_order.stages({"services": {"a": {}, "b": service}}) is None


def test_workers_reuse_the_prepared_project_and_the_next_test_resolves_it_again(tmp_path, monkeypatch):
    tags = iter("123")
    monkeypatch.setattr(compose_cli, "resolve", lambda *_: {"services": {"a": {"image": next(tags)}}})
    deployment = Deployment((str(tmp_path / "compose.yaml"),))

    def take_image(**options):
        return project.load(deployment, **options)["services"]["a"].pop("image")

    assert take_image() == "1"
    sent = pickle.dumps(places.prepared(deployment))
    project.resolved.clear()
    places.preload("docker", pickle.loads(sent))
    assert take_image(reuse=True) == take_image(reuse=True) == "1"
    assert take_image() == take_image(reuse=True) == "2"
    monkeypatch.setenv("TAG", "other")
    assert take_image(reuse=True) == "3"
