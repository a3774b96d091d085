"""Decides which modules beside a user's file take precedence over Fencepost's own environment.

That environment has packages that the user never chose, so a `watchdog.py` must not lose to the package of that name.
But the directory cannot simply come first in `sys.path`: an adapter is often named after its library, as in `redis.py`.
So a module wins only if the user's file imports it, and if it does not import its own name.
"""

from __future__ import annotations

import ast
import sys
from collections.abc import Collection
from pathlib import Path

RESERVED = frozenset({*sys.stdlib_module_names, "checker", "cluster", "fencepost", "nemesis", "workloads"})


def imported_by(file: Path, root: Path, packages: Collection[str] = ()) -> list[str]:
    """Return the modules in `root` that `file` imports, also through one another, unless `packages` names them."""
    excluded = {*RESERVED, file.stem, *(name.replace("-", "_") for name in packages)}
    files = [file]
    for current in files:
        for name in sorted(_imports(current) - excluded):
            module = root / f"{name}.py"
            if module not in files and module.is_file() and name not in _imports(module):
                files.append(module)
    return [module.stem for module in files[1:]]


def _imports(file: Path) -> set[str]:
    try:
        tree = ast.parse(file.read_bytes())
    except (OSError, SyntaxError, ValueError):  # importing the file reports it
        return set()
    names = []
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            names += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom) and node.module and not node.level:
            names.append(node.module)
    return {name.partition(".")[0] for name in names}
