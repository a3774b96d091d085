"""Collects the versions of everything involved in a run."""

from __future__ import annotations

import platform
import sys
from collections.abc import Mapping
from typing import Any

from cluster.places.ownership_markers import Harness
from fencepost.basics import version

#: The libraries whose versions can change what a run does or finds.
_LIBRARIES = ("docker", "jinja2", "junitparser", "msgspec", "paramiko", "psutil", "pyyaml", "rich", "typer")


def versions(
    system: Mapping[str, Any], place: str, library: Mapping[str, Any] | None = None, *, network: str | None = None
) -> dict[str, Any]:
    """Return the content of a run's versions.json.

    `system` and `library` describe the server and the client library: name, version, and whatever else is needed to
    check the run on a machine that does not have them installed. `network` describes the network, if the place offers
    several. The key `harness` identifies this process.
    """
    return {
        "fencepost": version.own(),
        "harness": str(Harness.this()),
        "place": place,
        **({} if network is None else {"network": network}),
        "python": platform.python_version(),
        "platform": platform.platform(),
        "system": dict(system),
        **({} if library is None else {"library": dict(library)}),
        "libraries": {name: version.installed(name) for name in _LIBRARIES},
        "argv": sys.argv,
    }
