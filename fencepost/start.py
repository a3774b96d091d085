"""What both console scripts do before anything of ours is loaded.

Our packages have ordinary names, and a folder on PYTHONPATH may have one called `cluster` as well. Ours come first for
ourselves: such a folder is looked in last, as those of scenarios are. Where another distribution has put a package of
that name into the very folder of ours, nothing helps but an environment of its own, and the user is told.
"""

from __future__ import annotations

import io
import logging
import os
import sys
from importlib import metadata
from typing import NoReturn

OURS = ("checker", "cluster", "nemesis", "workloads")
HOME = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))


def ours_first() -> None:
    """In this process, and in those that it makes by `multiprocessing`."""
    before = sys.path[: sys.path.index(HOME)] if HOME in sys.path else list(sys.path)
    others = [folder for folder in before if os.path.abspath(folder) != HOME and _has_one_of_ours(folder)]
    if others:
        kept = [folder for folder in sys.path if folder not in others]
        sys.path[:] = [*kept, *([] if HOME in kept else [HOME]), *others]


def _has_one_of_ours(folder: str) -> bool:
    return any(
        os.path.isdir(path) or os.path.isfile(f"{path}.py") for path in (os.path.join(folder, name) for name in OURS)
    )


def write_anything() -> None:
    """A terminal or a pipe that knows few letters gets the others as escapes, such as \\xfc: no run ends for that."""
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper) and stream.encoding.lower().replace("-", "") != "utf8":
            stream.reconfigure(errors="backslashreplace")


def silence_the_log() -> None:
    """Python prints warnings that nobody has asked for, and those of a run belong into its folder."""
    logging.getLogger().addHandler(logging.NullHandler())


def intruder() -> str | None:
    """What to tell somebody whose environment has another package in the place of one of ours."""
    for name, owners in metadata.packages_distributions().items():
        strangers = sorted({owner for owner in owners if owner != "fencepost"})
        if name in OURS and strangers:
            return (
                f"the package {name} of {', '.join(strangers)} is installed in the same environment, among our own "
                f"{name}: install Fencepost in an environment of its own, such as with pipx"
            )
    return None


def lockd() -> NoReturn:
    """The console script `lockd`."""
    ours_first()
    write_anything()
    try:
        from cluster.node.cli import main
    except Exception as problem:  # all else is answered there
        print(f"lockd: {intruder() or f'cannot be loaded: {type(problem).__name__}: {problem}'}", file=sys.stderr)
        sys.exit(255)
    main()
