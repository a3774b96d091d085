"""A node's configuration, built from the command-line options."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from cluster.address import join_address
from cluster.node.members import Members
from cluster.node.snapshots import SNAPSHOT_EVERY


@dataclass(frozen=True, slots=True)
class Config:
    """The settings of one node.

    `peers` maps the other nodes' names to the addresses at which this node reaches them. They and this node form the
    initial cluster, unless `join` is set: then the node waits to be added. `advertise` is this node's address for its
    peers. `applied` is the path of its applied log (see `applied_log`).
    """

    id: str
    host: str
    port: int
    peers: Mapping[str, tuple[str, int]]
    data: Path
    cluster: str = "lockd"
    join: bool = False
    advertise: str = ""
    snapshot_every: int = SNAPSHOT_EVERY
    admin: tuple[str, int] | None = None
    secret: bytes | None = None
    applied: Path | None = None

    def first_members(self) -> Members:
        if self.join:
            return Members(())
        own = self.advertise or join_address(self.host, self.port)
        return Members.of_voters({self.id: own} | {peer: join_address(*at) for peer, at in self.peers.items()})
