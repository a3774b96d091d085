"""Start-up steps that the `fencepost` and `lockd` commands take before importing the other packages.

Our packages have common names, so a directory on PYTHONPATH may contain its own `cluster`. Such directories are moved
to the end of `sys.path`. If another distribution has installed a package of the same name into our directory, only a
separate environment helps, and the error message says so.
"""

from __future__ import annotations

import io
import logging
import os
import sys
from typing import NoReturn

PACKAGES = ("checker", "cluster", "nemesis", "workloads")
HOME = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))


def prefer_own_packages() -> None:
    """Reorder `sys.path` so that Fencepost's packages come before others of the same name.

    Child processes of `multiprocessing` inherit the order.
    """
    before = sys.path[: sys.path.index(HOME)] if HOME in sys.path else list(sys.path)
    others = [folder for folder in before if os.path.abspath(folder) != HOME and _has_conflicting_package(folder)]
    if others:
        kept = [folder for folder in sys.path if folder not in others]
        sys.path[:] = [*kept, *([] if HOME in kept else [HOME]), *others]


def _has_conflicting_package(folder: str) -> bool:
    return any(
        os.path.isdir(path) or os.path.isfile(f"{path}.py")
        for path in (os.path.join(folder, name) for name in PACKAGES)
    )


def escape_unencodable_output() -> None:
    """Escape characters that stdout or stderr cannot encode, such as \\xfc, instead of raising."""
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper) and stream.encoding.lower().replace("-", "") != "utf8":
            stream.reconfigure(errors="backslashreplace")


def silence_logging() -> None:
    """Stop Python from printing log warnings to stderr. A run's log goes to its directory."""
    logging.getLogger().addHandler(logging.NullHandler())


def package_conflict() -> str | None:
    """Return an error message if another distribution provides one of our packages, else None."""
    from importlib import metadata  # slow to import

    for name, owners in metadata.packages_distributions().items():
        others = sorted({owner for owner in owners if owner != "fencepost"})
        if name in PACKAGES and others:
            return (
                f"the package {name} of {', '.join(others)} is installed in the same environment, over Fencepost's "
                f"{name}: install Fencepost in an environment of its own, such as with pipx"
            )
    return None


def lockd() -> NoReturn:
    """Run the console script `lockd`."""
    prefer_own_packages()
    escape_unencodable_output()
    try:
        from cluster.node.cli import main
    except Exception as problem:  # `main` reports all later errors itself
        print(
            f"lockd: {package_conflict() or f'cannot be loaded: {type(problem).__name__}: {problem}'}", file=sys.stderr
        )
        sys.exit(255)
    main()
