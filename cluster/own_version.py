"""The version of this installation of Fencepost."""

from __future__ import annotations

import functools
from pathlib import Path

PACKAGES = ("checker", "cluster", "fencepost", "nemesis", "workloads")
DIGEST_DIGITS = 10


@functools.cache
def version() -> str:
    """Return the release and a digest of the code, such as 0.1.0+5f3a9c01de. Many builds share one release."""
    from importlib import metadata  # slow to import, and every command loads this module

    try:
        return f"{metadata.version('fencepost')}+{code_digest(Path(__file__).parents[1])}"
    except metadata.PackageNotFoundError:
        return "unknown"


def code_digest(root: Path) -> str:
    """Return a digest of the packages' modules, which is the same for a checkout and for its wheel."""
    import hashlib

    files = (file for package in PACKAGES for file in (root / package).rglob("*.py") if file.is_file())
    hashed = hashlib.sha256()
    for name in sorted(file.relative_to(root).as_posix() for file in files):
        # The manual is a link in a checkout, and a directory in a wheel.
        if not name.startswith("fencepost/docs/"):
            hashed.update(name.encode() + b"\0" + (root / name).read_bytes() + b"\0")
    return hashed.hexdigest()[:DIGEST_DIGITS]
