"""Identifies the release of a server that is installed on the hosts."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import TypeVar

from cluster import code_identity
from cluster.code_identity import Subject
from cluster.places.host_maintenance_script import files_in
from cluster.places.ssh.connection import Connection
from cluster.places.ssh.host_commands import RemoteHost
from cluster.places.ssh.host_config import Host
from cluster.places.ssh.host_info import InstalledProgram
from cluster.systems.server import Server

T = TypeVar("T")

DIFFERENCES_SHOWN = 5


@dataclass(frozen=True, slots=True)
class Installation:
    """What each node's host has of the server's program. A host without the program has None."""

    name: str
    programs: Mapping[str, InstalledProgram | None]
    #: By node, the digest of its unit and `release_files`. A configuration may differ between hosts of one release.
    files: Mapping[str, str] = field(default_factory=dict)

    @staticmethod
    def of(system: Server, hosts: Mapping[str, Host]) -> Installation:
        """Ask the hosts. Raises PlaceError."""
        found = _on_each(hosts, lambda remote: remote.program(system.program, system.version_arguments))
        if not (system.systemd_unit or system.release_files):
            return Installation(system.name, found)
        files = _on_each(hosts, lambda remote: remote.release_digest(system.systemd_unit, system.release_files))
        return Installation(system.name, found, files)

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
        if not releases:
            return None
        first = next(iter(releases))
        if not (self.is_mixed or self.files):
            return Subject("program", self.name, sha256=first.sha256, code_sha256=first.code_sha256)
        # No artefact has this digest, so an audit is tied to one only if `differences` finds none on any host.
        programs = ((node, one.code_sha256) for one, nodes in releases.items() for node in nodes)
        digest = code_identity.combined([*programs, *self.files.items()])
        return Subject("program", self.name, sha256=digest, code_sha256=digest)


def differences(system: Server, hosts: Mapping[str, Host], artefact: Path) -> str | None:
    """Describe how the hosts' installations differ from this file or directory. Raises PlaceError, OSError."""
    files = map(Path, files_in(str(artefact)))
    digests = {file.relative_to(artefact).as_posix(): code_identity.digest(file) for file in files}
    if not digests:
        return f"{artefact} has no files"
    expected = digests if artefact.is_dir() else digests["."]
    found = _on_each(hosts, lambda remote: remote.compare(system.program, expected, system.release_files))
    lines = [f"on {hosts[node].address}, {line}" for node, some in found.items() for line in some]
    if len(lines) > DIFFERENCES_SHOWN:
        lines[DIFFERENCES_SHOWN:] = [f"and {len(lines) - DIFFERENCES_SHOWN:,} more"]
    return "; ".join(lines) or None


def _on_each(hosts: Mapping[str, Host], ask: Callable[[RemoteHost], T]) -> dict[str, T]:
    def on(host: Host) -> T:
        connection = Connection(host)
        try:
            return ask(RemoteHost(connection))
        finally:
            connection.close()

    with ThreadPoolExecutor(len(hosts)) as threads:
        return dict(zip(hosts, threads.map(on, hosts.values()), strict=True))
