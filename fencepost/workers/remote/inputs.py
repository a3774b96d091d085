"""Lists the files and variables of this machine that a scenario's run reads."""

from __future__ import annotations

import contextlib
import itertools
import os
import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from cluster import code_identity, registry, systems, venvs
from cluster.libraries.program_adapter import Program, matches
from cluster.pip_requirements import is_folder, split_extras
from cluster.venvs.wheels import Wheel
from fencepost.basics import secret_files
from fencepost.runs.provenance import source_files
from fencepost.scenario import Scenario, adapters, container_fields, container_replay
from fencepost.scenario.shipped import HOME, is_shipped
from fencepost.workers.remote import settings
from fencepost.workers.remote.settings import text_of

#: The shipped scenarios and adapters, which every worker has.
SHIPPED = HOME.resolve()
#: A directory that holds more is not one project, such as a home directory. Only the files that are named go along.
NEARBY_FILES_MAX, NEARBY_BYTES_MAX = 5000, 20_000_000

#: A mount of one of these, by its absolute path, means that of whichever machine runs the containers.
_OF_THE_MACHINE = re.compile(r"/(dev|etc|lib\w*|proc|run|sys|usr|var/run)(/|$)")
_COPY = re.compile(r"(?im)^\s*(?:COPY|ADD)\s+(?!.*--from=)(.*)\s\S+\s*$")
#: Source code cannot run without the passwords that are written into it.
CODE = (".py", ".go", ".rs", ".java", ".kt", ".cs", ".js", ".mjs", ".ts", ".rb", ".php", ".c", ".cc", ".cpp", ".h")
#: These name files and variables without reading them.
_NO_CODE = re.compile(r"\..*|.*\.(md|rst|txt)")


class Input(NamedTuple):
    """A file or directory that a run needs.

    The user has chosen the `named` ones. The `others` merely lie in it, and stay here if they are ignored or secret.
    If a container `sees_all` of them, a run without one may be the run of another service.
    """

    path: Path
    named: Iterable[Path] = ()
    others: Iterable[Path] = ()
    sees_all: bool = False

    @staticmethod
    def of(path: Path) -> Input:
        """Return a file, or a directory of source code."""
        return Input(path, others=code_identity.source_files(path))


def ignored_in(folder: Path) -> Callable[[Path], bool]:
    """Return a test of whether Git ignores a path below a directory. Below an ignored directory, none counts."""
    listed = code_identity.git(folder, "ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--directory")
    ignored = {folder / name for name in listed.split("\0")} - {folder}
    return lambda path: not ignored.isdisjoint((path, *path.parents))


def required(scenario: Scenario, built: Collection[Path] = ()) -> Iterator[Input]:
    """Yield what the scenario, its adapter and its Compose project name. Raises PlaceError, OSError.

    The directories of the packages that are `built` are needed without their files.
    """
    tls = scenario.tls
    named = [scenario.path, scenario.hosts, scenario.auth.password_file, *((tls.ca, tls.cert, tls.key) if tls else ())]
    paths = [*map(Path, filter(None, named)), *_sources(scenario), *_artefacts(scenario), *_compose_files(scenario)]
    if (run := adapters.replayed_directory(scenario)) is not None:
        paths += [run.versions, run.requirements, run.code]
    # The adapter knows only its real path, but the scenario's may lead through links.
    beside = Path() if scenario.path is None else scenario.path.parent
    routes = (Input(folder / Path(scenario.library or "").parent) for folder in (beside, Path()))
    plain = (Input(path) if path.resolve() in built else Input.of(path) for path in paths)
    yield from (
        one for one in (*routes, *plain, *_of_containers(scenario)) if one.path.exists() and not is_shipped(one.path)
    )


def mentioned(scenario: Scenario, packages: Mapping[Path, Wheel]) -> Iterator[Path]:
    """Yield the files that the code, its local packages or the Compose files name."""
    for file in (*_code(scenario), *itertools.filterfalse(is_shipped, _compose_files(scenario))):
        yield from settings.files(text_of(file), file.parent, Path.cwd())
    for source, wheel in packages.items():
        yield from settings.files(text_of(wheel.file), source, Path.cwd())


