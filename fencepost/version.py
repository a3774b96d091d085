"""Looks up the versions of installed distributions."""

from __future__ import annotations

from importlib import metadata


def own() -> str:
    return installed("fencepost") or "unknown"


def installed(library: str) -> str | None:
    """Return a distribution's version, or None if it is not installed."""
    try:
        return metadata.version(library)
    except metadata.PackageNotFoundError:
        return None
