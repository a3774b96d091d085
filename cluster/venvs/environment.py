"""Virtual environments, each named after its Python and its exact content.

Local packages first become wheels at content-addressed paths. Then all requirements are resolved, and the environment
is named after the result. Changed code therefore gets a new environment, and an environment never changes once it is
built.
"""

from __future__ import annotations

import functools
import json
import shutil
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from importlib import metadata
from pathlib import Path
from urllib.parse import unquote, urlsplit

from packaging.version import Version

from cluster import code_identity
from cluster.code_identity import Subject
from cluster.pip_requirements import INSTALLED, is_folder, normalized_name, project, split_extras
from cluster.venvs import interpreters, project_settings, resolution, wheels
from cluster.venvs.cache import cache_folder, key, locked, publish
from cluster.venvs.installer import InstallError, uv
from cluster.venvs.interpreters import Interpreter
from cluster.venvs.wheels import Wheel

#: Written last, so that an interrupted build is started again.
_DONE = "fencepost.json"
#: Extra module directories for clients that run in Fencepost's own environment.
PATH_VARIABLE = "FENCEPOST_LIBRARY_PATH"


@dataclass(frozen=True, slots=True)
class Environment:
    """A Python environment for a library's clients.

    `wheels` are the local packages, by the path that each came from. `pins` are the exact requirements of all other
    packages.
    """

    python: Path
    python_version: str
    pins: tuple[str, ...]
    wheels: Mapping[str, Wheel] = field(default_factory=dict)

    def subject(self, package: str) -> Subject | None:
        """Identify a package from its installed files. Return None if it is not installed."""
        name = normalized_name(package)
        found = next((one for one in _distributions(self.python, name) if normalized_name(one.name) == name), None)
        if found is None:
            return None
        origin = json.loads(found.read_text("direct_url.json") or "{}")
        source = Path(unquote(urlsplit(origin.get("url", "")).path))
        if origin.get("dir_info", {}).get("editable") and source.is_dir():
            return Subject.of_path("folder", source, normalized_name(package), found.version)
        files = {str(file): Path(file.locate()) for file in found.files or () if wheels.is_code(str(file))}
        code = code_identity.combined(
            (name, code_identity.digest(path)) for name, path in files.items() if path.is_file()
        )
        commit = origin.get("vcs_info", {}).get("commit_id")
        return Subject("package", normalized_name(package), found.version, code, commit, code_sha256=code)


def prepare(packages: Sequence[str], say: Callable[[str], object], cache: Path | None = None) -> Path:
    """Return the Python of an environment with these packages. Raises InstallError."""
    return build(packages, say, cache).python


