"""Identifies the release of a server that is installed on the hosts."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

from cluster import code_identity
from cluster.code_identity import Subject
from cluster.places.ssh.connection import Connection
from cluster.places.ssh.host_commands import RemoteHost
from cluster.places.ssh.host_config import Host
from cluster.places.ssh.host_info import InstalledProgram
from cluster.systems.server import Server

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Installation:
    """What each node's host has of the server's program. A host without the program has None."""

    name: str
    programs: Mapping[str, InstalledProgram | None]

    @staticmethod
    def of(system: Server, hosts: Mapping[str, Host]) -> Installation:
        """Ask the hosts. Raises PlaceError."""
        found = _on_each(hosts, lambda remote: remote.program(system.program, system.version_arguments))
        return Installation(system.name, found)

    def _nodes_by_release(self) -> dict[InstalledProgram, list[str]]:
        releases: dict[InstalledProgram, list[str]] = {}
        for node, program in self.programs.items():
            if program is not None:
                releases.setdefault(program, []).append(node)
        return releases

    @property
    def is_mixed(self) -> bool:
        return len(self._nodes_by_release()) > 1

    @property
    def version(self) -> str | None:
        """What the program reports, with the nodes if they differ; None if no host has the program."""
        releases = self._nodes_by_release()
        if not self.is_mixed:
            return next((program.version or self.name for program in releases), None)
        return "; ".join(
            f"{program.version or self.name} (sha256:{program.code_sha256[:8]}) on {', '.join(nodes)}"
            for program, nodes in releases.items()
        )

    def subject(self) -> Subject | None:
        """Return the program's identity, without its version; None if no host has the program."""
        releases = self._nodes_by_release()
        if not self.is_mixed:
            identities = (
                Subject("program", self.name, None, one.sha256, code_sha256=one.code_sha256) for one in releases
            )
            return next(identities, None)
        # No artefact has this digest, so an audit cannot be tied to one that only some of the nodes ran.
        digest = code_identity.combined((node, one.code_sha256) for one, nodes in releases.items() for node in nodes)
        return Subject("program", self.name, sha256=digest, code_sha256=digest)


def has_artefact(system: Server, hosts: Mapping[str, Host], artefact: Path) -> bool:
    """Return whether every host has this file, or this directory's files, as part of the server's installation.

    Raises PlaceError, OSError.
    """
    root = artefact if artefact.is_dir() else artefact.parent
    files = code_identity.source_files(artefact) if artefact.is_dir() else [artefact]
    digests = {file.relative_to(root).as_posix(): code_identity.digest(file) for file in files}
    return bool(digests) and all(_on_each(hosts, lambda remote: remote.has_files(system.program, digests)).values())


def _on_each(hosts: Mapping[str, Host], ask: Callable[[RemoteHost], T]) -> dict[str, T]:
    def on(host: Host) -> T:
        connection = Connection(host)
        try:
            return ask(RemoteHost(connection))
        finally:
            connection.close()

    with ThreadPoolExecutor(len(hosts)) as threads:
        return dict(zip(hosts, threads.map(on, hosts.values()), strict=True))
