"""Selection of the Python that clients run on."""

from __future__ import annotations

import os
import platform
import re
import sys
from functools import cache
from pathlib import Path
from typing import NamedTuple

from packaging.specifiers import InvalidSpecifier, SpecifierSet
from packaging.version import Version

from cluster.venvs.installer import InstallError, uv

#: The oldest Python that the client driver runs on.
OLDEST = Version("3.8")
A_PYTHON = 'a Python version such as "3.9", or a range such as "<3.12"'


class Interpreter(NamedTuple):
    path: str
    version: str


def specifier(request: str) -> SpecifierSet | None:
    """Return the versions that a `python` setting allows, or None if it is malformed."""
    try:
        return SpecifierSet(f"=={request}.*" if re.fullmatch(r"\d+(\.\d+){0,2}", request) else request) or None
    except InvalidSpecifier:
        return None


@cache
def find(request: str | None) -> Interpreter:
    """Return Fencepost's own Python if it matches, otherwise one from uv, pyenv or PATH. Raises InstallError."""
    own = Interpreter(os.path.realpath(sys.executable), platform.python_version().rstrip("+"))
    if request is None:
        return own
    allowed = specifier(request)
    if allowed is None:
        raise InstallError(f"python is {request!r}; expected {A_PYTHON}")
    if allowed.contains(own.version, prereleases=True):
        return own
    search = {"PATH": os.pathsep.join([*_pyenv_folders(), os.environ.get("PATH", os.defpath)])}
    command = ["python", "find", "--system", "--no-project"]
    try:
        path = uv([*command, request], "", extra=search).strip()
    except InstallError:
        raise InstallError(
            f"the clients need Python {request}, which was not found. Install it with `uv python install '{request}'`"
            " or pyenv, or add it to PATH"
        ) from None
    version = uv([*command, "--show-version", path], f"{path} cannot be run").strip()
    if Version(version) < OLDEST:
        raise InstallError(f"the clients cannot run on Python {version}: Fencepost's driver needs {OLDEST} or newer")
    return Interpreter(os.path.realpath(path), version)


def _pyenv_folders() -> list[str]:
    """Return pyenv's installations, newest first. Its shims only reach the selected one."""
    root = Path(os.environ.get("PYENV_ROOT") or os.path.expanduser("~/.pyenv"))
    found = root.glob("versions/3*/bin")
    ordered = sorted(found, key=lambda path: [*map(int, re.findall(r"\d+", path.parent.name))], reverse=True)
    return [*map(str, ordered)]
