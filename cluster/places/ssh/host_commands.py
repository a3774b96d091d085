"""Blocking SSH commands that inspect a host, set it up for a run and clean it up."""

from __future__ import annotations

import io
import json
import tarfile
from collections.abc import Collection, Mapping, Sequence
from dataclasses import asdict
from pathlib import Path, PurePosixPath
from typing import Any

import paramiko

from cluster.errors import PlaceError
from cluster.places import host_maintenance_script
from cluster.places.ssh.agent_config import AgentConfig
from cluster.places.ssh.connection import Connection
from cluster.places.ssh.host_config import PYTHON_MIN, Host
from cluster.places.ssh.host_info import HostInfo, InstalledProgram
from cluster.redaction import redact_bytes

#: The timeout for an inspection. Python takes a second or two to start on a loaded host.
INSPECTION_BUDGET_S = 30.0
#: Enough for five megabytes over a slow connection.
UPLOAD_BUDGET_S = 60.0
AGENT_BUDGET_S = 30.0
END_BUDGET_S = 30.0 + host_maintenance_script.UNIT_BUDGET_S
PACK_BUDGET_S = 60.0

_SCRIPT = Path(host_maintenance_script.__file__)

#: Runs the length-prefixed script from stdin and leaves the rest as its input. Some shells reject an argument as long
#: as the script.
_FIRST_PART = "import sys; stdin = sys.stdin.buffer; exec(stdin.read(int(stdin.readline())))"

#: The shell's exit code for "command not found".
_NOT_FOUND = 127


