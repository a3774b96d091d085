"""Decides which copy of the code under test runs when a stored run or finding is reproduced.

A run or finding directory stores a copy of the code that ran. The user's working copy takes precedence, so that a fix
can be tested and `git bisect` works. The working copy is looked for at the recorded location relative to the current
directory or repository, never at its old absolute path, which may be another checkout. If the current directory is
inside the run or finding directory, the stored copy always runs.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

from cluster.code_identity import repository_of
from fencepost.basics.run_folder import RunFolder

#: The parts of versions.json that can have source files.
LIBRARY, SYSTEM, COMPOSE = "library", "system", "compose"


def stored_compose_file(run: RunFolder) -> Path:
    return run.code / COMPOSE / "resolved.yaml"


def location(root: Path) -> dict[str, Any]:
    """Return the paths of the source directory `root` relative to the current directory and to its repository.

    A later replay looks for the working copy there.
    """
    if (run := run_containing(root)) is not None:
        return _recorded_location(run, root.name)
    repository = repository_of(root)
    return {"cwd": os.path.relpath(root), "repository": repository and os.path.relpath(root, repository)}


def source_folders(run: RunFolder, part: str) -> list[Path]:
    """Return the directories that may hold a run's adapter or system module, the preferred one first."""
    stored = run.code / part
    if not stored.is_dir():  # written before runs kept their code
        folder = run.section(part).get("folder")
        return [Path(folder)] if isinstance(folder, str) else []
    if Path.cwd().is_relative_to(run.path.resolve()):
        return [stored]
    recorded = _recorded_location(run, part)
    candidates = [
        (repository_of(Path.cwd()), recorded.get("repository")),
        (Path.cwd(), recorded.get("cwd")),
        (Path.cwd(), "."),
        (repository_of(run.path), recorded.get("repository")),
    ]
    return [*(base / path for base, path in candidates if base is not None and isinstance(path, str)), stored]


def run_containing(root: Path) -> RunFolder | None:
    """If `root` is a stored copy of source code, return the run or finding directory that contains it; else None."""
    run = RunFolder(root.parent.parent)
    return run if root.parent == run.code and run.versions.is_file() else None


def pins(run: RunFolder) -> list[str]:
    """Return the exact versions of published packages that a run used, and the paths of its stored wheels."""
    try:
        lines = run.requirements.read_text("utf-8-sig").splitlines()
    except (OSError, UnicodeError):
        packages = run.section(LIBRARY).get("packages")
        return [f"{name}=={version}" for name, version in packages.items()] if isinstance(packages, dict) else []
    stored = [str(run.path.absolute() / line) for line in lines if line.startswith("./")]
    return [*(line for line in lines if line[:1].isalnum()), *stored]


def _recorded_location(run: RunFolder, part: str) -> dict[str, Any]:
    found = run.section("locations").get(part)
    return found if isinstance(found, dict) else {}
