"""Limits of containers, on engines that can't set them all."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from docker.errors import APIError

from cluster.errors import PlaceError
from cluster.places.base import Limits
from cluster.places.docker.container_settings import granted, limits
from cluster.places.docker.node import DockerNode


def host_config(wanted: Limits, **dropped: int) -> dict[str, int]:
    """As the engine keeps it; what it can't do it sets to 0 (`verifyPlatformContainerResources` in daemon_unix.go)."""
    asked = limits(wanted)
    return {"CpuQuota": asked["cpu_quota"], "Memory": asked["mem_limit"], **dropped}


def test_a_limit_that_the_engine_drops_is_none() -> None:
    wanted = Limits(0.2, 64 * 2**20)
    assert granted(host_config(wanted)) == wanted
    assert granted(host_config(wanted, CpuQuota=0)) == Limits(None, 64 * 2**20)
    assert granted(host_config(wanted, Memory=0)) == Limits(0.2, None)
    assert granted(host_config(Limits())) == Limits()


async def test_what_the_engine_refused_needs_no_undoing(tmp_path: Path) -> None:
    """As runc refuses it where containers have no cgroups."""
    asked = []

    async def call(what: str, _: Any) -> None:
        asked.append(what)
        raise PlaceError(f"{what}: refused") from APIError("cannot set memory limit")

    containers: Any = SimpleNamespace(engine=SimpleNamespace(call=call))
    node = DockerNode(containers, *[SimpleNamespace(id="n1")] * 3, tmp_path, "0:0")  # type: ignore[arg-type]
    node._container = SimpleNamespace()  # type: ignore[assignment]
    with pytest.raises(PlaceError, match="n1 could not have its resource limits changed: refused"):
        await node.starve(Limits(cpu=0.2))
    await node.starve(Limits())
    assert len(asked) == 1
