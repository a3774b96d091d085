"""Names, labels and limits of a run's containers."""

from __future__ import annotations

import signal
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from docker.models.containers import Container
from docker.types import LogConfig

from cluster.places.base import Limits
from cluster.places.docker.engine import (
    FOLDER_LABEL,
    HARNESS_LABEL,
    NODE_LABEL,
    NODE_ROLE,
    ROLE_LABEL,
    RUN_LABEL,
    Engine,
)
from cluster.places.ownership_markers import Harness

#: A node's limits. A lock node needs a tenth of it; a runaway one must not take the machine down.
NODE_MEMORY_BYTES = 512 * 1024 * 1024
NODE_PROCESSES_MAX = 256
NODE_CPUS = 1.0
CPU_PERIOD_US = 100_000

#: The kernel accepts no smaller quota.
QUOTA_US_MIN = 1_000

LOG_SIZE_MAX = "50m"
#: What a shell and Docker add to the number of the signal that ended a process.
SIGNAL_BASE = 128


class Containers:
    """The containers of one run. Agents run from `image`, and nodes from `node_image`."""

    def __init__(self, engine: Engine, run: str, folder: Path, image: str) -> None:
        self.engine = engine
        self.run = run
        self.image = image
        self.node_image = image
        self._folder = folder

    def name(self, use: str) -> str:
        return f"fencepost-{self.run}-{use}"

    def labels(self) -> dict[str, str]:
        return {RUN_LABEL: self.run, HARNESS_LABEL: str(Harness.this()), FOLDER_LABEL: str(self._folder)}

    def common(self, node: str, role: str) -> dict[str, Any]:
        """Return the Docker creation options shared by node and agent containers."""
        return {
            "image": self.node_image if role == NODE_ROLE else self.image,
            "name": self.name(f"{node}-{role}"),
            "labels": self.labels() | {NODE_LABEL: node, ROLE_LABEL: role},
            "init": True,
            # Remapped users could not write to the nodes' directories.
            "userns_mode": "host",
            "cap_drop": ["ALL"],
            "security_opt": ["no-new-privileges"],
            "log_config": LogConfig(type=LogConfig.types.JSON, config={"max-size": LOG_SIZE_MAX}),
        }

    async def inspect(self, container: Container, about: str = "State") -> Mapping[str, Any]:
        """Return one section of `docker inspect`. Raises PlaceError."""
        assert container.id is not None
        answer = await self.engine.call(
            "a container could not be inspected", self.engine.client.api.inspect_container, container.id
        )
        part: Mapping[str, Any] = answer[about]
        return part


def limits(wanted: Limits) -> dict[str, Any]:
    """Return the Docker options that apply these CPU and memory limits."""
    # The swap limit equals the memory limit, so that swap adds nothing.
    memory = NODE_MEMORY_BYTES if wanted.memory is None else wanted.memory
    quota_us = round((NODE_CPUS if wanted.cpu is None else min(wanted.cpu, NODE_CPUS)) * CPU_PERIOD_US)
    return {
        "cpu_period": CPU_PERIOD_US,
        "cpu_quota": max(QUOTA_US_MIN, quota_us),
        "mem_limit": memory,
        "memswap_limit": memory,
    }


def granted(config: Mapping[str, Any], memory_bytes: int | None = None) -> Limits:
    """Return the CPU and memory limits in a Docker `HostConfig`, with None for each that is default or not enforced.

    Docker reports 0 for a limit that it cannot enforce, as is common when rootless. `memory_bytes` is the memory limit
    that the kernel reports; if given, it replaces Docker's value.
    """
    usual = limits(Limits())
    quota, memory = config["CpuQuota"], config["Memory"]
    return Limits(
        quota / CPU_PERIOD_US if quota not in (0, usual["cpu_quota"]) else None,
        (memory_bytes or memory) if memory not in (0, usual["mem_limit"]) else None,
    )


def describe_state(state: Mapping[str, Any], memory_bytes: int = NODE_MEMORY_BYTES) -> str:
    """Describe the state of a container that ran with a limit of `memory_bytes`."""
    if state["Paused"]:
        return "is frozen"
    if state["Running"]:
        return "is running"
    code = state["ExitCode"]
    if state["OOMKilled"]:
        return f"was killed for lack of memory (its limit was {memory_bytes // 1024} KiB)"
    if code > SIGNAL_BASE and code - SIGNAL_BASE in set(signal.Signals):
        return f"was terminated by {signal.Signals(code - SIGNAL_BASE).name}"
    return f"exited with code {code}" + (f" ({state['Error']})" if state["Error"] else "")