def optional(scenario: Scenario) -> Iterator[Path]:
    """Yield the files that code may open without naming them, and those whose effect a worker's check compares."""
    yield from (file.with_name(".env") for file in _compose_files(scenario))
    if scenario.deployment is not None:
        yield Path(".env")
    if scenario.on_hosts and scenario.hosts is not None:
        yield from settings.files(text_of(Path(scenario.hosts)), Path(scenario.hosts).parent)
    adapter = adapters.for_scenario(scenario)
    for folder in dict.fromkeys([*([adapter.root] if adapter else []), *import_path(scenario)]):
        yield from () if is_shipped(folder) else _nearby(folder)


def local_packages(scenario: Scenario) -> dict[Path, Wheel]:
    """Return the wheel of each local package, by its source. One that cannot be built is the run's own result."""
    if any(map(is_folder, (*adapters.packages(scenario), adapters.substitute(scenario) or ""))):
        with contextlib.suppress(venvs.InstallError):
            built = adapters.environment(scenario, lambda _: None).wheels
            return {Path(split_extras(source)[0]): wheel for source, wheel in built.items()}
    return {}


def variables(scenario: Scenario, packages: Mapping[Path, Wheel]) -> set[str]:
    """Return the names of the environment's variables that the scenario's code or containers may read."""
    names = settings.variables(map(text_of, [*_code(scenario), *(wheel.file for wheel in packages.values())]))
    own = {name for name in names if not _is_about_the_machine(os.environ[name])}
    of_containers = set() if scenario.deployment is None else container_replay.set_variables(scenario.deployment)
    return own.difference(container_replay.OF_THE_MACHINE) | of_containers


def _is_about_the_machine(value: str) -> bool:
    """Return whether a value is a directory outside the project, such as that in JAVA_HOME, or a list of those."""
    path = Path(value.partition(os.pathsep)[0])
    return path.is_absolute() and os.path.isdir(path) and not path.is_relative_to(Path.cwd())


def _code(scenario: Scenario) -> list[Path]:
    return [file for file in _sources(scenario) if not (is_shipped(file) or _NO_CODE.fullmatch(file.name))]


def import_path(scenario: Scenario) -> list[Path]:
    """Return the directories of the user's own system and place modules, unless those are installed packages."""
    homes = (
        registry.home(name.partition(":")[0]) for name in (scenario.system, scenario.place) if registry.is_own(name)
    )
    return [home for home in homes if home is not None and not home.name.endswith("-packages")]


def _sources(scenario: Scenario) -> list[Path]:
    """Return the files of the adapter and of the user's system and place modules."""
    found: list[Path] = []
    if (adapter := adapters.for_scenario(scenario)) is not None and adapter.program is not None:
        found += _of_program(adapter.program)
    elif adapter is not None:
        found += source_files.of_module(adapter.file, adapter.root)
    for name in filter(registry.is_own, (scenario.system, scenario.place)):
        module = name.partition(":")[0]
        if (home := registry.home(module)) in import_path(scenario):
            assert home is not None
            files = (
                home.joinpath(*module.split(".")).with_suffix(".py"),
                home.joinpath(*module.split("."), "__init__.py"),
            )
            found += (one for file in files if file.is_file() for one in source_files.of_module(file, home))
    return found


def _of_program(program: Program) -> list[Path]:
    """Return a program's files. Without `sources`, those of a built one would be its whole directory."""
    folder = program.file.parent
    patterns = {folder / name for one in program.source_patterns for name in matches(one, folder)} - {folder}
    is_ignored = ignored_in(folder)
    chosen = [program.file, *filter(Path.is_file, program.named_files())]
    for file in program.sources():
        is_private = is_ignored(file) or (file.suffix not in CODE and secret_files.suspicion(file))
        if not is_private or patterns.intersection((file, *file.parents)):
            chosen.append(file)
    return chosen


def _artefacts(scenario: Scenario) -> Iterator[Path]:
    """Yield the local packages and the server programs that are part of the project."""
    for package in (Path(split_extras(one)[0]) for one in adapters.packages(scenario) if is_folder(one)):
        yield package
        top = code_identity.repository_of(package) or package  # a workspace there may say where dependencies are
        for parent in (one for one in package.parents if one.is_relative_to(top)):
            yield from (parent / name for name in ("pyproject.toml", "uv.toml", "uv.lock"))
    yield from (Path(one) for one in (scenario.subject, scenario.server_version) if one and "/" in one)
    if scenario.place == "local" and registry.is_own(scenario.system):
        program = Path(getattr(systems.create(scenario.system), "program", ""))
        homes = Path.cwd(), *import_path(scenario)
        if program.is_file() and any(map(program.absolute().is_relative_to, homes)):
            yield program


