"""Python environments for libraries under test, built with uv and cached by content."""

from cluster.venvs.cache import cache_folder
from cluster.venvs.environment import PATH_VARIABLE, Environment, build, installed, is_own, prepare
from cluster.venvs.installer import InstallError
from cluster.venvs.resolution import newest

__all__ = [
    "PATH_VARIABLE",
    "Environment",
    "InstallError",
    "build",
    "cache_folder",
    "installed",
    "is_own",
    "newest",
    "prepare",
]
