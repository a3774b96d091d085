"""Looks hosts up in an OpenSSH client configuration.

A run kills the service on whichever host it reaches, so `ssh -G` decides that. Without `ssh`, only plain files work.
"""

from __future__ import annotations

import getpass
import hashlib
import os
import re
import shutil
import socket
import subprocess
from dataclasses import replace
from pathlib import Path
from typing import Any

import paramiko

from cluster.errors import PlaceError
from cluster.places.ssh.host_config import SSH_PORT, Host

#: A longer chain of jump hosts is a loop.
DEPTH_MAX = 16
#: `Match exec` runs the user's commands, and `CanonicalizeHostname` asks DNS.
SSH_BUDGET_S = 30.0

#: These change the route to a host, and our connections lack them.
_UNSUPPORTED = ("BindAddress", "BindInterface", "ProxyUseFdpass")
#: For these, `none` is a name like any other.
_NAMES = ("user", "hostname", "hostkeyalias")
#: What paramiko may read differently from ssh: conditions, other files, tokens, quotes, and comments after a value.
_NEEDS_SSH = re.compile(r"""(?i)^(match|include|canonical|proxycommand)|[#%$"'\\]""")
_DEFAULT_KNOWN_HOSTS = re.compile(r"(?P<file>.*/\.ssh/known_hosts) (?P=file)2")
#: One host of a ProxyJump. `ssh -G` puts brackets around an IPv4 address too, so this is not a URL.
_HOP = re.compile(r"(?:ssh://)?(?:(?P<user>.+)@)?(?P<host>\[[^]]+]|[^][:@/]+)(?::(?P<port>\d+))?/?")

Options = dict[str, list[str]]


def settings(path: Path, alias: str, user: str | None = None, port: int | None = None) -> dict[str, Any]:
    """Return the fields of a `Host` for `ssh -F path -l user -p port alias`. Raises PlaceError."""
    try:
        options = _ask_ssh(path, alias, user, port) if shutil.which("ssh") else _read_plain(path, alias)
        return _fields(options, alias)
    except (OSError, ValueError, subprocess.TimeoutExpired, paramiko.SSHException) as problem:
        raise PlaceError(f"{path} can't be used as an OpenSSH configuration: {problem}") from problem


def _ask_ssh(path: Path, alias: str, user: str | None, port: int | None) -> Options:
    # With one identity given, ssh lists the configured ones without adding its defaults.
    command = ["ssh", "-G", "-T", "-F", str(path), "-o", f"IdentityFile={os.devnull}"]
    command += ["-l", user] if user else []
    command += ["-p", str(port)] if port else []
    done = subprocess.run(
        [*command, "--", alias], input="", capture_output=True, text=True, timeout=SSH_BUDGET_S, check=False
    )
    if done.returncode != 0:
        raise ValueError("; ".join(done.stderr.splitlines()))
    options: Options = {}
    for line in done.stdout.splitlines():
        name, _, value = line.partition(" ")
        options.setdefault(name.lower(), []).append(value)
    return options


def _read_plain(path: Path, alias: str) -> Options:
    text = path.read_text()
    for number, line in enumerate(map(str.strip, text.splitlines()), 1):
        if not line.startswith("#") and _NEEDS_SSH.search(line):
            raise ValueError(f"only `ssh` reads line {number} reliably; install OpenSSH's client")
    found: dict[str, Any] = paramiko.SSHConfig.from_text(text).lookup(alias)
    found["hostname"] = found["hostname"].lower()
    return {name: value if isinstance(value, list) else [value] for name, value in found.items()}


def _fields(options: Options, alias: str) -> dict[str, Any]:
    first = {name: values[0] for name, values in options.items() if name in _NAMES or values[0].lower() != "none"}
    if unsupported := [name for name in _UNSUPPORTED if first.get(name.lower(), "no") != "no"]:
        raise ValueError(f"{alias} has {', '.join(unsupported)}, which Fencepost does not support; use a ProxyCommand")
    tokens = _tokens(first, alias)
    keys = (_path(one, tokens) for one in options.get("identityfile", ()))
    known = first.get("userknownhostsfile", "")
    found = {
        "address": tokens["h"],
        "alias": alias,
        "port": int(tokens["p"]),
        "user": tokens["r"],
        "key": next(filter(os.path.isfile, keys), None),
        "known_hosts": known and not _DEFAULT_KNOWN_HOSTS.fullmatch(known) and _first_path(known, tokens),
        "host_key_alias": first.get("hostkeyalias"),
        "proxy_jump": _expanded(first.get("proxyjump", ""), tokens),
        "proxy_command": _expanded(first.get("proxycommand", ""), tokens),
    }
    return {name: value for name, value in found.items() if value}


def _tokens(options: dict[str, str], alias: str) -> dict[str, str]:
    """Return the values of the TOKENS in ssh_config(5), which `ssh -G` leaves in commands and in the paths of keys."""
    tokens = {
        "%": "%",
        "d": str(Path.home()),
        "h": options.get("hostname", alias),
        "i": str(os.getuid()),
        "j": options.get("proxyjump", ""),
        "k": options.get("hostkeyalias", alias),
        "L": socket.gethostname().partition(".")[0],
        "l": socket.gethostname(),
        "n": alias,
        "p": options.get("port", str(SSH_PORT)),
        "r": options.get("user", getpass.getuser()),
        "u": getpass.getuser(),
    }
    return tokens | {"C": hashlib.sha1(_expanded("%l%h%p%r%j", tokens).encode(), usedforsecurity=False).hexdigest()}


def _expanded(text: str, tokens: dict[str, str]) -> str:
    try:
        return re.sub("%(.?)", lambda token: tokens[token[1]], text)
    except KeyError as unknown:
        raise ValueError(f"the token %{unknown.args[0]} is unknown") from None


def _path(text: str, tokens: dict[str, str]) -> Path:
    return Path(os.path.expandvars(os.path.expanduser(_expanded(text, tokens)))).absolute()


def _first_path(text: str, tokens: dict[str, str]) -> Path:
    """Return the first of several paths. `ssh -G` drops their quotes, so a space may also be part of one."""
    words = re.split(" (?=[/~])", text)[0].split(" ")
    paths = [_path(" ".join(words[:count]), tokens) for count in range(len(words), 0, -1)]
    return next(filter(os.path.isfile, paths), paths[0])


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
    named = _HOP.fullmatch(hop)
    if named is None or int(named["port"] or SSH_PORT) not in range(1, 2**16):
        raise PlaceError(f"{target.ssh_config}: ProxyJump {hop} is not [USER@]HOST[:PORT]")
    alias, user, port = named["host"].strip("[]"), named["user"], int(named["port"] or 0)
    host = Host(alias, getpass.getuser(), "", known_hosts=target.known_hosts)
    host = replace(host, **settings(target.ssh_config, alias, user, port))
    return replace(host, user=user or host.user, port=port or host.port)
