"""A node's directory with a faulty disk that is ready to be mounted."""

from pathlib import Path

from cluster.faulty.control import ControlFile, DiskMode, Order
from cluster.places.fuse_mount import Mount


class Disk:
    def __init__(self, run: Path, *, volumes: bool = False) -> None:
        self.home = run / "nodes" / "n1"
        self.data = self.home / "data"
        self.data.mkdir(parents=True)
        (self.data / "old").write_text("was there")
        self.control = ControlFile(self.home / "disk", create=True)
        self.mount = Mount(self.data, self.home / "disk", volumes=volumes)

    def order(self, mode: DiskMode | None, slow_ms: int = 0) -> None:
        self.control.give(Order(self.control.order().serial + 1, mode, slow_ms))
