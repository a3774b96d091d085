"""Builds the image of `bench/black_box`, a Compose project that runs lockd or a mutant as if it were a user's."""

from __future__ import annotations

import contextlib
import io
import json
import os
from collections.abc import Iterator
from pathlib import Path

import docker

from cluster.places.docker import image_build

PROJECT = Path(__file__).with_name("black_box")
CORRECT = "correct"


@contextlib.contextmanager
def image(client: docker.DockerClient, mutant: str) -> Iterator[str]:
    """Build an image that serves as lockd or one of its mutants, and remove it afterwards."""
    module = ["cluster.node"] if mutant == CORRECT else ["cluster.mutants", mutant]
    serve = ["python3", "-m", *module, "serve", "--listen=0.0.0.0:7000", "--data=/data", "--insecure", "--secluded"]
    dockerfile = f"FROM {image_build.ensure(client, print)}\nEXPOSE 7000\nENTRYPOINT {json.dumps(serve)}\n"
    name = f"fencepost/black-box:{mutant}-{os.getpid()}"
    client.images.build(fileobj=io.BytesIO(dockerfile.encode()), tag=name, rm=True)
    try:
        yield name
    finally:
        client.images.remove(name, force=True, noprune=True)  # an interrupted test may still be stopping
