"""Docker for tests: an engine is needed in CI, and a test without one is skipped elsewhere."""

from __future__ import annotations

import functools
import os

import docker
import pytest
from docker.models.containers import Container

from cluster.errors import PlaceError
from cluster.places.docker import engine as docker_engine
from cluster.places.docker import image_build


@functools.cache
def engine() -> docker.DockerClient:
    """The engine, with lockd's image built too."""
    image_build.ensure(client := compose_engine(), print)
    return client


@functools.cache
def compose_engine() -> docker.DockerClient:
    """The engine, with the agents' image built. Fails in CI, and skips elsewhere, when there is none."""
    try:
        client = docker_engine.connect()
    except PlaceError as problem:
        if os.environ.get("CI"):
            pytest.fail(f"CI must have Docker: {problem}", pytrace=False)
        pytest.skip(str(problem))
    image_build.ensure(client, print, image_build.AGENTS)
    return client


def left(run: str) -> list[str]:
    """What the engine still has of a run."""
    return [left.what for left in docker_engine.resources(compose_engine(), run)]


def containers(run: str, role: str) -> dict[str, Container]:
    """A run's containers of one role, by node, with all that the engine tells of them."""
    (left,) = docker_engine.resources(compose_engine(), run)
    found = {}
    for sparse in left.containers:
        if sparse.attrs["Labels"].get(docker_engine.ROLE_LABEL) == role:
            found[sparse.attrs["Labels"][docker_engine.NODE_LABEL]] = compose_engine().containers.get(sparse.id)
    return found