def _compose_files(scenario: Scenario) -> list[Path]:
    """Return the Compose files, with those that they include or extend."""
    if scenario.deployment is None or not scenario.deployment.files:
        return []
    from cluster.places.docker.compose import project  # the Docker SDK is slow to import

    files = list(map(Path, project.with_override(scenario.deployment.files)))
    for file in files:
        named = settings.files(text_of(file), file.parent)
        files += (one for one in named if one.suffix in (".yaml", ".yml") and one not in files)
    return files


def _of_containers(scenario: Scenario) -> Iterator[Input]:
    """Yield the build contexts, mounts, configs and secrets of the Compose project."""
    deployment = container_fields.for_scenario(scenario)
    if deployment is None or not deployment.files:
        return
    from cluster.places.docker.compose import project  # the Docker SDK is slow to import

    loaded, written = project.load(deployment, reuse=True), "".join(map(text_of, _compose_files(scenario)))
    sources = [one.get("file") for kind in ("configs", "secrets") for one in (loaded.get(kind) or {}).values() if one]
    for service in loaded["services"].values():
        sources += [mount["source"] for mount in service["volumes"] if mount["type"] == "bind"]
        yield from _of_build(service["build"]) if "build" in service else ()
    for source in filter(None, sources):
        if not (_OF_THE_MACHINE.match(source) and source in written):
            top = _path(source)
            yield Input(top, itertools.filterfalse(ignored_in(top), _below(top)), _below(top), sees_all=True)


def _of_build(build: dict[str, Any]) -> Iterator[Input]:
    contexts = build["context"], *build.get("additional_contexts", {}).values()
    dockerfile = _path(build["context"]) / build.get("dockerfile", "Dockerfile")
    own_rules = Path(f"{dockerfile}.dockerignore")
    yield from map(Input, (dockerfile, own_rules))
    steps = (build.get("dockerfile_inline") or text_of(dockerfile)).replace("\\\n", " ")
    words = re.findall(r'[^\s",\[\]]+', " ".join(_COPY.findall(steps)))
    copied = {os.path.normpath(word.lstrip("/")) for word in words if not word.startswith("--")}
    # A variable, a mount or a further context may stand for any file.
    sees_all = bool(copied & {".", "*"}) or "$" in "".join(copied) or "type=bind" in steps or len(contexts) > 1
    for context in map(_path, filter(os.path.isabs, contexts)):  # the others are URLs and images
        rules = own_rules if own_rules.is_file() else context / ".dockerignore"
        yield Input(rules)
        files = list(_in_context(context, rules))
        tops = {context / name for pattern in copied - {".", "*"} for name in matches(pattern, context)}
        named = [file for file in files if tops.intersection((file, *file.parents))]
        yield Input(context, named, files, sees_all)


def _in_context(context: Path, rules: Path) -> Iterator[Path]:
    from docker.utils.build import exclude_paths

    lines = (line.strip() for line in text_of(rules).splitlines())
    included = exclude_paths(context, [line for line in lines if line and not line.startswith("#")])
    yield from (path for path in _below(context) if os.path.relpath(path, context) in included)


def _below(top: Path) -> Iterator[Path]:
    """Yield a path and all that is below it, except for Git's data, Python environments and Fencepost's own output."""
    yield top
    for parent, folders, files in os.walk(top):
        folders[:] = [name for name in folders if name != ".git" and not code_identity.is_generated(Path(parent, name))]
        yield from (Path(parent, name) for name in (*folders, *files))


def _nearby(folder: Path) -> list[Path]:
    """Return the visible files in a directory that Git does not ignore; none if they are too many."""
    files = itertools.filterfalse(ignored_in(folder), code_identity.source_files(folder))
    visible = (file for file in files if not any(part.startswith(".") for part in file.relative_to(folder).parts))
    found = list(itertools.islice(visible, NEARBY_FILES_MAX + 1))
    fits = len(found) <= NEARBY_FILES_MAX and sum(file.stat().st_size for file in found) <= NEARBY_BYTES_MAX
    return found if fits else []


def _path(resolved: str) -> Path:
    return Path(resolved.replace("$$", "$"))
