"""A Compose project runs the code that `docker compose up --build` would run, with an old and a current Compose."""

from __future__ import annotations

import uuid
from types import SimpleNamespace
from unittest import mock

import pytest

from cluster.container_spec import Deployment
from cluster.errors import PlaceError
from cluster.places.docker import node_image
from cluster.places.docker.compose import compose_cli, images, project
from cluster.places.docker.node_base import ContainerNode
from fencepost.gates.audit.report import statement_subjects
from fencepost.gates.audit.verification import unsupported_subjects
from tests.docker_engine import compose_engine
from tests.fencepost.clusters import team

PROJECT = """
services:
  builder: {{build: ., image: "{tag}"}}
  reuser: {{image: "docker.io/{tag}:latest"}}
  derived: {{build: {{context: ., dockerfile: derived}}}}
  by-argument: {{build: {{context: ., dockerfile: by-argument, args: {{BASE: "{tag}"}}}}}}
"""


@pytest.fixture(params=["installed", "current"])
def compose(request, monkeypatch):
    if request.param == "current":
        team.use_current_compose(monkeypatch)


def load(folder, text):
    (folder / "compose.yaml").write_text(text)
    return project.load(Deployment((str(folder / "compose.yaml"),)))


@pytest.mark.slow
@pytest.mark.containers
@pytest.mark.usefixtures("compose")
def test_no_service_runs_the_image_of_an_earlier_build(tmp_path):
    tag, base = f"fencepost-test/{uuid.uuid4().hex}", team.redis_image()
    (tmp_path / "Dockerfile").write_text(f"FROM {base}\nLABEL revision=old\n")
    old, _ = compose_engine().images.build(path=str(tmp_path), tag=tag, rm=True)
    (tmp_path / "Dockerfile").write_text(f"FROM {base}\nLABEL revision=new\n")
    (tmp_path / "derived").write_bytes(f"from {tag} AS last\r\nLABEL derived=yes\r\n".encode())
    (tmp_path / "by-argument").write_text("ARG BASE\nFROM $BASE\nLABEL argument=yes\n")
    loaded = load(tmp_path, PROJECT.format(tag=tag))
    built = {name: images.reference(service) for name, service in loaded["services"].items()}
    try:
        images.ensure(compose_engine(), loaded, print)
        assert {compose_engine().images.get(image).labels["revision"] for image in built.values()} == {"new"}
        assert compose_engine().images.get(tag).id == old.id
    finally:
        for image in {tag, *built.values()}:
            if compose_engine().images.list(image):
                compose_engine().images.remove(image, force=True)


@pytest.mark.slow
@pytest.mark.containers
@pytest.mark.usefixtures("compose")
def test_a_service_may_name_the_default_tag_of_another(tmp_path, monkeypatch):
    monkeypatch.setenv("COMPOSE_PROJECT_NAME", "team")
    separator = "-" if "name" in load(tmp_path, "services: {a: {build: .}}") else "_"
    services = load(tmp_path, f"services: {{a: {{build: .}}, b: {{image: team{separator}a}}}}")["services"]
    assert images.reference(services["a"]) == images.reference(services["b"])


@pytest.mark.containers
def test_an_optional_dependency_on_an_inactive_profile_is_dropped(tmp_path, monkeypatch):
    team.use_current_compose(monkeypatch)
    loaded = load(
        tmp_path,
        "services:\n  lock: {image: a, depends_on: {metrics: {condition: service_started, required: false}}}\n"
        "  metrics: {image: a, profiles: [monitoring]}\n",
    )
    assert list(compose_cli.resolve([], loaded)["services"]) == ["lock"]


def test_builds_that_use_each_other_are_refused(tmp_path):
    services = {}
    for name, other in ("ab", "ba"):
        (tmp_path / name).write_text(f"FROM team/{other}\n")
        services[name] = {"image": f"team/{name}", "build": {"context": str(tmp_path), "dockerfile": name}}
    with pytest.raises(PlaceError, match="cycle"):
        images.ensure(None, {"services": services}, print)


@pytest.mark.parametrize(("health", "ready"), [({"Status": ""}, True), ({"Status": "starting", "Log": []}, False)])
async def test_an_empty_health_status_means_that_there_is_no_check(health, ready):
    async def inspect(_):
        return {"Health": health}

    node = SimpleNamespace(_container=object(), _containers=SimpleNamespace(inspect=inspect))
    assert (await ContainerNode.unhealthy(node) is None) == ready


def test_an_audit_names_an_image_by_its_id_and_by_its_registry_digest():
    image = SimpleNamespace(id="sha256:aa", labels={}, attrs={"RepoDigests": ["registry.test:5000/lock@sha256:bb"]})
    subject = node_image.subject("lock:1.2", image)
    assert not unsupported_subjects(["aa", "bb"], [subject])
    assert unsupported_subjects(["aa", "cc"], [subject])
    assert statement_subjects(subject, tied=True) == [
        {"name": "lock 1.2", "digest": {"sha256": "aa"}},
        {"name": "registry.test:5000/lock", "digest": {"sha256": "bb"}},
    ]


@pytest.mark.slow
@pytest.mark.containers
@pytest.mark.usefixtures("compose")
def test_an_image_is_built_for_the_platform_of_its_service_or_refused(tmp_path, request):
    services = ""
    for name in ("amd64", "arm64"):  # the legacy builder's cache ignores the platform, so each has its own file
        (tmp_path / name).write_text(f"FROM scratch\nCOPY {name} /{uuid.uuid4().hex}\n")
        services += f"  {name}: {{build: {{context: ., dockerfile: {name}}}, platform: linux/{name}}}\n"
    loaded = load(tmp_path, f"services:\n{services}")
    built = {name: images.reference(service) for name, service in loaded["services"].items()}
    try:
        try:
            images.ensure(compose_engine(), loaded, print)
            was_refused = False
        except PlaceError:  # Compose 5 cannot without buildx
            was_refused = True
        found = [compose_engine().images.list(image) for image in built.values()]
        is_right = [one.attrs["Architecture"] for listed in found for one in listed] == list(built)
        assert is_right != was_refused
        assert is_right or request.node.callspec.params["compose"] == "current"
    finally:
        for image in set(built.values()):
            if compose_engine().images.list(image):
                compose_engine().images.remove(image, force=True)


@pytest.mark.parametrize(
    ("platform", "pulled"), [(None, []), ("linux/x86_64", []), ("linux/arm64/v8", ["linux/arm64/v8"])]
)
def test_an_image_for_another_platform_is_pulled(platform, pulled):
    client = mock.Mock(**{"images.get.return_value.attrs": {"Os": "linux", "Architecture": "amd64"}})
    services = {"job": {"image": "redis:7"}, "lock": {"image": "redis:7", "platform": platform}}
    images.ensure(client, {"services": services}, print)
    assert [call.kwargs["platform"] for call in client.images.pull.call_args_list] == pulled
