"""The configuration that a host agent reads at start-up."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from cluster.address import LOOPBACK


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
    #: The node's IP address and further ports, as its peers know them.
    address: str = LOOPBACK
    other_ports: Sequence[int] = ()
    #: The service's ports on which another program may listen.
    named_ports: Sequence[int] = ()
    #: See `Server.systemd_unit` and `Server.run_as`.
    unit: str | None = None
    run_as: str | None = None
