"""Derives an isolated copy of a user's Compose project, which can run beside the original without affecting it.

1. Settings that reach the host or existing Docker objects are rejected, and the error names them.
2. Fixed names and published ports are dropped. The names stay valid as DNS aliases.
3. All networks become the run's one internal network, so that a node has one address to partition.
4. A node's network settings move to its agent, whose namespace it joins. Only the nemesis restarts it.
5. A writable bind mount becomes a copy.

Everything else, such as entrypoint, user, environment, health checks and dependencies, is left to Compose.
"""

from __future__ import annotations

import copy
import os
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

from cluster.errors import PlaceError
from cluster.places.base import LOOPBACK
from cluster.places.docker.compose.compose_cli import Document
from cluster.places.docker.engine import NODE_LABEL, NODE_ROLE, ROLE_LABEL
from cluster.places.docker.networks import Endpoint

_REFUSED = ("privileged", "devices", "external_links", "use_api_socket", "provider")
_DROPPED = ("container_name", "ports", "links", "build", "pull_policy", "logging", "networks", "dns")
_OF_THE_NAMESPACE = ("hostname", "domainname", "extra_hosts", "dns_search", "dns_opt", "mac_address", "expose")
#: Docker's resolver would forward unknown names to the host's.
_NO_UPSTREAM_DNS = [LOOPBACK]


class Copy(NamedTuple):
    """A host path whose content goes into a service's containers before they start."""

    service: str
    source: Path
    target: str


def hazards(project: Document) -> Iterator[str]:
    """Yield a description of each Compose setting that would affect something outside the run."""
    for kind in ("volume", "network"):
        for name, settings in _section(project, f"{kind}s").items():
            options = settings.get("driver_opts") if kind == "volume" else None
            if settings.get("external"):
                yield f"{kind} {name} is external"
            elif kind == "volume" and settings.get("driver", "local") != "local":
                yield f"volume {name} has the driver {settings['driver']}"
            elif options and (options.get("type") != "tmpfs" or "bind" in options.get("o", "")):
                yield f"volume {name} has driver_opts"
    for name, service in project["services"].items():
        yield from (f"service {name} has {key}" for key in _REFUSED if service.get(key))
        for key in ("network_mode", "pid", "ipc", "uts"):
            if not re.fullmatch(r"service:.*|none|bridge|private|shareable|", service.get(key) or ""):
                yield f"service {name} has {key}: {service[key]}"
        for source in service.get("volumes_from", ()):
            if source.startswith("container:"):
                yield f"service {name} has volumes_from: {source}"
        for path in (_source(mount) for mount in service["volumes"] if mount["type"] == "bind"):
            # A read-only mount does not stop writes to a socket.
            if path.is_socket() or any(os.path.exists(path / one) for one in ("docker.sock", "run/docker.sock")):
                yield f"service {name} mounts a socket ({path})"


def address_pool(project: Document) -> Document | None:
    """Return the IPv4 pool of the network in which services have fixed addresses, if they do."""
    names = {name for service in project["services"].values() for name in _fixed_addresses(service)}
    if len(names) > 1:
        raise PlaceError(f"fixed addresses are supported in one network only, not in {', '.join(sorted(names))}")
    pools = (pool for name in names for pool in _section(project, "networks")[name].get("ipam", {}).get("config", ()))
    return next((pool for pool in pools if ":" not in pool["subnet"]), None)


def endpoint(project: Document, name: str, port: int) -> Endpoint:
    """Return a service's network identity (aliases, address and options), which its agent container takes over."""
    service = project["services"][name]
    hosts = service.get("extra_hosts", [])
    options = {
        "hostname": service.get("hostname", name),
        "domainname": service.get("domainname"),
        "dns": _NO_UPSTREAM_DNS,
        "dns_search": service.get("dns_search"),
        "extra_hosts": hosts if isinstance(hosts, dict) else [entry.replace("=", ":", 1) for entry in hosts],
        "sysctls": {key: value for key, value in service.get("sysctls", {}).items() if key.startswith("net.")},
    }
    return Endpoint(port, _aliases(project, name), next(iter(_fixed_addresses(service).values()), None), options)


