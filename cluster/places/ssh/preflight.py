"""Checks that hosts meet the requirements, before a run and for `fencepost doctor`."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor

from cluster.errors import PlaceError
from cluster.image import ssh_wheel
from cluster.places.base import Capability
from cluster.places.processes import vdso_clock
from cluster.places.ssh.connection import Connection
from cluster.places.ssh.host_commands import RemoteHost
from cluster.places.ssh.host_config import Host
from cluster.places.ssh.host_info import HostInfo

THREADS = 32

#: The capabilities that need root on a host.
FOR_ROOT = frozenset(
    {
        Capability.CUT_LINKS,
        Capability.CUT_PORTS,
        Capability.CUT_CLIENTS,
        Capability.LOSE_PACKETS,
        Capability.TURN_WALL_CLOCKS,
    }
)


def inspect_hosts(hosts: Sequence[Host], *, accept_new: bool = False) -> list[HostInfo | str]:
    """Inspect all hosts in parallel. Return each host's properties or an error message."""

    def look_at(host: Host) -> HostInfo | str:
        connection = Connection(host, accept_new=accept_new)
        try:
            return RemoteHost(connection).look()
        except PlaceError as problem:
            return str(problem)
        finally:
            connection.close()

    # Accepting a key appends to known_hosts, so visit the hosts one at a time in that case.
    with ThreadPoolExecutor(1 if accept_new else THREADS) as threads:
        return list(threads.map(look_at, hosts))


def unmet_requirements(host: Host, found: HostInfo, *, root: bool = False) -> list[str]:
    """Return the host's unmet requirements, with remedies. `root` means that the run needs root privileges."""
    problems = []
    if not found.free:
        problems.append(
            f"{host}: port {host.node_port} is in use: stop the program that has it, name its `systemd_unit` in the "
            "system module, or set another `node_port` in the hosts file"
        )
    if root and (problem := _root_problem(host, found)):
        problems.append(problem)
    return problems


def _root_problem(host: Host, found: HostInfo) -> str | None:
    if found.rights:
        remedy = "log in as root, or let the user use sudo without a password (NOPASSWD in /etc/sudoers.d)"
        return f"{host}: partitions and wall-clock faults need root: {found.rights}; {remedy}"
    return None if found.filters else f"{host}: no packet filter is installed: apt-get install nftables (or iptables)"


def unavailable(hosts: Sequence[Host]) -> dict[Capability, str]:
    """Return the capabilities that one of the hosts rules out, each with the reason. Raises PlaceError."""
    looks = inspect_hosts(hosts)
    if problems := [found for found in looks if isinstance(found, str)]:
        raise PlaceError("\n".join(problems))
    reasons: dict[Capability, str] = {}
    for host, found in zip(hosts, looks, strict=True):
        assert isinstance(found, HostInfo)
        if problem := _root_problem(host, found):
            reasons = dict.fromkeys(FOR_ROOT, problem) | reasons
        if problem := wall_clock(found):
            reasons.setdefault(Capability.TURN_WALL_CLOCKS, f"{host}: {problem}")
        if host.is_proxied:
            reasons.setdefault(Capability.CUT_CLIENTS, f"clients reach {host} only through SSH")
        if "nft" not in found.filters:
            reasons.setdefault(Capability.LOSE_PACKETS, f"{host}: packet loss needs nftables")
    return reasons


def describe(found: HostInfo) -> str:
    """Return a one-line summary of the host."""
    rights = ("sudo" if found.sudo else "root") if not found.rights else f"no root ({found.rights})"
    parts = [
        f"Python {'.'.join(map(str, found.python))} on {found.machine}, Linux {found.release}",
        rights,
        f"packet filter: {', '.join(found.filters) or 'none'}",
        wall_clock(found) or "wall clocks can be skewed",
        "the agent runs as a systemd unit" if found.systemd else "",
    ]
    return "; ".join(filter(None, parts))


def wall_clock(found: HostInfo) -> str:
    """Return why wall clocks cannot be skewed on the host, or "" if they can."""
    if found.target.machine not in vdso_clock.MACHINES:
        return f"wall clocks can't be skewed on {found.machine}"
    return f"wall clocks can't be skewed: /proc/PID/mem: {found.memory}" if found.memory else ""


def prepare(hosts: Sequence[Host], say: Callable[[str], object], *, accept_new: bool) -> None:
    """Check that every host is reachable and meets the basic requirements, and build its wheel. Raises PlaceError
    listing all problems. A port that is in use is none yet, since the run may have to wait for its turn."""
    problems: list[str] = []
    looks = inspect_hosts(hosts, accept_new=accept_new)
    for host, found in zip(hosts, looks, strict=True):
        if isinstance(found, str):
            problems.append(found)
        else:
            say(f"{host.route()}: {describe(found)}")
    if problems:
        raise PlaceError("\n".join(problems))
    for target in dict.fromkeys(found.target for found in looks if not isinstance(found, str)):
        ssh_wheel.cached(target, say)