def build(
    packages: Sequence[str],
    say: Callable[[str], object],
    cache: Path | None = None,
    *,
    python: str | None = None,
    pins: Sequence[str] = (),
    substitute: str | None = None,
) -> Environment:
    """Return an environment with `packages`. Raises InstallError.

    If `packages` is just `INSTALLED`, return the environment that Fencepost itself runs in. `pins` are the versions
    and stored wheels of an earlier run. `substitute` is the path of a wheel, sdist or folder to install in place of the
    package of the same name. It is ignored if that package is not required, directly or indirectly.
    """
    if tuple(packages) == (INSTALLED,):
        return _own()
    root = (cache or cache_folder()).absolute()
    interpreter = interpreters.find(python)
    # Before 3.12 every environment had setuptools, and some libraries import it without declaring it.
    implicit = ["setuptools<81"] if Version(interpreter.version).release < (3, 12) else []
    remote = [package for package in packages if not is_folder(package)]
    versions = [pin for pin in pins if not is_folder(pin)]
    settings = project_settings.uv_root(Path(split_extras(one)[0]) for one in packages if is_folder(one))

    def wheel(package: str) -> Wheel:
        path, extras = split_extras(package)
        return replace(wheels.of(Path(path), interpreter, root, say), extras=extras)

    def resolve() -> tuple[str, ...]:
        built = [one.requirement for one in local.values()]
        if settings is not None and substitute not in local:
            return (*sources.requirements, *built)
        return resolution.resolve([*remote, *built], implicit, versions, interpreter, root, say)

    try:
        local = {package: wheel(package) for package in packages if is_folder(package)}
        if settings is not None:
            sources = project_settings.resolve(settings, [*packages, *implicit], versions, interpreter)
        else:
            sources = project_settings.recorded(packages, pins)
        remote += [line for line in sources.requirements if " @ " in line]
        listed = {split_extras(path)[0] for path in local}
        local |= {path: wheel(path) for path in sources.paths if path not in listed}
        if substitute is not None:
            new = wheel(substitute)
            name = new.subject.name
            direct = [
                one for one in (*remote, *(old.requirement for old in local.values())) if normalized_name(one) == name
            ]
            if direct or name in map(normalized_name, resolve()):
                remote = [package for package in remote if normalized_name(package) != name]
                others = {path: old for path, old in local.items() if old.subject.name != name}
                local = {
                    substitute: replace(new, extras=split_extras(project(direct[0]))[1] if direct else ""),
                    **others,
                }
        resolved = resolve()
        contents = resolution.contents(resolved, interpreter, root)
        folder = root / "libraries" / key(interpreter, resolved, resolution.sources(), *contents)
        with locked(folder):
            if not (folder / _DONE).exists():
                listed_remote = (package for package in remote if package in packages)
                names = ", ".join([*(one.subject.release for one in local.values()), *listed_remote]) or "no packages"
                say(f"installing {names} into {folder}" if packages else f"creating a Python environment in {folder}")
                failure = f"{names} could not be installed on Python {interpreter.version}"
                # uv's cache goes by names and timestamps.
                options = ["--no-cache"] if contents or resolution.linked_files() else []
                _install(folder, interpreter, resolved, failure, [*options, *sources.options])
    except OSError as problem:
        reason = f"{problem.filename or root}: {problem.strerror or problem}"
        raise InstallError(f"the clients' environment cannot be built: {reason}") from problem
    built = {one.subject.name for one in local.values()}
    published = tuple(line for line in resolved if normalized_name(line) not in built)
    return Environment(folder / "bin" / "python", interpreter.version, published, local)


@functools.cache  # each case of a test asks, and reading every package's metadata would block its event loop
def _own() -> Environment:
    own = Path(sys.executable)
    frozen = sorted(f"{name}=={version}" for name, version in installed(own).items() if name != "fencepost")
    return Environment(own, interpreters.find(None).version, tuple(frozen))


def installed(python: Path) -> dict[str, str]:
    """Return the versions of the packages in an environment, by name."""
    return {normalized_name(one.name): one.version for one in _distributions(python)}


def is_own(python: Path) -> bool:
    """Return whether this is the Python that runs Fencepost."""
    return python == Path(sys.executable)


def _distributions(python: Path, name: str | None = None) -> Iterable[metadata.Distribution]:
    path = sys.path if is_own(python) else [*map(str, python.parents[1].glob("lib/*/site-packages"))]
    return (one for one in metadata.distributions(path=path, name=name) if one.name)


def _install(folder: Path, interpreter: Interpreter, resolved: Sequence[str], failure: str, options: list[str]) -> None:
    shutil.rmtree(folder, ignore_errors=True)
    uv(["venv", "--quiet", "--no-project", "--python", interpreter.path, folder], failure)
    command = ["pip", "install", "--quiet", "--no-deps", "--python", str(folder / "bin" / "python"), "-r", "-"]
    command += options
    # Compile now, so that a lazy import does not slow a client's call. setuptools is large and rarely used.
    tools = [line for line in resolved if normalized_name(line) == "setuptools"]
    if libraries := [line for line in resolved if line not in tools]:
        uv([*command, "--compile-bytecode"], failure, "\n".join(libraries))
    if tools:
        uv(command, failure, tools[0])
    publish(folder / _DONE, json.dumps(installed(folder / "bin" / "python")))
