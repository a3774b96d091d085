"""Reads the CPU time and the memory that a run's containers use."""

from __future__ import annotations

import contextlib

import docker.errors

from cluster.places.docker import engine


def of_run(run: str) -> dict[str, tuple[float, int]]:
    """Return each container's CPU seconds since its last start, and its bytes of memory, by ID. Raises PlaceError."""
    usage = {}
    with contextlib.closing(engine.connect()) as client, engine.explained("the containers' usage could not be read"):
        for container in (one for found in engine.resources(client, run) for one in found.containers):
            # Older engines have no single readings.
            with contextlib.suppress(docker.errors.NotFound, docker.errors.InvalidVersion, KeyError):
                stats = client.api.stats(str(container.id), stream=False, one_shot=True)
                memory = stats["memory_stats"]
                detail = memory.get("stats") or {}
                cached = detail.get("total_inactive_file", detail.get("inactive_file", 0))
                cpu_s = stats["cpu_stats"]["cpu_usage"]["total_usage"] / 1e9
                usage[str(container.id)] = cpu_s, max(0, memory.get("usage", 0) - cached)
    return usage
