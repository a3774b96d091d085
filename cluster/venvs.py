"""Virtual environments for libraries: made once from a list of packages, and kept in the user's cache folder.

An environment is known by the digest of its packages and of the Python that it is made with. Whoever needs one that is
being made waits for it; one that was begun and not finished, as its maker was killed, is made anew.
"""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import json
import os
import shutil
import subprocess
import sys
import sysconfig
from collections.abc import Callable, Iterator, Sequence
from importlib import metadata
from pathlib import Path

from cluster.requirements import INSTALLED, bare, is_folder

#: Large packages are built from source at times.
INSTALL_BUDGET_S = 900.0
#: Written last.
_DONE = "fencepost.json"
_COMPLAINT_LINES = 6
#: What installs into all other environments, as it takes longer to install than most libraries do.
PIP = ("pip",)
#: Before 3.12 every environment had it, and some libraries import it without a word.
_USUAL = ("setuptools<81",) if sys.version_info < (3, 12) else ()
#: Where modules are found beside those that are installed, for clients that run in this very environment.
PATH_VARIABLE = "FENCEPOST_LIBRARY_PATH"


class InstallError(Exception):
    """The packages can't be installed; the message says why."""


def cache_folder() -> Path:
    """Where environments are kept: `FENCEPOST_CACHE`, or as the XDG specification has it."""
    if own := os.environ.get("FENCEPOST_CACHE"):
        return Path(own).absolute()
    home = os.environ.get("XDG_CACHE_HOME")
    return (Path(home) if home and os.path.isabs(home) else Path.home() / ".cache") / "fencepost"


def prepare(packages: Sequence[str], say: Callable[[str], object], cache: Path | None = None) -> Path:
    """The Python of an environment that has exactly these packages and what they need. Raises InstallError.

    For `INSTALLED` it is the one that runs this.
    """
    if tuple(packages) == (INSTALLED,):
        return Path(sys.executable)
    folder = (cache or cache_folder()) / "libraries" / digest(packages)
    python = folder / "bin" / "python"
    if (folder / _DONE).exists():
        return python
    try:
        folder.parent.mkdir(parents=True, exist_ok=True)
        with _locked(folder.with_suffix(".lock")):
            if not (folder / _DONE).exists():
                say(f"installing {', '.join(packages) or 'no packages'} into {folder}")
                pip = None if tuple(packages) in ((), PIP) else prepare(PIP, say, cache)
                _make(folder, packages, pip)
    except OSError as problem:
        raise InstallError(f"no environment can be made in {folder}: {problem.strerror or problem}") from problem
    return python


def digest(packages: Sequence[str]) -> str:
    """What the environment of these packages is called; their order doesn't matter."""
    python = [sys.implementation.cache_tag, os.path.realpath(sys.executable)]
    return hashlib.sha256(json.dumps([python, sorted(packages)]).encode()).hexdigest()[:16]


def newest(package: str, say: Callable[[str], object]) -> str:
    """The version of a package that pip would install if nobody pinned one. Raises InstallError."""
    python = str(prepare(PIP, say))
    asked = ["install", "--dry-run", "--ignore-installed", "--no-deps", "--quiet", "--report", "-", package]
    quiet = ["--disable-pip-version-check", "--no-input"]
    report = json.loads(_run([python, "-m", "pip", *asked, *quiet], package))
    version: str = report["install"][0]["metadata"]["version"]
    return version


def installed(python: Path) -> dict[str, str]:
    """The versions of everything that is installed in the environment, by name."""
    if is_own(python):
        return {bare(one.name): one.version for one in metadata.distributions() if one.name}
    versions: dict[str, str] = json.loads((python.parents[1] / _DONE).read_text())
    return versions


def is_own(python: Path) -> bool:
    """Whether it is the Python that runs this."""
    return python == Path(sys.executable)


def _make(folder: Path, packages: Sequence[str], pip: Path | None) -> None:
    """`pip` is the Python of an environment that has it; None: this one is to have it, or nothing at all."""
    shutil.rmtree(folder, ignore_errors=True)
    with_pip = [] if packages and pip is None else ["--without-pip"]
    _run([sys.executable, "-m", "venv", *with_pip, str(folder)], "a virtual environment")
    if packages:
        python = str(folder / "bin" / "python")
        install = [python, "-m", "pip"] if pip is None else [str(pip), "-m", "pip", "--python", python]
        quiet = ["--quiet", "--disable-pip-version-check", "--no-input"]
        wanted = [part for one in packages for part in (["--editable", one] if is_folder(one) else [one])]
        _run([*install, "install", *quiet, *wanted, *(() if pip is None else _USUAL)], ", ".join(packages))
    modules = sysconfig.get_path("purelib", "venv", {"base": str(folder)})
    versions = {bare(one.name): one.version for one in metadata.distributions(path=[modules]) if one.name}
    draft = folder / f"{_DONE}.draft"
    draft.write_text(json.dumps(versions))
    draft.replace(folder / _DONE)


def _run(command: Sequence[str], what: str) -> str:
    # The installer is no part of what is asked for by PYTHONPATH, and may not find our own packages there.
    environment = {name: value for name, value in os.environ.items() if name not in ("PYTHONPATH", "PYTHONHOME")}
    try:
        done = subprocess.run(
            command,
            env=environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=INSTALL_BUDGET_S,
            check=False,
        )
    except subprocess.TimeoutExpired as problem:
        raise InstallError(f"{what} could not be installed within {INSTALL_BUDGET_S:g} s") from problem
    if done.returncode != 0:
        said = [line for line in (done.stderr or done.stdout).splitlines() if line.strip()][-_COMPLAINT_LINES:]
        if said and "No matching distribution" in said[-1]:
            said = said[-1:]  # the line before it has every version that there is
        raise InstallError("\n  ".join([f"{what} could not be installed:", *said]))
    return done.stdout


@contextlib.contextmanager
def _locked(path: Path) -> Iterator[None]:
    """One process at a time; the kernel gives the lock back when its holder ends, however it does."""
    with path.open("w", encoding="utf-8") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield
