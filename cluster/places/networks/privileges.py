"""Checks and obtains the privileges needed to create namespaced hosts.

Where the kernel allows it, any user has all capabilities in their own user namespace. Only a single-threaded process
can enter one (`take`), so `fencepost.runs.userns_fork` forks for each run. The uid stays the same, because some servers
refuse to run as root.
"""

from __future__ import annotations

import functools
import os
import subprocess
import sys
from pathlib import Path

from cluster.places.networks import namespace_syscalls

#: CAP_NET_ADMIN, CAP_NET_RAW and CAP_SYS_ADMIN.
_NEEDED = 1 << 12 | 1 << 13 | 1 << 21

#: Tests every feature that hosts need, in throwaway namespaces.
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
    """Return whether this process has the Linux capabilities needed to create network namespaces."""
    try:
        status = Path("/proc/thread-self/status").read_text()
    except OSError:  # not Linux
        return False
    effective = next(line.split()[1] for line in status.splitlines() if line.startswith("CapEff"))
    return int(effective, 16) & _NEEDED == _NEEDED


@functools.cache
def unsupported() -> str | None:
    """Return why namespaced hosts are unavailable on this machine, with a remedy, or None if they work."""
    if not sys.platform.startswith("linux"):
        return "namespaces require Linux"
    enter = ("unshare", "--net") if held() else ("unshare", "--user", "--map-current-user", "--keep-caps", "--net")
    try:
        trial = subprocess.run(
            [*enter, "--mount", "--pid", "--fork", "--kill-child", "sh", "-c", _TRIAL],
            capture_output=True,
            text=True,
            env={**os.environ, "PATH": tool_path()},
            timeout=TRIAL_BUDGET_S,
            check=False,
        )
    except FileNotFoundError:
        return "unshare is missing: apt-get install util-linux"
    except (OSError, subprocess.TimeoutExpired) as problem:
        return f"could not test for namespace support: {problem}"
    if trial.returncode == 0:
        return None
    complaint = (trial.stderr.strip().splitlines() or [f"exit code {trial.returncode}"])[-1]
    return _explained(complaint)


def tool_path() -> str:
    """Return PATH with the sbin directories, which ordinary users often lack."""
    return os.pathsep.join(dict.fromkeys([*os.get_exec_path(), "/usr/sbin", "/sbin"]))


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
            return f"unprivileged user namespaces are disabled: sysctl -w {setting}={allows} as root, or run as root"
    return f"{complaint}: run as root; in a container, with --privileged"


def take() -> None:
    """Gain the privileges by entering a user namespace. The process must be single-threaded. Raises OSError."""
    namespace_syscalls.unshare_user_namespace()
    os.environ["PATH"] = tool_path()
