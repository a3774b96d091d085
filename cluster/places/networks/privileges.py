"""Whether this process may make hosts, and how it comes to that right without being root.

Every user may have all rights in a user namespace of his own, where the kernel allows those. A process can enter one
only before it has threads (`take`; `fencepost.runs.userns_fork` gives each run such a process). The user keeps his own
number there: servers refuse to run as root.
"""

from __future__ import annotations

import functools
import os
import subprocess
import sys
from pathlib import Path

from cluster.places.networks import namespaces

#: What hosts take: CAP_NET_ADMIN, CAP_NET_RAW and CAP_SYS_ADMIN.
_NEEDED = 1 << 12 | 1 << 13 | 1 << 21

#: All that hosts are made of, tried out in namespaces that end with it.
_TRIAL = """
ip link add trial0 type bridge && ip link add trial1 type veth peer name trial2 && ip link set trial1 master trial0 &&
mount --make-rprivate / && mount --rbind /tmp /tmp && nsenter --version >/dev/null && setpriv --version >/dev/null &&
nft -f - <<'END'
table inet trial {
  set some { type ipv4_addr; flags timeout; }
  chain input {
    type filter hook input priority -300; policy accept;
    ip saddr @some @ih,0,8 >= 0 drop
  }
}
END
"""
TRIAL_BUDGET_S = 20.0

_USER_NAMESPACES = {
    "/proc/sys/kernel/apparmor_restrict_unprivileged_userns": ("1", "0"),
    "/proc/sys/kernel/unprivileged_userns_clone": ("0", "1"),
    "/proc/sys/user/max_user_namespaces": ("0", "10000"),
}


def held() -> bool:
    """Whether this process has the rights now."""
    try:
        status = Path("/proc/thread-self/status").read_text()
    except OSError:  # not Linux
        return False
    effective = next(line.split()[1] for line in status.splitlines() if line.startswith("CapEff"))
    return int(effective, 16) & _NEEDED == _NEEDED


@functools.cache
def unsupported() -> str | None:
    """Why there can be no hosts by namespaces on this machine, and what would help; None if there can."""
    if not sys.platform.startswith("linux"):
        return "there are no namespaces: Linux has them"
    enter = ("unshare", "--net") if held() else ("unshare", "--user", "--map-current-user", "--keep-caps", "--net")
    try:
        trial = subprocess.run(
            [*enter, "--mount", "--pid", "--fork", "--kill-child", "sh", "-c", _TRIAL],
            capture_output=True,
            text=True,
            env={**os.environ, "PATH": _path()},
            timeout=TRIAL_BUDGET_S,
            check=False,
        )
    except FileNotFoundError:
        return "unshare is missing: apt-get install util-linux"
    except (OSError, subprocess.TimeoutExpired) as problem:
        return f"namespaces could not be tried out: {problem}"
    if trial.returncode == 0:
        return None
    complaint = (trial.stderr.strip().splitlines() or [f"exit code {trial.returncode}"])[-1]
    return _explained(complaint)


def _path() -> str:
    """Where tools are for networks, also where only root is used to look for them."""
    return os.pathsep.join([os.environ.get("PATH", os.defpath), "/usr/sbin", "/sbin"])


def _explained(complaint: str) -> str:
    for tool, package in (("nft", "nftables"), ("ip", "iproute2")):
        if f" {tool}: not found" in complaint:
            return f"{tool} is missing: apt-get install {package}"
    for file, (forbids, allows) in _USER_NAMESPACES.items():
        try:
            value = Path(file).read_text().strip()
        except OSError:
            continue
        if value == forbids:
            setting = file.removeprefix("/proc/sys/").replace("/", ".")
            return f"users may make none: sysctl -w {setting}={allows} as root, or run as root"
    return f"{complaint}: run as root; in a container, with --privileged"


def take() -> None:
    """Give them to this process, which must have a single thread. Raises OSError."""
    namespaces.leave_users()
    os.environ["PATH"] = _path()
