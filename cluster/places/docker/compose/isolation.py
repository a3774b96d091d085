"""Derives an isolated copy of a user's Compose project, which can run beside the original without affecting it.

1. Settings that reach the host or existing Docker objects are rejected, and the error names them.
2. Fixed names and published ports are dropped, and `dropped` lists what was. The names stay valid as DNS aliases.
3. All networks become the run's one internal network, so that a node has one address to partition.
4. A long-running service's network settings move to its agent, whose namespace it joins.
   Only the nemesis restarts a node.
5. A writable bind mount becomes a copy (`mounts`).

Everything else, such as entrypoint, user, environment and dependencies, is left to Compose.
"""

from __future__ import annotations

import copy
import re
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path
from types import MappingProxyType

from cluster.errors import PlaceError
from cluster.places.agents import name_server
from cluster.places.docker.compose import mounts
from cluster.places.docker.compose.compose_cli import Document
from cluster.places.docker.container_settings import LOG_SIZE_MAX
from cluster.places.docker.engine import NODE_LABEL, NODE_ROLE, ROLE_LABEL
from cluster.places.docker.networks import Endpoint

_REFUSED = (
    *("privileged", "devices", "device_cgroup_rules", "gpus", "cgroup_parent"),
    *("external_links", "use_api_socket", "provider", "models"),
)
#: Docker's default capabilities, and those that act only within the container's namespaces and limits.
_CONTAINED_CAPABILITIES = (
    *("AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD", "NET_BIND_SERVICE", "NET_RAW"),
    *("SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT"),
    *("IPC_LOCK", "IPC_OWNER", "LEASE", "NET_ADMIN", "NET_BROADCAST", "SYS_NICE", "SYS_PTRACE", "SYS_RESOURCE"),
)
#: The key under which a project lists the services that share a profile with a named one, but do not run.
LEFT_OUT = "x-left-out"
HOOKS = ("pre_start", "post_start", "pre_stop")
_REPORTED = ("ports", "labels", "label_file", "logging", "dns")
#: The others are replaced with something that has the same effect.
_DROPPED = (*_REPORTED, "container_name", "links", "build", "pull_policy", "networks")
_OF_THE_NAMESPACE = ("hostname", "domainname", "extra_hosts", "dns_search", "dns_opt", "mac_address", "expose")
#: Docker's resolver would forward unknown names to the host's.
_NO_UPSTREAM_DNS = [name_server.UPSTREAM]


def hazards(project: Document) -> Iterator[str]:
    """Yield a description of each Compose setting that would affect something outside the run."""
    for kind in ("volume", "network"):
        for name, settings in _section(project, f"{kind}s").items():
            options = settings.get("driver_opts") if kind == "volume" else None
            if settings.get("external"):
                yield f"{kind} {name} is external"
            elif settings.get("enable_ipv4") is False:
                yield f"network {name} has no IPv4"
            elif kind == "volume" and settings.get("driver", "local") != "local":
                yield f"volume {name} has the driver {settings['driver']}"
            elif options and (options.get("type") != "tmpfs" or "bind" in options.get("o", "")):
                yield f"volume {name} has driver_opts"
    for name, service in project["services"].items():
        yield from (f"service {name} has {key}" for key in _REFUSED if service.get(key))
        for key in ("network_mode", "pid", "ipc", "uts", "userns_mode", "cgroup"):
            if not re.fullmatch(r"service:.*|none|bridge|private|shareable|", service.get(key) or ""):
                yield f"service {name} has {key}: {service[key]}"
        for source in service.get("volumes_from", ()):
            if source.startswith("container:"):
                yield f"service {name} has volumes_from: {source}"
        yield from (f"service {name} mounts {what}" for what in mounts.hazards(service))
        yield from (f"service {name} has {what}" for what in _privileges(service))
        for settings in _section(service, "networks").values():
            yield from (f"service {name} has {key}" for key in ("ipv6_address", "link_local_ips") if key in settings)


def _privileges(service: Document) -> Iterator[str]:
    for capability in service.get("cap_add", ()):
        if capability.upper().removeprefix("CAP_") not in _CONTAINED_CAPABILITIES:
            yield f"cap_add: {capability}"
    yield from (f"security_opt: {one}" for one in service.get("security_opt", ()) if one.startswith("systempaths"))
    yield from (
        f"a privileged {key} hook" for key in HOOKS if any(one.get("privileged") for one in service.get(key, ()))
    )
    if service.get("deploy", {}).get("resources", {}).get("reservations", {}).get("devices"):
        yield "deploy.resources.reservations.devices"


