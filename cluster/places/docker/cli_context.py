"""Reads the selected Docker context, which gives the engine's address unless DOCKER_HOST is set.

The SDK reads contexts as well, but finds none without a `config.json`, which need not exist beside them.
"""

from __future__ import annotations

import hashlib
import json
import os
from pathlib import Path
from typing import Any

from docker.tls import TLSConfig

from cluster.errors import PlaceError

#: The built-in context, which has no file.
DEFAULT = "default"


def selected() -> dict[str, Any]:
    """Return the client options for the selected context. Raises PlaceError."""
    folder = Path(os.environ.get("DOCKER_CONFIG") or Path.home() / ".docker")
    name = os.environ.get("DOCKER_CONTEXT") or _current(folder / "config.json")
    if name == DEFAULT:
        return {}
    stored = hashlib.sha256(name.encode()).hexdigest()
    try:
        endpoint = json.loads((folder / "contexts" / "meta" / stored / "meta.json").read_bytes())["Endpoints"]["docker"]
        return {"base_url": endpoint["Host"], **_tls(folder / "contexts" / "tls" / stored / "docker", endpoint)}
    except FileNotFoundError:
        raise PlaceError(f"there is no Docker context {name}: see `docker context ls`") from None
    except (OSError, ValueError, LookupError, TypeError) as problem:
        raise PlaceError(f"the Docker context {name} can't be read: {type(problem).__name__}: {problem}") from problem


def _current(config: Path) -> str:
    """Return the context selected in Docker's `config` file, or the default if the file is missing or invalid."""
    try:
        return str(json.loads(config.read_bytes()).get("currentContext") or DEFAULT)
    except (OSError, ValueError, AttributeError):
        return DEFAULT


def _tls(folder: Path, endpoint: dict[str, Any]) -> dict[str, Any]:
    ca, cert, key = (str(folder / f"{name}.pem") for name in ("ca", "cert", "key"))
    if not all(map(os.path.exists, (ca, cert, key))):
        return {}
    return {"tls": TLSConfig(client_cert=(cert, key), ca_cert=ca, verify=not endpoint.get("SkipTLSVerify"))}
