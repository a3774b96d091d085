"""What goes into the image, and that it is built once."""

from __future__ import annotations

import io
import os
import subprocess
import sys
import tarfile
from dataclasses import replace
from pathlib import Path
from unittest import mock

import pytest
from docker.errors import DockerException

from cluster.errors import PlaceError
from cluster.image import content, host_root
from cluster.image.content import Content, Target
from cluster.places.docker import image_build
from cluster.places.docker.engine import RUN_LABEL
from tests.docker_engine import engine


def test_the_content_is_the_package_and_what_nodes_import() -> None:
    found = content.read()
    assert {"cluster/node/server.py", "cluster/mutants/__main__.py", "cluster/places/agents/network_agent.py"} <= set(
        found.sources
    )
    assert (
        found.sources["cluster/node/server.py"]
        == Path(sys.modules["cluster"].__path__[0], "node", "server.py").read_bytes()
    )
    assert {"msgspec", "typer", "rich"} <= set(found.libraries), "rich: what typer needs"
    assert not {"docker", "psutil", "pytest", "jinja2"} & set(found.libraries), "for the testbed alone"


def test_what_only_extras_install_is_not_needed(monkeypatch: pytest.MonkeyPatch) -> None:
    there = content.metadata.packages_distributions()
    optional = {"distributed", "libfaketime", "paramiko"}
    assert optional <= set(there), "else this shows nothing"
    monkeypatch.setattr(
        content.metadata,
        "packages_distributions",
        lambda: {module: names for module, names in there.items() if module not in optional},
    )
    assert not optional & set(content.read().libraries)


def test_the_digest_names_the_content() -> None:
    found = content.read()
    assert found.digest() == content.read().digest()
    changed = [
        replace(found, dockerfile=found.dockerfile + "#"),
        replace(found, sources={**found.sources, "cluster/node/server.py": b"pass\n"}),
        replace(found, sources={**found.sources, "cluster/extra.py": b""}),
        replace(found, libraries={**found.libraries, "msgspec": "0.0.1"}),
    ]
    assert len({found.digest(), *(other.digest() for other in changed)}) == 1 + len(changed)


def test_libraries_are_copied_as_they_are_here(tmp_path: Path) -> None:
    content.read().write(tmp_path, Target.here())
    assert (tmp_path / "Dockerfile").read_text().startswith("#")
    assert list((tmp_path / "libraries" / "msgspec").glob("_core*.so"))
    assert (tmp_path / "sources" / "cluster" / "node" / "server.py").exists()
    assert not list(tmp_path.rglob("__pycache__"))


def test_libraries_for_another_python_that_can_not_be_had_are_told_of(tmp_path: Path) -> None:
    alien = Content("FROM x", {}, {"msgspec": "999.0"})
    with pytest.raises(PlaceError, match=r"could not fetch .* for Python 3\.99 on x86_64"):
        alien.write(tmp_path, Target((3, 99), "x86_64"))


def test_an_import_that_nobody_provides_is_told_of(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(content.metadata, "packages_distributions", dict)
    with pytest.raises(PlaceError, match=r"it imports .*, which no installed distribution provides"):
        content.read()


@pytest.mark.containers
def test_an_image_that_is_there_is_not_built_again() -> None:
    client, said = engine(), list[str]()
    image = image_build.ensure(client, said.append)
    assert (image, said) == (image_build.name(), [])
    assert image not in image_build.outdated(client)


@pytest.mark.containers
def test_the_image_runs_every_part_of_a_node() -> None:
    image = image_build.ensure(engine(), print)

    def run(*command: str) -> bytes:
        """As somebody whom the image doesn't know."""
        output: bytes = engine().containers.run(
            image, list(command), remove=True, network_disabled=True, user="12345:12345", labels={RUN_LABEL: "test"}
        )
        return output

    assert b"Usage" in run("python3", "-m", "cluster.node", "--help")
    assert b"Usage" in run("python3", "-m", "cluster.mutants", "every-node-grants", "serve", "--help")
    tools = run("sh", "-c", "for tool in nft iptables ip6tables ip; do command -v $tool; done")
    assert len(tools.splitlines()) == 4


@pytest.fixture
def offline(monkeypatch: pytest.MonkeyPatch) -> mock.Mock:
    """An engine without images or a registry, on a machine where mmdebstrap fails."""
    client = mock.Mock(**{"images.pull.side_effect": DockerException("no registry")})
    client.info.return_value = {"Architecture": Target.here().machine}
    monkeypatch.setattr(image_build, "has_image", lambda *_: False)
    monkeypatch.setattr(image_build, "_mmdebstrap", mock.Mock(side_effect=PlaceError("no mirror")))
    return client


@pytest.mark.parametrize("mmdebstrap", [None, "/bin/mmdebstrap"])
def test_the_last_base_is_this_machines_python(offline, mmdebstrap, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(image_build.shutil, "which", lambda _: mmdebstrap)
    monkeypatch.setattr(host_root, "write", Path.touch)
    image_build.build(offline, print, image_build.AGENTS)
    assert offline.images.build.call_args.kwargs["buildargs"]["BASE"].startswith("fencepost/base:host-")


def test_an_engine_of_another_architecture_must_pull_its_base(offline) -> None:
    offline.info.return_value = {"Architecture": "s390x"}
    with pytest.raises(PlaceError, match="pull python:3"):
        image_build.build(offline, print, image_build.AGENTS)


def test_any_user_can_read_the_image_whatever_the_umask(tmp_path: Path) -> None:
    usual = os.umask(0o077)
    try:
        content.of_agents().write(tmp_path, Target.here())
    finally:
        os.umask(usual)
    assert {(path.is_dir(), path.stat().st_mode & 0o7) for path in tmp_path.rglob("*")} == {(True, 5), (False, 4)}


def test_an_image_of_packages_says_which_versions_it_has(tmp_path: Path) -> None:
    status = (
        b"Package: redis-server\nStatus: install ok installed\nVersion: 5:7.0.15-1\n\nPackage: dash\nVersion: 0.5\n"
    )
    with tarfile.open(tmp_path / "base.tar", "w") as archive:
        entry = tarfile.TarInfo("./var/lib/dpkg/status")
        entry.size = len(status)
        archive.addfile(entry, io.BytesIO(status))
    assert image_build._installed(tmp_path / "base.tar", ["redis-server", "etcd"]) == {"redis-server": "5:7.0.15-1"}


def test_the_agent_image_needs_neither_lockd_nor_a_library(tmp_path: Path) -> None:
    found = content.of_agents()
    assert not [path for path in found.sources if path.startswith(("cluster/node/", "cluster/systems/"))]
    found.write(tmp_path, Target((3, 12), "aarch64"))
    imports = f"import {', '.join(content.AGENT_PROGRAMS)}"
    subprocess.run([sys.executable, "-E", "-S", "-c", imports], cwd=tmp_path / "sources", check=True)
