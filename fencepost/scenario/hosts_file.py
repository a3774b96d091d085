"""Reads hosts files, which list the SSH hosts for the place `ssh`. Nodes are assigned to hosts in order."""

from __future__ import annotations

import getpass
import ipaddress
import os
import socket
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from cluster import places, systems
from cluster.address import MAIN_PORT
from cluster.errors import PlaceError
from cluster.places.ssh.host_config import Host
from cluster.places.ssh.hosted_service import HostedService
from fencepost.basics.run_folder import RunFolder
from fencepost.scenario import replay_code_lookup
from fencepost.scenario.model import Scenario
from fencepost.scenario.syntax import value_parsers
from fencepost.scenario.syntax.value_parsers import matching
from fencepost.scenario.syntax.yaml_document import Fields, InvalidValueError, Item, open_yaml

#: Fields that can be set for all hosts and overridden for one.
COMMON_FIELDS = ("port", "user", "key", "sudo", "systemd", "node_port", "python", "folder", "known_hosts", "ssh_config")
HOST_FIELDS = ("address", "node_address", *COMMON_FIELDS)
FIELDS = ("hosts", *COMMON_FIELDS)

NO_HOSTS: tuple[Host, ...] = ()

_PORTS = (1, 65_535)
_AN_ADDRESS = "a host name or IP address, such as 10.0.0.1 or lab1.example.org"
#: These patterns exclude characters that are special in a shell or a path.
_user = matching(r"[A-Za-z_][A-Za-z0-9_.@$-]{0,63}", "the name of a user")
_address = matching(r"[A-Za-z0-9][A-Za-z0-9.:%_-]{0,252}", _AN_ADDRESS)

_AN_IP = "the IP address at which the other nodes reach this one"


def for_scenario(scenario: Scenario) -> Sequence[Host]:
    """Return the scenario's hosts, or () if its place needs none. Raises ScenarioError."""
    if scenario.hosts is None or not places.needs_hosts(scenario.place):
        return ()
    fixed = HostedService.of(systems.create(scenario.system)).port_numbers
    return tuple(replace(host, node_port=fixed.get(MAIN_PORT, host.node_port)) for host in load(Path(scenario.hosts)))


def relocated(scenario: Scenario, run: RunFolder) -> Scenario:
    """Return a scenario from the directory `run` with the hosts file of this checkout, if the recorded one is gone."""
    if scenario.hosts is None or os.path.exists(scenario.hosts):
        return scenario
    for part in (replay_code_lookup.LIBRARY, replay_code_lookup.SYSTEM):
        if isinstance(old := run.section(part).get("folder"), str):
            moved = (new / os.path.relpath(scenario.hosts, old) for new in replay_code_lookup.source_folders(run, part))
            if (found := next(filter(Path.is_file, moved), None)) is not None:
                return replace(scenario, hosts=os.path.abspath(found))
    return scenario


def load(path: Path) -> tuple[Host, ...]:
    """Read a hosts file. Raises ScenarioError with every problem that was found."""
    root = open_yaml(path, "a hosts file")
    fields = root.top_fields(FIELDS)
    common = _common(fields, path.parent, {})
    hosts = fields.need("hosts", lambda item: _hosts(item, path.parent, common), NO_HOSTS, "a list of hosts")
    root.document.finish()
    return hosts


def _hosts(item: Item, folder: Path, common: dict[str, Any]) -> tuple[Host, ...]:
    if item.is_empty():
        raise InvalidValueError(item.found(), "at least one host")
    places_taken: dict[tuple[str, int], str] = {}

    def host(one: Item) -> Host:
        found = _host(one, folder, common)
        for name in ((found.address, found.port), (found.node_address, -1)):
            taken = places_taken.setdefault(name, one.path)
            if taken != one.path:
                what = "node_address" if name[1] < 0 else "address"
                raise InvalidValueError(f"the same {what} as {taken}, {name[0]}", "a different host for each node")
        return found

    return item.each("hosts", host)


def _host(item: Item, folder: Path, common: dict[str, Any]) -> Host:
    if not item.is_mapping():
        address, fields = _address(item), None
    else:
        fields = item.fields(HOST_FIELDS)
        address = fields.need("address", _address, "", _AN_ADDRESS)
    own = common if fields is None else _common(fields, folder, common)
    own = {"address": address, "user": getpass.getuser(), **_configured(own, address), **own}
    if fields is not None and "node_address" in fields:
        inner = fields.get("node_address", _ip, "")
    else:
        inner = _resolved(own["address"]) if address else ""
    return Host(node_address=inner, **own)


def _configured(given: dict[str, Any], alias: str) -> dict[str, Any]:
    if "ssh_config" not in given or not alias:
        return {}
    from cluster.places.ssh import openssh_config  # paramiko is slow to import

    try:
        return openssh_config.settings(given["ssh_config"], alias, given.get("user"), given.get("port"))
    except PlaceError as problem:
        raise InvalidValueError(str(problem), "an `ssh_config` that `ssh -F` accepts") from None


def _common(fields: Fields, folder: Path, before: dict[str, Any]) -> dict[str, Any]:
    """Read the settings that a host may inherit, such as its port and user, taking omitted ones from `before`."""
    parsers: dict[str, Callable[[Item], Any]] = {
        "port": lambda item: item.integer(*_PORTS),
        "user": _user,
        "key": lambda item: _file(item, folder, "the path of a private key"),
        "sudo": Item.boolean,
        "systemd": Item.boolean,
        "node_port": lambda item: item.integer(*_PORTS),
        "python": matching(r"(?!-)\S+", "a command, such as python3.11"),
        "folder": matching(r"(?!-)[^\s:]+", "a directory path without spaces or colons"),
        "known_hosts": lambda item: Path(value_parsers.path(folder)(item)),
        "ssh_config": lambda item: _file(item, folder, "the path of an OpenSSH configuration"),
    }
    given = {name: fields.get(name, parse, None) for name, parse in parsers.items()}
    return before | {name: value for name, value in given.items() if value is not None}


def _ip(item: Item) -> str:
    text = item.text(_AN_IP)
    try:
        return _usable(text)
    except ValueError:
        raise InvalidValueError(item.found(), _AN_IP) from None


def _resolved(address: str) -> str:
    """Resolve a host name to the IP address at which the other SSH hosts will reach that host."""
    try:
        found = socket.getaddrinfo(address, None, type=socket.SOCK_STREAM)
    except OSError:
        remedy = f"a name that can be resolved; or node_address, {_AN_IP}"
        raise InvalidValueError(f"{address!r}, which cannot be resolved", remedy) from None
    return _usable(str(found[0][4][0]))


def _usable(address: str) -> str:
    """Normalize an IP address. Raises InvalidValueError if it is loopback or unspecified, ValueError if malformed."""
    parsed = ipaddress.ip_address(address)
    if parsed.is_loopback or parsed.is_unspecified:
        raise InvalidValueError(f"{address}, a loopback or unspecified address", f"node_address, {_AN_IP}")
    return str(parsed)


def _file(item: Item, folder: Path, remedy: str) -> Path:
    path = Path(value_parsers.path(folder)(item))
    if not path.is_file():
        raise InvalidValueError(f"{str(path)!r}, which is not a file", remedy)
    return path
