"""The configuration that a host agent reads at start-up."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class AgentConfig:
    """The settings of one agent.

    `home` is the node's directory, `user` the uid that it runs as, and `listen` its listening address. `filters` names
    the permitted packet filters; if empty, nothing can be cut. `controls` names the control files to create
    (`cluster.places.processes.control_files`). `probes` is the half-open range of probe source ports. With `mounts`, a
    FUSE file system injects disk faults instead of the node.
    """

    secret: str
    run: str
    node: str
    home: str
    user: int
    listen: tuple[str, int]
    filters: Sequence[str]
    controls: Sequence[str]
    probes: tuple[int, int]
    mounts: bool = False
