"""Records each run's resources on hosts, so that they can be removed after the harness dies.

A record is written before anything is created on a host, and deleted once everything is removed. One copy is in the run
directory. The other is in the user's state directory, where `fencepost clean` finds it even if the run directory is
gone.
"""

from __future__ import annotations

import contextlib
import json
import os
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass, fields
from pathlib import Path
from typing import TYPE_CHECKING, Any

from cluster.errors import PlaceError
from cluster.places.ownership_markers import Harness
from cluster.places.ssh.host_config import Host
from cluster.redaction import redact

if TYPE_CHECKING:
    from cluster.places.ssh.host_commands import RemoteHost

#: The record's name in the run directory.
RECORD = "hosts.json"

THREADS = 32


@dataclass(frozen=True, slots=True)
class RunResources:
    """The clean-up record of one run. `hosts` maps each node's name to its SSH host."""

    run: str
    harness: Harness | None
    folder: Path | None
    hosts: dict[str, Host]

    @property
    def what(self) -> str:
        named = ", ".join(f"{node} on {host.address}" for node, host in self.hosts.items())
        return f"a cluster on {len(self.hosts)} {'host' if len(self.hosts) == 1 else 'hosts'} ({named})"

    def dump(self) -> str:
        hosts = {
            node: {name: str(value) if isinstance(value, Path) else value for name, value in asdict(host).items()}
            for node, host in self.hosts.items()
        }
        document = {"run": self.run, "harness": str(self.harness), "folder": str(self.folder), "hosts": hosts}
        return json.dumps(document, indent=2) + "\n"


def state_folder() -> Path:
    base = os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state")
    return Path(base) / "fencepost" / "ssh"


def _files(left: RunResources) -> list[Path]:
    return [state_folder() / f"{left.run}.json", *([] if left.folder is None else [left.folder / RECORD])]


def keep(left: RunResources) -> None:
    """Write the record of a run's hosts, for this user and in the run directory. Raises PlaceError."""
    for path in _files(left):
        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            temporary = path.with_suffix(".tmp")
            temporary.write_text(redact(left.dump()))  # a proxy command may have a password
            temporary.replace(path)
        except OSError as problem:
            raise PlaceError(f"{path}: cannot record the run's hosts: {problem.strerror}") from problem


def forget(left: RunResources) -> None:
    for path in _files(left):
        with contextlib.suppress(OSError):
            path.unlink()


def find(folder: Path | None = None) -> list[RunResources]:
    """Return the records of this user's runs, and of the run in `folder` if given."""
    paths = [*sorted(state_folder().glob("*.json")), *([] if folder is None else [folder / RECORD])]
    found: dict[str, RunResources] = {}
    for path in paths:
        with contextlib.suppress(OSError, ValueError, KeyError, TypeError):
            left = _read(path)
            found.setdefault(left.run, left)
    return list(found.values())


def _read(path: Path) -> RunResources:
    document = json.loads(path.read_text())
    hosts = {node: _host(about) for node, about in document["hosts"].items()}
    return RunResources(document["run"], Harness.parse(document["harness"]), Path(document["folder"]), hosts)


def _host(about: dict[str, Any]) -> Host:
    known = {field.name: about[field.name] for field in fields(Host) if field.name in about}
    known |= {name: Path(known[name]) for name in ("key", "known_hosts", "ssh_config") if known.get(name)}
    return Host(**known)


def remove(left: RunResources, *, whole: bool = True) -> list[str]:
    """Stop the run's processes, remove its rules, collect its logs and data, and delete its directory on each host.

    Return what could not be collected. If anything remains on a host, keep the record and raise PlaceError with the
    details. The record also stays unless `left` has the `whole` run.
    """
    outcomes = _for_each_host(left.hosts, lambda node, host: _remove(left, node, host))
    stays = [problem for _, problems in outcomes for problem in problems]
    if stays:
        done = [node for node, (_, problems) in zip(left.hosts, outcomes, strict=True) if not problems]
        undone = f"; cleaned up: {', '.join(done)}" if done else ""
        records = " and ".join(map(str, _files(left)))
        raise PlaceError(
            f"{'; '.join(stays)}{undone}. Retry when the host can be reached; if it is gone for good, remove {records}"
        )
    if whole:
        forget(left)
    return [lost for unsaved, _ in outcomes for lost in unsaved]


def _remove(left: RunResources, node: str, host: Host) -> tuple[list[str], list[str]]:
    """Clean up one host. Return what could not be collected and what could not be removed."""
    from cluster.places.ssh.connection import Connection
    from cluster.places.ssh.host_commands import RemoteHost

    connection = Connection(host)
    try:
        return clear(RemoteHost(connection), left, node)
    except PlaceError as problem:
        return [], [f"{node}: {problem}"]
    finally:
        connection.close()


def clear(remote: RemoteHost, left: RunResources, node: str, folder: str | None = None) -> tuple[list[str], list[str]]:
    """Clean up one host over an existing connection. Raises PlaceError.

    Return what could not be collected and what could not be removed. `folder` is the remote working directory, if
    known.
    """
    problems = remote.end(left.run)
    unsaved = []
    folder = folder or remote_folder(remote)
    if left.folder is not None and left.folder.is_dir():
        try:
            remote.collect(f"{folder}/{left.run}/node", left.folder / "nodes" / node)
        except (PlaceError, OSError) as problem:
            unsaved.append(f"the data and logs of {node}: {problem}")
    return unsaved, [f"{node}: {problem}" for problem in [*problems, *remote.clear(left.run, folder)]]


def remote_folder(remote: RemoteHost) -> str:
    """Return the host's working directory for runs. Raises PlaceError."""
    home = remote.connection.output(["sh", "-c", 'cd && pwd -P || echo "$HOME"'], budget_s=30.0, again=True)
    return remote.folder(home.decode().strip())


def left_on(hosts: Sequence[Host], *, any_port: bool = True) -> tuple[list[RunResources], list[str]]:
    """Return the leftovers of all runs on these hosts, whoever started them, and the errors from querying hosts.

    Without `any_port`, leave out the runs that may be alive on another `node_port`.
    """
    found: dict[str, RunResources] = {}
    problems: list[str] = []
    for host, (runs, problem) in zip(
        hosts, _for_each_host({str(n): host for n, host in enumerate(hosts)}, _ask), strict=True
    ):
        problems += problem
        for about in runs:
            run, folder = str(about["run"]), about.get("folder")
            left = RunResources(
                run, Harness.parse(str(about.get("harness"))), None if folder is None else Path(folder), {}
            )
            is_dead = left.harness is not None and left.harness.alive() is False
            if any_port or about.get("port") == str(host.node_port) or (is_dead and "port" not in about):
                found.setdefault(run, left).hosts[str(about.get("node", host))] = host
    return list(found.values()), problems


def _ask(_: str, host: Host) -> tuple[list[dict[str, Any]], list[str]]:
    from cluster.places.ssh.connection import Connection
    from cluster.places.ssh.host_commands import RemoteHost

    connection = Connection(host)
    try:
        remote = RemoteHost(connection)
        return remote.runs(remote_folder(remote)), []
    except PlaceError as problem:
        return [], [str(problem)]
    finally:
        connection.close()


def _for_each_host(hosts: dict[str, Host], work: Callable[[str, Host], Any]) -> list[Any]:
    """Run `work` for all hosts in parallel. Return the results in order."""
    with ThreadPoolExecutor(THREADS) as threads:
        return list(threads.map(lambda one: work(*one), hosts.items()))