def dropped(project: Document, nodes: Collection[str]) -> Iterator[str]:
    """Yield each setting that the run leaves out, with the services or networks that have it."""
    services, networks = project["services"], _section(project, "networks")
    found = {key: [name for name, one in services.items() if one.get(key)] for key in _REPORTED}
    found["the restart policy while a fault lasts"] = [
        name for name in nodes if services[name].get("restart", "no") != "no"
    ]
    found["host-gateway"] = [name for name, one in services.items() if "host-gateway" in str(one.get("extra_hosts"))]
    found["enable_ipv6"] = [name for name, one in networks.items() if one.get("enable_ipv6")]
    found["driver"] = [name for name, one in networks.items() if one.get("driver", "bridge") != "bridge"]
    used = sorted({name for one in services.values() for name in one.get("networks", ())})
    found["services whose profile is not in COMPOSE_PROFILES"] = project.get(LEFT_OUT, [])
    found["separate networks"] = used if len(used) > 1 else []
    return (f"{key} ({', '.join(names)})" for key, names in found.items() if names)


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
        **{key: service.get(key) for key in ("dns_search", "dns_opt")},
        "extra_hosts": hosts if isinstance(hosts, dict) else [entry.replace("=", ":", 1) for entry in hosts],
        "sysctls": {key: value for key, value in service.get("sysctls", {}).items() if key.startswith("net.")},
    }
    address = next(iter(_fixed_addresses(service).values()), None)
    mac_addresses = (one.get("mac_address") for one in (*_section(service, "networks").values(), service))
    return Endpoint(port, _aliases(project, name), address, options, next(filter(None, mac_addresses), None))


def derive(
    project: Document,
    nodes: Mapping[str, tuple[str, str]],
    network: str,
    labels: Mapping[str, str],
    filled: Mapping[Path, mounts.Filled] = MappingProxyType({}),
    others: Mapping[str, str] = MappingProxyType({}),
) -> tuple[Document, list[mounts.Copy]]:
    """Return the run's project, and the files to copy.

    `nodes` maps a service to its node and its agent's container, and `others` any other service to its agent's.
    """
    agents = {name: agent for name, (_, agent) in nodes.items()} | dict(others)
    labels = {name: value.replace("$", "$$") for name, value in labels.items()}
    derived: Document = copy.deepcopy(
        {key: project[key] for key in ("services", "secrets", "configs") if key in project}
    )
    volumes = {name: {"driver_opts": one.get("driver_opts", {})} for name, one in _section(project, "volumes").items()}
    copies: list[mounts.Copy] = []
    shared = mounts.copied_directories(project)
    for name, service in derived["services"].items():
        service["volumes"] = list(mounts.replaced(name, service, shared, filled, copies))
        # Compose 1 prints a prefix that it does not read.
        service["volumes_from"] = [source.removeprefix("service:") for source in service.get("volumes_from", ())]
        for link in service.get("links", ()):
            service.setdefault("depends_on", {}).setdefault(link.partition(":")[0], {"condition": "service_started"})
        address = next(iter(_fixed_addresses(service).values()), None)
        fixed = {"ipv4_address": address} if address else {}
        for key in _DROPPED:
            service.pop(key, None)
        # The user's labels would make a running proxy, such as Traefik, send real traffic to the run.
        service["labels"] = dict(labels)
        # By default, the engine's own copy of the output has no limit.
        service["logging"] = {"driver": "json-file", "options": {"max-size": LOG_SIZE_MAX}}
        mode = service.pop("network_mode", "bridge")
        if name in nodes:
            _make_node(service, nodes[name][0])
        if name in agents:
            _join(service, agents[name])
        elif mode == "bridge":
            service |= {"networks": {"default": {"aliases": _aliases(project, name), **fixed}}, "dns": _NO_UPSTREAM_DNS}
        else:
            owner = agents.get(mode.removeprefix("service:"))
            service["network_mode"] = mode if owner is None else f"container:{owner}"
    volumes |= {name: {} for name in shared.values()}
    derived["volumes"] = {name: settings | {"labels": labels} for name, settings in volumes.items()}
    derived["volumes"] |= {shared[path]: {"external": True, "name": one.name} for path, one in filled.items()}
    derived["networks"] = {"default": {"external": True, "name": network}}
    return derived, copies


def _make_node(service: Document, node: str) -> None:
    service.get("deploy", {}).pop("restart_policy", None)
    service["labels"] |= {NODE_LABEL: node, ROLE_LABEL: NODE_ROLE}
    service["restart"] = "no"


def _join(service: Document, agent: str) -> None:
    for key in _OF_THE_NAMESPACE:
        service.pop(key, None)
    service["sysctls"] = {key: value for key, value in service.get("sysctls", {}).items() if not key.startswith("net.")}
    service["network_mode"] = f"container:{agent}"


def _aliases(project: Document, name: str) -> list[str]:
    service = project["services"][name]
    names = [name, service.get("container_name"), service.get("hostname")]
    names += [alias for settings in _section(service, "networks").values() for alias in settings.get("aliases", ())]
    links = (link.partition(":") for other in project["services"].values() for link in other.get("links", ()))
    found = {*filter(None, names), *(alias for target, _, alias in links if target == name and alias)}
    # Docker also resolves NAME.NETWORK.
    networks = _section(project, "networks")
    domains = [networks[key]["name"] for key in service.get("networks", ()) if "name" in networks.get(key, ())]
    return sorted({*found, *(f"{one}.{domain}" for one in found for domain in domains)})


def _fixed_addresses(service: Document) -> dict[str, str]:
    return {name: one["ipv4_address"] for name, one in _section(service, "networks").items() if "ipv4_address" in one}


def _section(document: Document, key: str) -> dict[str, Document]:
    return {name: settings or {} for name, settings in (document.get(key) or {}).items()}
