"""The contents of the node image: the `cluster` package and the libraries that a node imports.

The libraries are copied from the testbed's environment, so nothing is downloaded and containers run the same code as
local nodes. If the image has a different Python version, OS or architecture, uv fetches the same versions for it.

A user's own containers need only the agent image, which has a few of those modules and no library.
"""

from __future__ import annotations

import ast
import functools
import hashlib
import platform
import re
import sys
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path

from cluster.errors import PlaceError
from cluster.venvs.installer import InstallError, uv

#: The parts of `cluster` that run only in the testbed, so nodes do not need their imports. The agent is under `places`
#: but uses only the standard library.
NOT_FOR_NODES = frozenset(
    {"image", "libraries", "fuse_disk", "places", "systems", "wire", "pip_requirements.py", "code_identity.py", "venvs"}
    | {"process_identity.py", "reaping.py", "log_patterns.py"}
)

#: What runs from the agent image.
AGENT_PROGRAMS = ("cluster.places.agents.network_agent", "cluster.places.processes.process_tree_clock")

#: How many digits of the digest name an image.
DIGEST_DIGITS = 12

_MACHINES = {"amd64": "x86_64", "arm64": "aarch64"}


@dataclass(frozen=True, slots=True)
class Target:
    """The image's Python version and CPU architecture."""

    python: tuple[int, int]
    machine: str

    @staticmethod
    def here() -> Target:
        return Target(sys.version_info[:2], machine_name(platform.machine()))


@dataclass(frozen=True, slots=True)
class Content:
    """An image's inputs: the Dockerfile, our `sources` by path, and the versions of the `libraries` by name."""

    dockerfile: str
    sources: Mapping[str, bytes]
    libraries: Mapping[str, str]

    def digest(self) -> str:
        """Return a short digest of the content and this machine's Python version and architecture."""
        hashed = hashlib.sha256()
        parts = [
            repr(Target.here()),
            self.dockerfile,
            *(f"{name}={version}" for name, version in self.libraries.items()),
        ]
        for part in parts:
            hashed.update(part.encode() + b"\0")
        for path, source in self.sources.items():
            hashed.update(path.encode() + b"\0" + hashlib.sha256(source).digest())
        return hashed.hexdigest()[:DIGEST_DIGITS]

    def write(self, folder: Path, target: Target) -> None:
        """Write the build context. Raises PlaceError if a library is unavailable."""
        (folder / "Dockerfile").write_text(self.dockerfile)
        libraries, sources = folder / "libraries", folder / "sources"
        libraries.mkdir()
        if sys.platform == "linux" and target == Target.here():
            _copy(self.libraries, libraries)
        elif self.libraries:
            _fetch(self.libraries, libraries, target)
        for path, source in self.sources.items():
            (sources / path).parent.mkdir(parents=True, exist_ok=True)
            (sources / path).write_bytes(source)
        # COPY keeps the modes that the umask gave, but makes root the owner, and nodes run as another user.
        for entry in folder.rglob("*"):
            entry.chmod(0o755 if entry.is_dir() else 0o644)


def read(also: Iterable[str] = (), without: Collection[str] = ()) -> Content:
    """Collect the node image's inputs, adding the libraries in `also` and omitting those in `without`.

    Raises PlaceError.
    """
    package = Path(__file__).parents[1]
    sources = {
        f"{package.name}/{path.relative_to(package).as_posix()}": path.read_bytes()
        for path in sorted(package.rglob("*.py"))
    }
    libraries = _versions({*_imported(sources), *also}, without)
    return Content((Path(__file__).with_name("Dockerfile")).read_text(), sources, libraries)


@functools.cache
def of_agents() -> Content:
    """Collect the agent image's inputs: its programs and the modules that they import.

    It leaves out the packages' `__init__.py`, whose registries import every system and place.
    """
    root, sources, waiting = Path(__file__).parents[2], dict[str, bytes](), list(AGENT_PROGRAMS)
    while waiting:
        path = waiting.pop().replace(".", "/") + ".py"
        if path.startswith("cluster/") and path not in sources and (root / path).is_file():
            sources[path] = (root / path).read_bytes()
            for statement in ast.parse(sources[path]).body:
                if isinstance(statement, ast.ImportFrom) and (module := statement.module):
                    waiting += [module, *(f"{module}.{alias.name}" for alias in statement.names)]
    return Content(Path(__file__).with_name("agent.Dockerfile").read_text(), dict(sorted(sources.items())), {})


def machine_name(name: str) -> str:
    """Return the architecture's name as used in wheel tags."""
    return _MACHINES.get(name.lower(), name.lower())


def _imported(sources: Mapping[str, bytes]) -> set[str]:
    """Return the names of the distributions that nodes import."""
    for_nodes = (path for path in sources if path.split("/")[1] not in NOT_FOR_NODES)
    modules = {module for path in for_nodes for module in _top_modules(path, sources[path])}
    providers = metadata.packages_distributions()
    ours = {path.split("/")[0] for path in sources}
    names: set[str] = set()
    for module in modules - sys.stdlib_module_names - ours:
        if module not in providers:
            raise PlaceError(f"cannot package the node: it imports {module}, which no installed distribution provides")
        names.update(providers[module])
    return names


@functools.cache  # every cluster asks for its image, and parsing takes most of that time
def _top_modules(path: str, source: bytes) -> frozenset[str]:
    """Return the top-level modules that a source file imports."""
    modules: set[str] = set()
    for statement in ast.walk(ast.parse(source, path)):
        if isinstance(statement, ast.Import):
            modules |= {alias.name.partition(".")[0] for alias in statement.names}
        elif isinstance(statement, ast.ImportFrom) and statement.module is not None and statement.level == 0:
            modules.add(statement.module.partition(".")[0])
    return frozenset(modules)


def _versions(names: Iterable[str], without: Collection[str]) -> dict[str, str]:
    """Return the versions of these distributions and their installed dependencies, not following those in `without`."""
    found: dict[str, str] = {}
    waiting = list(names)
    while waiting:
        name = re.sub(r"[-_.]+", "-", waiting.pop()).lower()
        if name in found or name in without:
            continue
        try:
            distribution = metadata.distribution(name)
        except metadata.PackageNotFoundError:
            continue  # needed on other systems only
        found[name] = distribution.version
        for requirement in distribution.requires or ():
            if "extra ==" not in requirement and (match := re.match(r"[A-Za-z0-9._-]+", requirement)):
                waiting.append(match[0])
    return dict(sorted(found.items()))


def _copy(libraries: Iterable[str], site: Path) -> None:
    for name in libraries:
        for file in metadata.distribution(name).files or ():
            # Skip scripts, which are outside site-packages, and bytecode, which is recompiled.
            if file.parts[0] == ".." or file.is_absolute() or "__pycache__" in file.parts:
                continue
            source = Path(str(file.locate()))
            if source.is_file():
                (site / file).parent.mkdir(parents=True, exist_ok=True)
                (site / file).write_bytes(source.read_bytes())


def _fetch(libraries: Mapping[str, str], site: Path, target: Target) -> None:
    python = ".".join(map(str, target.python))
    command = [
        *("pip", "install", "--quiet", "--no-deps", "--only-binary=:all:", "--link-mode=copy"),
        *("--python", sys.executable, "--target", str(site.absolute())),
        *("--python-version", python, "--python-platform", f"{target.machine}-manylinux_2_28"),
        *(f"{name}=={version}" for name, version in libraries.items()),
    ]
    try:
        uv(command, f"could not fetch the node's libraries for Python {python} on {target.machine}")
    except InstallError as problem:
        raise PlaceError(str(problem)) from problem
