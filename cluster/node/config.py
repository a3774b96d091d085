"""How one node is run: what the console script reads from its options."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from cluster.node.address import join_address
from cluster.node.members import Members
from cluster.node.snapshots import SNAPSHOT_EVERY


@dataclass(frozen=True, slots=True)
class Config:
    """How one node is run. `peers` maps other nodes' names to the addresses under which this one reaches them. With
    `join` they are only that: the node waits to be added to their cluster. Otherwise they and this node begin it.
    `advertise` is where other nodes find this one; into `applied` it writes what it has applied (see `record`)."""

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
