"""The result of inspecting a host."""

from __future__ import annotations

from dataclasses import dataclass

from cluster.image.content import Target, machine_name


@dataclass(frozen=True, slots=True)
class HostInfo:
    """A host's properties.

    `rights` says why the user lacks root privileges, and `memory` why process memory is not writable; both are empty if
    there is no problem. `filters` lists the installed packet filter tools. `free` means that the node's port is unused.
    `ports` is the inclusive ephemeral port range. `systemd` is the manager that can start our units: "system", "user"
    or empty. `harness` is this machine's address as the host sees it.
    """

    python: tuple[int, ...]
    machine: str
    release: str
    uid: int
    home: str
    harness: str
    sudo: bool
    rights: str
    filters: tuple[str, ...]
    memory: str
    free: bool
    ports: tuple[int, int]
    systemd: str

    @property
    def target(self) -> Target:
        return Target((self.python[0], self.python[1]), machine_name(self.machine))