class RemoteHost:
    """The operations on one host. Every method may raise PlaceError."""

    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        self.host: Host = connection.host
        self._sudo: bool | None = None
        self._systemd = ""

    def look(self) -> HostInfo:
        host = self.host
        done = self.connection.run(
            [host.python, "-", "look", str(host.node_port), "no" if host.sudo is False else "yes"],
            stdin=_SCRIPT.read_bytes(),
            budget_s=INSPECTION_BUDGET_S,
            again=True,
        )
        wanted = ".".join(map(str, PYTHON_MIN))
        remedy = f"install Python {wanted} or newer there, or set `python` in the hosts file to another interpreter"
        if done.code == _NOT_FOUND:
            raise PlaceError(f"{host} has no {host.python}: {remedy}")
        if "SyntaxError" in done.complaint:
            raise PlaceError(f"{host}: {host.python} is too old: {remedy}")
        try:
            reply = json.loads(done.output)
        except ValueError:
            stderr_lines = done.complaint.strip().splitlines() or [repr(done.output[:200])]
            raise PlaceError(f"{host}: unexpected output from {host.python}: {stderr_lines[-1]}") from None
        if reply.pop("platform") != "linux":
            raise PlaceError(f"{host} does not run Linux, which SSH hosts require")
        if host.systemd is False:
            reply["systemd"] = ""
        lists: dict[str, Any] = {name: tuple(value) for name, value in reply.items() if isinstance(value, list)}
        found = HostInfo(**reply | lists)
        if found.python < PYTHON_MIN:
            raise PlaceError(f"{host}: {host.python} is Python {'.'.join(map(str, found.python))}, too old: {remedy}")
        self._sudo = found.sudo
        self._systemd = found.systemd
        return found

    @property
    def sudo(self) -> bool:
        """Whether privileged commands use sudo."""
        if self._sudo is None:
            self._sudo = self.look().sudo
        return self._sudo

    def folder(self, home: str) -> str:
        """Return the absolute working directory for runs."""
        return str(PurePosixPath(home) / self.host.folder)

    def ask_for_turn(self, token: str, *, alone: bool) -> paramiko.Channel:
        """Start the process that waits for the turn on this host and keeps it. Return its channel."""
        command = [self.host.python, "-c", _FIRST_PART, "turn", str(self.host.node_port), token, *["alone"] * alone]
        return self.connection.start(command, _script_with(b""))

    def program(self, name: str, version_arguments: Sequence[str]) -> InstalledProgram | None:
        """Identify an installed program, as the user who runs the node. Return None if there is none of that name."""
        found = self._as_user(["program", name, *version_arguments], b"")
        return None if found is None else InstalledProgram(**found)

    def release_digest(self, unit: str | None, patterns: Sequence[str]) -> str:
        """Return one digest of a systemd unit's files and of those that match the patterns."""
        return str(json.loads(self._script("files", unit or "", *patterns)))

    def compare(self, program: str, artefact: str | Mapping[str, str], patterns: Sequence[str]) -> list[str]:
        """Return how a program's installation differs from an artefact; see `host_maintenance_script.compare`."""
        return list(self._as_user(["compare", program, *patterns], json.dumps(artefact).encode()))

    def borrow(self, run: str, unit: str) -> None:
        """Stop a systemd service, and take it over until `end`."""
        self._script("borrow", run, unit, budget_s=END_BUDGET_S, again=False)

    def share(self, run: str, folder: str, user: str) -> str:
        """Move the node's directory to where `user` can reach it, and return its new path."""
        self._script("share", run, folder, user, again=False)
        return f"{host_maintenance_script.SHARED}/{run}/node"

    def _as_user(self, arguments: Sequence[str], stdin: bytes) -> Any:
        command = [self.host.python, "-c", _FIRST_PART, *arguments]
        budget_s = INSPECTION_BUDGET_S + host_maintenance_script.VERSION_BUDGET_S
        return json.loads(self.connection.output(command, stdin=_script_with(stdin), budget_s=budget_s, again=True))

    def lay_out(self, run: str, folder: str, mark: Mapping[str, str], wheel: Path) -> str:
        """Create the run directory on the host, write its ownership marker first, and upload the wheel.

        Return the PYTHONPATH for the agent.
        """
        own = f"{folder}/{run}"
        self.connection.output(
            [self.host.python, "-c", _FIRST_PART, "lay-out", folder, run, wheel.name],
            stdin=_script_with(b"%b\n%b" % (json.dumps({**mark, "run": run}).encode(), wheel.read_bytes())),
            budget_s=UPLOAD_BUDGET_S,
        )
        return f"{own}/compiled:{own}/{wheel.name}"

    def start_agent(self, config: AgentConfig, modules: str) -> int:
        """Start the agent with PYTHONPATH `modules`. Return its loopback port."""
        variables = [f"PYTHONPATH={modules}", f"{host_maintenance_script.RUN_VARIABLE}={config.run}"]
        variables.append(f"{host_maintenance_script.PORT_VARIABLE}={self.host.node_port}")
        command = ["env", *variables, self.host.python, "-P", "-m", "cluster.places.ssh.agent"]
        if self._systemd:
            command = [*host_maintenance_script.unit_command(config.run, self._systemd), *command]
        output = self.connection.output(
            command,
            stdin=json.dumps(asdict(config)).encode() + b"\n",
            budget_s=AGENT_BUDGET_S,
            sudo=self.sudo,  # even a plain stop needs root if `launch` uses sudo
        )
        answer = json.loads(output)
        if "error" in answer:
            raise PlaceError(f"the agent could not start on {self.host}: {answer['error']}")
        return int(answer["ok"])

    # ---- clean-up, which works on partial runs and on runs of any version

    def runs(self, folder: str) -> list[dict[str, Any]]:
        """Return the runs with leftovers on the host, as `host_maintenance_script` lists them."""
        found: list[dict[str, Any]] = json.loads(self._script("list", folder))
        return found

    def end(self, run: str) -> list[str]:
        """Stop the run's processes on the host and remove its packet filter rules. Return any error messages."""
        return self._problems("end", run)

    def collect(self, folder: str, home: Path) -> None:
        """Copy the remote `folder` into the local directory `home`."""
        done = self._script("pack", folder, budget_s=PACK_BUDGET_S)
        _unpack(done, home)

    def clear(self, run: str, folder: str) -> list[str]:
        """Remove the run directory. Return the failures."""
        return self._problems("clear", run, folder)

    def _problems(self, *arguments: str) -> list[str]:
        found: Collection[str] = json.loads(self._script(*arguments, budget_s=END_BUDGET_S))
        return [f"{self.host}: {problem}" for problem in found]

    def _script(self, *arguments: str, budget_s: float = INSPECTION_BUDGET_S, again: bool = True) -> bytes:
        return self.connection.output(
            [self.host.python, "-", *arguments],
            stdin=_SCRIPT.read_bytes(),
            budget_s=budget_s,
            sudo=self.sudo,
            again=again,
        )


def _script_with(stdin: bytes) -> bytes:
    """Return the input for `_FIRST_PART` that runs the script with `stdin`."""
    source = _SCRIPT.read_bytes()
    return b"%d\n%b%b" % (len(source), source, stdin)


def _unpack(archive: bytes, folder: Path) -> None:
    """Extract only regular files and directories, and only inside `folder`, because the host is not trusted."""
    folder.mkdir(parents=True, exist_ok=True)
    root = folder.resolve()
    with tarfile.open(fileobj=io.BytesIO(archive)) as members:
        for member in members:
            path = (root / member.name).resolve()
            if not path.is_relative_to(root):
                raise PlaceError(f"cannot extract {member.name!r} from a host's archive: it is outside {root}")
            if member.isdir():
                path.mkdir(parents=True, exist_ok=True)
            elif member.isfile() and (content := members.extractfile(member)) is not None:
                path.parent.mkdir(parents=True, exist_ok=True)
                is_log = path.parent == root and path.suffix == ".log"  # data files are copied unchanged
                path.write_bytes(redact_bytes(content.read()) if is_log else content.read())
