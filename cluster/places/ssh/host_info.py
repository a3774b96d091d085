"""The results of inspecting a host."""

from __future__ import annotations

from dataclasses import dataclass

from cluster.image.content import Target, machine_name


@dataclass(frozen=True, slots=True)
class InstalledProgram:
    """A server's program on a host.

    `version` is the first line of its version output, if any, and `sha256` the digest of its file. `code_sha256` covers
    both and, if the program is a script, the files of its installation that it names.
    """

    version: str
    sha256: str
    code_sha256: str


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
