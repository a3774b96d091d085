"""Moves a starting client into the namespaces that `cluster.libraries.client_network` asks for.

It needs no privileges where user namespaces are allowed, and must run while the process has one thread.
Run as a script, it only tries whether that works.
"""

from __future__ import annotations

import array
import json
import os
import socket
import struct

#: JSON: `hosts`, a file to mount as /etc/hosts; `addresses` to listen on; `harness`, the socket to send listeners to.
VARIABLE = "FENCEPOST_NETWORK"

CLONE_NEWNS, CLONE_NEWUSER, CLONE_NEWNET = 0x20000, 0x10000000, 0x40000000
MS_BIND, MS_REC, MS_SLAVE = 0x1000, 0x4000, 0x80000
SIOCSIFFLAGS, SIOCSIFADDR, IFF_UP = 0x8914, 0x8916, 1


def enter() -> None:
    """Enter the namespaces that VARIABLE describes, if it is set. Raises OSError."""
    plan = json.loads(os.environ.pop(VARIABLE, "") or "{}")
    if plan.get("addresses"):
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as harness:
            harness.connect(plan["harness"])  # only possible from the harness's network
            _isolate(CLONE_NEWNET, plan["hosts"])
            _assign([host for host, _ in plan["addresses"]])
            for host, port in plan["addresses"]:
                with socket.create_server((host, port)) as listener:
                    harness.sendmsg(
                        [b"."], [(socket.SOL_SOCKET, socket.SCM_RIGHTS, array.array("i", [listener.fileno()]))]
                    )
    elif plan.get("hosts"):
        _isolate(0, plan["hosts"])


def _isolate(kinds: int, hosts: str | None) -> None:
    user, group = os.geteuid(), os.getegid()
    try:
        _call("unshare", kinds | CLONE_NEWNS)
    except PermissionError:
        _call("unshare", kinds | CLONE_NEWNS | CLONE_NEWUSER)
        for name, text in (("setgroups", "deny"), ("uid_map", f"{user} {user} 1"), ("gid_map", f"{group} {group} 1")):
            with open(f"/proc/self/{name}", "w") as file:
                file.write(text)
    if hosts is not None:
        _call("mount", None, b"/", None, MS_REC | MS_SLAVE, None)  # the next mount must not reach the machine
        _call("mount", os.fsencode(hosts), b"/etc/hosts", None, MS_BIND, None)


def _assign(hosts: list[str]) -> None:
    """Bring up the loopback interface, with these IPv4 addresses."""
    import fcntl  # POSIX only; the harness imports this module everywhere

    with socket.socket() as control:
        fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sh22x", b"lo", IFF_UP))
        for number, host in enumerate(sorted({host for host in hosts if not host.startswith("127.")})):
            request = struct.pack("16sH2x4s16x", b"lo:%d" % number, socket.AF_INET, socket.inet_aton(host))
            fcntl.ioctl(control, SIOCSIFADDR, request)


def _call(name: str, *arguments: object) -> None:
    import ctypes  # slow to import, and most clients need no namespaces

    if getattr(ctypes.CDLL(None, use_errno=True), name)(*arguments) < 0:
        raise OSError(ctypes.get_errno(), f"{name}: {os.strerror(ctypes.get_errno())}")


if __name__ == "__main__":
    _isolate(CLONE_NEWNET, "/etc/hosts")
    _assign(["192.0.2.1"])