def derive(
    project: Document, nodes: Mapping[str, tuple[str, str]], network: str, labels: Mapping[str, str]
) -> tuple[Document, list[Copy]]:
    """Return the run's project, and the files to copy. `nodes` maps a service to its node and its agent's container."""
    labels = {name: value.replace("$", "$$") for name, value in labels.items()}
    derived: Document = copy.deepcopy(
        {key: project[key] for key in ("services", "secrets", "configs") if key in project}
    )
    volumes = {name: {"driver_opts": one.get("driver_opts", {})} for name, one in _section(project, "volumes").items()}
    copies: list[Copy] = []
    shared = _copied_directories(project)
    for name, service in derived["services"].items():
        service["volumes"] = list(_mounts(name, service, shared, copies))
        # Compose 1 prints a prefix that it does not read.
        service["volumes_from"] = [source.removeprefix("service:") for source in service.get("volumes_from", ())]
        # The user's labels would make a running proxy, such as Traefik, send real traffic to the run.
        service["labels"] = dict(labels)
        for link in service.get("links", ()):
            service.setdefault("depends_on", {}).setdefault(link.partition(":")[0], {"condition": "service_started"})
        address = next(iter(_fixed_addresses(service).values()), None)
        fixed = {"ipv4_address": address} if address else {}
        for key in _DROPPED:
            service.pop(key, None)
        mode = service.pop("network_mode", "bridge")
        if name in nodes:
            _make_node(service, *nodes[name])
        elif mode == "bridge":
            service |= {"networks": {"default": {"aliases": _aliases(project, name), **fixed}}, "dns": _NO_UPSTREAM_DNS}
        else:
            owner = nodes.get(mode.removeprefix("service:"))
            service["network_mode"] = mode if owner is None else f"container:{owner[1]}"
    volumes |= {name: {} for name in shared.values()}
    derived["volumes"] = {name: settings | {"labels": labels} for name, settings in volumes.items()}
    derived["networks"] = {"default": {"external": True, "name": network}}
    return derived, copies


def _make_node(service: Document, node: str, agent: str) -> None:
    for key in _OF_THE_NAMESPACE:
        service.pop(key, None)
    service.get("deploy", {}).pop("restart_policy", None)
    service["sysctls"] = {key: value for key, value in service.get("sysctls", {}).items() if not key.startswith("net.")}
    service["labels"] |= {NODE_LABEL: node, ROLE_LABEL: NODE_ROLE}
    service |= {"network_mode": f"container:{agent}", "restart": "no"}


def _copied_directories(project: Document) -> dict[Path, str]:
    """Map each bind-mounted host directory that must be copied to the name of the volume that replaces it.

    A directory must be copied if it is mounted writable, or if it is missing and Docker would create it.
    """
    binds = [mount for one in project["services"].values() for mount in one["volumes"] if mount["type"] == "bind"]
    paths = {_source(mount) for mount in binds if not (mount.get("read_only") and _source(mount).exists())}
    return {path: f"fencepost-bind-{number}" for number, path in enumerate(sorted(paths)) if not path.is_file()}


def _mounts(name: str, service: Document, shared: Mapping[Path, str], copies: list[Copy]) -> Iterator[Document]:
    """Yield the service's mounts without writable binds. Services that shared a directory share its copy."""
    for mount in service["volumes"]:
        if mount["type"] != "bind":
            yield mount
            continue
        source, target, read_only = _source(mount), mount["target"], bool(mount.get("read_only"))
        if source in shared:
            options = {"read_only": read_only, "volume": {"nocopy": source.exists()}}
            yield {"type": "volume", "source": shared[source], "target": target, **options}
        elif read_only or service.get("read_only"):  # no file can be copied into a read-only container
            yield mount | {"read_only": True}
            continue
        if source.exists() and not read_only:
            copies.append(Copy(name, source, target.replace("$$", "$")))


def _aliases(project: Document, name: str) -> list[str]:
    service = project["services"][name]
    names = [name, service.get("container_name"), service.get("hostname")]
    names += [alias for settings in _section(service, "networks").values() for alias in settings.get("aliases", ())]
    links = (link.partition(":") for other in project["services"].values() for link in other.get("links", ()))
    return sorted({*filter(None, names), *(alias for target, _, alias in links if target == name and alias)})


def _fixed_addresses(service: Document) -> dict[str, str]:
    return {name: one["ipv4_address"] for name, one in _section(service, "networks").items() if "ipv4_address" in one}


def _section(document: Document, key: str) -> dict[str, Document]:
    return {name: settings or {} for name, settings in (document.get(key) or {}).items()}


def _source(mount: Document) -> Path:
    return Path(mount["source"].replace("$$", "$"))
