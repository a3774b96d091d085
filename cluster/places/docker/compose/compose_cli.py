"""Runs Docker Compose: `docker compose`, or the standalone `docker-compose` 1.29 or later."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import json
import os
import shutil
import signal
import subprocess
from collections.abc import Mapping, Sequence
from typing import Any

import yaml

from cluster.errors import PlaceError
from cluster.redaction import redact

ERROR_LINES_MAX = 15

Document = dict[str, Any]


@functools.cache
def command() -> tuple[str, ...]:
    with contextlib.suppress(OSError, PlaceError):
        _version(plugin := ("docker", "compose"))
        return plugin
    if shutil.which("docker-compose"):
        return ("docker-compose",)
    raise PlaceError("`image:` and `compose:` need Docker Compose: install `docker compose` or `docker-compose`")


@functools.cache
def _version(program: tuple[str, ...]) -> bytes:
    done = subprocess.run([*program, "version"], capture_output=True, check=False)
    if done.returncode != 0:
        raise _failure(done.stderr)
    return done.stdout


def resolve(
    files: Sequence[str],
    document: Document | None = None,
    environment: Mapping[str, str] | None = None,
    options: Sequence[str] = (),
) -> Document:
    """Return the project after Compose has merged and interpolated it. A literal `$` is `$$` in the result."""
    arguments = [*options, *(word for file in files or ["-"] for word in ("-f", file)), "config"]
    if b"Docker Compose version" not in _version(command()):  # only the Go Compose writes JSON
        return dict(yaml.safe_load(run(arguments, document, environment)))
    try:
        return readable(json.loads(run([*arguments, "--format", "json"], document, environment)))
    except PlaceError as problem:
        if "MarshalJSON" not in str(problem):
            raise
    # Compose cannot write some valid settings as JSON, such as a key file in `build.ssh`.
    return readable(yaml.load(run(arguments, document, environment), _GoYamlLoader))


class _GoYamlLoader(yaml.SafeLoader):
    """Reads the YAML 1.2 of the Go Compose, in which the plain scalars = and << are strings."""


for _tag in ("value", "merge"):
    _GoYamlLoader.add_constructor(f"tag:yaml.org,2002:{_tag}", lambda _, node: node.value)


def readable(project: Document) -> Document:
    """Return Compose's output with those settings repaired that Compose itself would not read back."""
    for service in (project.get("services") or {}).values():
        for limits in (service.get("ulimits", {}), service.get("build", {}).get("ulimits", {})):
            limits |= {name: {"soft": 0, "hard": 0} | one for name, one in limits.items() if isinstance(one, dict)}
        if isinstance(keys := service.get("build", {}).get("ssh"), list):
            keys[:] = [key.replace(": ", "=", 1) for key in keys]
        for devices in service.get("blkio_config", {}).values():
            if isinstance(devices, list):
                devices[:] = [{key.lower(): value for key, value in device.items()} for device in devices]
    for config in project.get("configs", {}).values():
        if config.keys().isdisjoint(("file", "environment", "external")):
            config.setdefault("content", "")
    return project


def run(
    arguments: Sequence[str], document: Document | None = None, environment: Mapping[str, str] | None = None
) -> bytes:
    """Return Compose's output. `document` goes to standard input, never to disk, because it may contain secrets."""
    done = subprocess.run(
        [*command(), *arguments], input=_encoded(document), env=environment, capture_output=True, check=False
    )
    if done.returncode != 0:
        raise _failure(done.stderr)
    return done.stdout


async def apply(project: str, document: Document, arguments: Sequence[str], variables: Mapping[str, str]) -> None:
    """Run a command such as `up` on the project.

    If cancelled, kill Compose before returning, so that it cannot create containers after the clean-up.
    """
    process = await asyncio.create_subprocess_exec(
        *(*command(), "-p", project, "-f", "-", *arguments),
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        env={**os.environ, **variables},
        start_new_session=True,
    )
    try:
        output, _ = await process.communicate(_encoded(document))
    except BaseException:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        await process.wait()
        raise
    if process.returncode != 0:
        raise _failure(output)


def _encoded(document: Document | None) -> bytes:
    # Quote every string: YAML 1.1 and 1.2 disagree on plain scalars such as 1e3 and 0o7.
    return b"" if document is None else yaml.safe_dump(document, default_style='"').encode()


def _failure(output: bytes) -> PlaceError:
    lines = redact(output.decode(errors="replace")).strip().splitlines()[-ERROR_LINES_MAX:]
    return PlaceError("Compose failed: " + "\n  ".join(filter(None, map(str.strip, lines))))
