"""Installs servers from conda-forge into the user's cache, without root.

py-rattler runs in a child process. It starts threads, and a process with threads cannot enter a user namespace. Each
attempt has its own process, because a stalled download cannot be cancelled otherwise. Finished packages are cached.
"""

from __future__ import annotations

import json
import os
import platform
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from cluster.errors import PlaceError
from cluster.systems.base import python_here

#: The URL or path of a mirror.
CHANNEL_VARIABLE = "FENCEPOST_CONDA_CHANNEL"
#: Where containers mount an environment. Its own path may be below a home directory that the server cannot enter.
CONTAINER_PREFIX = "/opt/server"
#: Written last, so that an interrupted installation is started again.
DONE = "fencepost.json"
#: A download is given up when no byte has arrived for this long. A slow one may take any time.
STALL_S = 30.0
ATTEMPTS_MAX = 3
#: The installer's exit status if another attempt may succeed: EX_TEMPFAIL of sysexits.h.
TEMPORARY_FAILURE = 75


class Environment(NamedTuple):
    """An installed conda environment.

    `prefix` is the path at which nodes see `folder`. `versions` has the version of each installed package.
    """

    folder: Path
    prefix: str
    versions: Mapping[str, str]

    def program(self, name: str) -> str | None:
        """Return the path at which nodes find a program, or None if the environment lacks it."""
        return f"{self.prefix}/bin/{name}" if (self.folder / "bin" / name).exists() else None


def install(specs: Sequence[str], say: Callable[[str], object], *, container: bool = False) -> Environment:
    """Return the cached environment for these match specs, such as `etcd=3.4`, installing it first if necessary.
    Raises PlaceError."""
    from cluster.venvs.cache import cache_folder, key, locked  # agents import this module, and lack those libraries

    channel = os.environ.get(CHANNEL_VARIABLE) or "conda-forge"
    folder = cache_folder() / "servers" / key(specs, channel, platform.machine(), container)
    prefix = CONTAINER_PREFIX if container else str(folder)
    try:
        if not (folder / DONE).exists():
            with locked(folder):
                if not (folder / DONE).exists():
                    say(f"installing {', '.join(specs)} from conda-forge into {folder}")
                    _install_with_retries(folder, [prefix, channel, str(STALL_S), *specs], say)
        return Environment(folder, prefix, json.loads((folder / DONE).read_text("utf-8")))
    except OSError as problem:
        raise PlaceError(f"cannot write to {problem.filename or folder}: {problem.strerror or problem}") from problem


def _install_with_retries(folder: Path, arguments: Sequence[str], say: Callable[[str], object]) -> None:
    for attempt in range(1, ATTEMPTS_MAX + 1):
        shutil.rmtree(folder, ignore_errors=True)
        status, error = _run_installer([str(folder), *arguments], say)
        if status == 0:
            return
        if status != TEMPORARY_FAILURE:
            raise PlaceError(error or f"the installer exited with status {status}")
        if attempt < ATTEMPTS_MAX:
            say(f"{error.splitlines()[0]}; starting attempt {attempt + 1} of {ATTEMPTS_MAX}")
    raise PlaceError(f"{error}\nAll {ATTEMPTS_MAX} attempts failed. {CHANNEL_VARIABLE} can name another mirror.")


def _run_installer(arguments: Sequence[str], say: Callable[[str], object]) -> tuple[int, str]:
    """Return the installer's exit status and error message. It exits when its input ends, and so with this process."""
    python = python_here()
    argv, env = [*python.command, "cluster.systems.conda_installer", *arguments], {**os.environ, **python.env}
    with tempfile.TemporaryFile("w+", errors="replace") as errors:
        pipe = subprocess.PIPE
        with subprocess.Popen(argv, env=env, stdin=pipe, stdout=pipe, stderr=errors, text=True) as child:
            try:
                for line in child.stdout or ():
                    say(line.rstrip())
                child.wait()
            except BaseException:
                child.kill()
                raise
        errors.seek(0)
        return child.returncode, errors.read().strip()
