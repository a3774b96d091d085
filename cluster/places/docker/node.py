"""A container that runs a system's own launch command, with resource limits."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from pathlib import Path, PurePosixPath
from typing import Any

from docker.errors import APIError
from docker.models.containers import Container
from docker.types import Mount

from cluster.errors import PlaceError
from cluster.places.base import Limits, ProcessState, Usage
from cluster.places.docker.container_settings import (
    NODE_PROCESSES_MAX,
    Containers,
    granted,
    limits,
)
from cluster.places.docker.engine import NODE_ROLE
from cluster.places.docker.networks import NodeNetwork
from cluster.places.docker.node_base import ContainerNode
from cluster.systems.base import Launch, NodeView, System, steps_down
from cluster.systems.server import Server, without_shell

#: Where the node's directory is mounted in its container.
HOME = PurePosixPath("/node")

#: What root needs to switch to another user, for servers that refuse to run as root.
_TO_STEP_DOWN = ("CHOWN", "SETGID", "SETUID")


class DockerNode(ContainerNode):
    def __init__(
        self, containers: Containers, system: System, view: NodeView, network: NodeNetwork, home: Path, user: str
    ) -> None:
        super().__init__(containers, view.id, home)
        self.network = network
        self._system = system
        self._view = view
        self._home = home
        self._user = user
        self._limits = Limits()

    async def _ensure_container(self) -> Container:
        if self._container is None:
            launch = self._system.launch(self._view)  # systems need not be thread-safe
            failure = f"{self._name} could not be created"
            self._container = await self._containers.engine.call(failure, self._create, launch)
        return self._container

    def _create(self, launch: Launch) -> Container:
        client = self._containers.engine.client
        program, *arguments = without_shell(launch.argv)
        # A minimal image may have its server outside PATH, as its entrypoint.
        entrypoint = client.images.get(self._containers.node_image).attrs["Config"].get("Entrypoint") or ()
        program = next((path for path in entrypoint if PurePosixPath(path).name == program), program)
        mounts = [Mount(str(HOME), str(self._home), type="bind")]
        if isinstance(self._system, Server) and (environment := self._system.environment) is not None:
            mounts.append(Mount(environment.prefix, str(environment.folder), type="bind", read_only=True))
        return client.containers.create(
            **self._containers.common(self._name, NODE_ROLE),
            entrypoint=[program],
            command=arguments,
            environment=dict(launch.env),
            use_config_proxy=False,  # peers would dial the proxy, which the run's network cannot reach
            network_mode=f"container:{self.network.container.id}",
            mounts=mounts,
            working_dir=str(HOME),
            user=self._user,
            cap_add=[*_TO_STEP_DOWN] if steps_down(self._system) else [],
            pids_limit=NODE_PROCESSES_MAX,
            **limits(self._limits),
        )

    async def join_next(self) -> None:
        """Configure this stopped node so that, on every later start, it waits to be added to an existing cluster."""
        async with self._lock:
            self._view = replace(self._view, join=True)
            if self._container is not None:
                # A container's command is fixed at creation.
                await self._containers.engine.call(f"{self._name} could not be removed", self._container.remove)
                self._container = None

    async def starve(self, wanted: Limits) -> None:
        """Replace the container's CPU and memory limits. A stopped node gets them when it restarts."""
        async with self._lock:
            before, self._limits = self._limits, wanted
            if self._container is None or wanted == before:
                return
            try:
                await self._containers.engine.call(
                    f"{self._name} could not have its resource limits changed", lambda: self._update(limits(wanted))
                )
            except PlaceError as problem:
                if isinstance(problem.__cause__, APIError):  # refused, so there is nothing to undo
                    self._limits = before
                raise

    def _update(self, values: Mapping[str, Any]) -> None:
        assert self._container is not None
        self._container.update(**values)

    async def usage(self) -> Usage:
        if await self.state() is ProcessState.DEAD or self._container is None:
            raise PlaceError(f"cannot read the resource usage of {self._name}: it is not running")
        stats = await self._containers.engine.call(
            f"the usage of {self._name} could not be read",
            partial(self._container.stats, stream=False, one_shot=True),
        )
        assert isinstance(stats, dict)
        used_ns = int(stats["cpu_stats"]["cpu_usage"]["total_usage"])
        if used_ns == 0:  # impossible for a live process
            raise PlaceError(f"Docker reports no CPU usage for {self._name}; see the Docker daemon's log")
        config = await self._containers.inspect(self._container, "HostConfig")
        return Usage(used_ns, granted(config, stats["memory_stats"].get("limit")))
