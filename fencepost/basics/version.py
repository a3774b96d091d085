"""Looks up the versions of installed distributions."""

from __future__ import annotations

from importlib import metadata

from cluster import own_version


def own() -> str:
    return own_version.version()


def installed(library: str) -> str | None:
    """Return a distribution's version, or None if it is not installed."""
    try:
        return metadata.version(library)
    except metadata.PackageNotFoundError:
        return None
