"""The user's description of each SSH host."""

from __future__ import annotations

import os
from dataclasses import dataclass, field
from pathlib import Path

from cluster.places.agents.packet_filter import NODE_PORT

SSH_PORT = 22

#: The working directory for runs on a host, relative to the user's home unless absolute.
FOLDER = ".fencepost"

#: Required for the agent's syntax and for `python -P`.
PYTHON_MIN = (3, 11)


def known_hosts() -> Path:
    """Return the path of the user's OpenSSH known_hosts file."""
    return Path(os.path.expanduser("~/.ssh/known_hosts"))


@dataclass(frozen=True, slots=True)
class Host:
    """One SSH host.

    sshd listens at `address` and `port`. Peers reach the node at the IP `node_address` and `node_port`. `key` is a
    private key file; None uses the SSH agent and ~/.ssh. If `sudo` is None, sudo is used unless the user is root. If
    `systemd` is None, systemd is used if the host has it. `python` is the interpreter command and `folder` the working
    directory for runs.
    """

    address: str
    user: str
    node_address: str
    port: int = SSH_PORT
    key: Path | None = None
    sudo: bool | None = None
    systemd: bool | None = None
    node_port: int = NODE_PORT
    python: str = "python3"
    folder: str = FOLDER
    known_hosts: Path = field(default_factory=known_hosts)
    #: The OpenSSH configuration, and its ProxyJump and ProxyCommand for this host.
    ssh_config: Path | None = None
    proxy_jump: str = ""
    proxy_command: str = ""
    #: The name that was looked up there.
    alias: str = ""
    #: Its HostKeyAlias, which replaces both address and port in `known_hosts`.
    host_key_alias: str = ""

    @property
    def is_proxied(self) -> bool:
        return bool(self.proxy_jump or self.proxy_command)

    def route(self) -> str:
        """Return words such as "db is admin@10.0.0.1 through gate". A ProxyCommand may contain secrets."""
        name = f"{self.alias} is " if self.alias not in ("", self.address) else ""
        via = f" through {self.proxy_jump or 'its ProxyCommand'}" if self.is_proxied else ""
        return f"{name}{self}{via}"

    def __str__(self) -> str:
        return f"{self.user}@{self.address}" + ("" if self.port == SSH_PORT else f":{self.port}")
