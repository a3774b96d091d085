"""Looks hosts up in an OpenSSH client configuration, as described in ssh_config(5)."""

from __future__ import annotations

import getpass
import glob
import os
import re
import shlex
from dataclasses import replace
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import paramiko

from cluster.errors import PlaceError
from cluster.places.ssh.host_config import Host

#: OpenSSH's own limit for `Include`. A longer chain of files or jump hosts is a loop.
DEPTH_MAX = 16


def settings(path: Path, alias: str) -> dict[str, Any]:
    """Return the fields of a `Host` that the configuration sets for a name. Raises PlaceError."""
    try:
        options: dict[str, Any] = paramiko.SSHConfig.from_text(_text(path)).lookup(alias)
        known = [Path(one).expanduser() for one in options.get("userknownhostsfile", "").split()]
        keys = [Path(one).absolute() for one in options.get("identityfile", ()) if os.path.isfile(one)]
        found = {
            "address": options["hostname"],
            "port": int(options.get("port", 0)),
            "user": options.get("user"),
            "key": next(iter(keys), None),
            "known_hosts": next(iter(known), None),
            "proxy_jump": options.get("proxyjump"),
            "proxy_command": options.get("proxycommand"),
        }
    except (OSError, ValueError, paramiko.SSHException) as problem:
        raise PlaceError(f"{path} can't be read as an OpenSSH configuration: {problem}") from problem
    return {name: value for name, value in found.items() if value and value != "none"}


def jump_hosts(host: Host) -> list[Host]:
    """Return the hosts through which a connection to `host` leads, the nearest first. Raises PlaceError."""
    route = [host]
    while route[0].proxy_jump:
        if len(route) > DEPTH_MAX:
            raise PlaceError(f"{host.ssh_config}: the ProxyJump settings of {host.address} form a loop")
        route[:0] = [_jump_host(hop.strip(), host) for hop in route[0].proxy_jump.split(",")]
    return route[:-1]


def _jump_host(hop: str, target: Host) -> Host:
    assert target.ssh_config is not None
    try:
        named = urlsplit("ssh://" + hop.removeprefix("ssh://"))
        port = named.port
    except ValueError as problem:
        raise PlaceError(f"{target.ssh_config}: ProxyJump {hop} is not [USER@]HOST[:PORT]") from problem
    alias = named.netloc.rpartition("@")[2].removesuffix(f":{port}").strip("[]")  # `hostname` would lose its case
    host = Host(alias, getpass.getuser(), "", known_hosts=target.known_hosts)
    host = replace(host, **settings(target.ssh_config, alias))
    return replace(host, user=named.username or host.user, port=port or host.port)


def _text(path: Path, section: str = "Host *", depth: int = 0) -> str:
    """Return a configuration with the files that it includes, which paramiko would ignore."""
    if depth > DEPTH_MAX:
        raise ValueError("its Include lines form a loop")
    lines = []
    for line in path.read_text().splitlines():
        lines.append(line)
        if re.match(r"(?i)\s*(host|match)[\s=]", line):
            section = line
        elif included := re.match(r"(?i)\s*include[\s=]+(.*)", line):
            for pattern in shlex.split(included[1], comments=True):
                for file in sorted(glob.glob(str(Path.home() / ".ssh" / os.path.expanduser(pattern)))):
                    lines += [_text(Path(file), section, depth + 1), section]
    return "\n".join(lines)
