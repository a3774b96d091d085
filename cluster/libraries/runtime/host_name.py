"""Gives a client a host name of its own, as if it reached its lock files over a network file system.

A file lock often records its owner's host and PID, and can find out that the owner has died only on the same host.
"""

from __future__ import annotations

import os
import platform
import socket

from .interception import intercept

VARIABLE = "FENCEPOST_HOST_NAME"


def install() -> None:
    """Make Python report the name in VARIABLE whenever that is set. No name server is asked for it."""

    def own() -> str | None:
        return os.environ.get(VARIABLE)

    intercept(socket, "gethostname", lambda real: own() or real())
    intercept(platform, "node", lambda real: own() or real())
    intercept(os, "uname", lambda real: os.uname_result((real()[0], own() or real()[1], *real()[2:])))
    intercept(socket, "getfqdn", lambda real, name="": own() if own() and name in ("", own()) else real(name))
    for function in ("gethostbyname", "gethostbyname_ex", "gethostbyaddr", "getaddrinfo"):
        intercept(
            socket,
            function,
            lambda real, host, *rest, **more: real("localhost" if host and host == own() else host, *rest, **more),
        )
