"""Installation advice for optional dependencies."""

import shlex
import sys


def install_command(package: str) -> str:
    """Return the command that adds a package to Fencepost's own environment, which may have no pip.

    It names the dependency and not the extra: this project does not hold the name `fencepost` on PyPI.
    """
    return shlex.join([sys.executable, "-m", "uv", "pip", "install", "--python", sys.executable, package])
