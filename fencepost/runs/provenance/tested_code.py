"""Records what a run tested: its identity in versions.json, and a copy from which the run can be repeated.

Every piece of code that took part is a *component*. The *subject* is the one that findings and comparisons are about:
the user's own code if there is any, otherwise the adapter's first package, otherwise the server.
"""

from __future__ import annotations

import inspect
import re
import shutil
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from cluster import code_identity, public_names, registry, venvs
from cluster.code_identity import Subject, SupportsInstalledProgram, SupportsSubjects
from cluster.libraries.adapter_metadata import Adapter
from cluster.libraries.clients import preferred_modules
from cluster.libraries.program_adapter import Program, prepare
from cluster.pip_requirements import is_folder, normalized_name
from cluster.systems.base import Launch, NodeView
from cluster.systems.server import Server
from fencepost.basics.atomic_files import write_text
from fencepost.basics.run_folder import RunFolder
from fencepost.runs.provenance import code_copy, containers, source_files
from fencepost.scenario import Scenario, adapters, release_artefacts, replay_code_lookup
from fencepost.scenario.replay_code_lookup import LIBRARY, SYSTEM

#: The subject is the first component of the earliest kind.
_PRECEDENCE = (("wheel", "sdist", "folder"), ("program",), ("image",), ("package",), ("file", "server"))


@dataclass
class Provenance:
    """Records the identity and a copy of the code that a run tests.

    Create it before the nodes start, so that later edits to that code do not change what is recorded.
    """

    scenario: Scenario
    folder: RunFolder
    _clients: list[Subject] = field(default_factory=list)
    _system_files: list[Subject] = field(default_factory=list)
    _program: Subject | None = None
    #: The release artefact, if the nodes' hosts have it installed.
    _artefacts: list[Subject] = field(default_factory=list)
    #: Which files on the hosts identify the release, and how they differ from the artefact.
    _hosts: dict[str, Any] = field(default_factory=dict)
    _locations: dict[str, Any] = field(default_factory=dict)
    _copy: code_copy.CodeCopy = field(init=False)

    def __post_init__(self) -> None:
        password_file = self.scenario.auth.password_file
        self._copy = code_copy.CodeCopy(self.folder, [] if password_file is None else [Path(password_file)])

    def add_library(self, adapter: Adapter, environment: venvs.Environment) -> dict[str, Any]:
        """Store the adapter and its packages. Return the `library` section of versions.json. Raises OSError."""
        public_names.add(adapter.file, f"{adapter.module}:{adapter.class_name}", *adapter.packages)
        promises = adapters.promises(self.scenario)
        assert promises is not None
        section = {
            "name": adapter.name,
            "folder": str(adapter.root),
            "promises": promises.to_dict(),
            "shipped": adapter.root == adapters.SHIPPED.resolve(),
        }
        if adapter.program is not None:
            return section | self._add_program(adapter, adapter.program)
        installed = venvs.installed(environment.python)
        stored = {}
        for source, wheel in environment.wheels.items():
            # Not "wheels", which the usual .gitignore for Python would leave out of a committed finding.
            self._copy.add_wheel("built", wheel.file)
            stored[source] = f"./{self.folder.code.name}/built/{wheel.file.name}{wheel.extras}"
            self._clients.append(wheel.subject)
        lines = [_without_credentials(pin) for pin in environment.pins]
        write_text(self.folder.requirements, "".join(f"{line}\n" for line in [*lines, *stored.values()]))
        built = {one.name for one in self._clients}
        published = (environment.subject(package) for package in adapter.packages if not is_folder(package))
        self._clients += [one for one in published if one is not None and one.name not in built]
        shadowing = installed.keys() - set(map(normalized_name, preferred_modules(adapter, environment.python)))
        self._clients += self._store(
            LIBRARY, source_files.of_module(adapter.file, adapter.root, shadowing), adapter.root
        )
        substitute = stored.get(adapters.substitute(self.scenario) or "")
        return section | {
            "packages": installed,
            "adapter": f"{adapter.module}:{adapter.class_name}",
            "python": environment.python_version,
            "wheels": [stored.get(package, substitute) for package in adapter.packages if is_folder(package)],
            "substitute": substitute,
        }

    def _add_program(self, adapter: Adapter, client: Program) -> dict[str, Any]:
        identity = prepare(client, lambda _: None)
        local = [file for file in client.sources() if file.is_relative_to(adapter.root)]
        declared, named = bool(client.source_patterns), client.named_files()
        if not declared and self.scenario.path is not None:  # the run has its own copy of the scenario
            local = [file for file in local if file in named or file != self.scenario.path.resolve()]
        kept = self._copy.add(LIBRARY, adapter.root, adapter.file, local, declared=declared, named=named)
        stored_sha256 = code_identity.combined(
            (file.relative_to(adapter.root).as_posix(), code_identity.digest(file)) for file in kept
        )
        # A copy that lacks some files has another digest than the program that it was taken from.
        earlier = replay_code_lookup.run_containing(adapter.root)
        if earlier and client.artefact is None and earlier.section(LIBRARY).get("stored_sha256") == stored_sha256:
            identity = next((one for one in earlier.components() if one.release == identity.release), identity)
        self._locations[LIBRARY] = replay_code_lookup.location(adapter.root)
        self._clients.append(identity)
        return {
            "packages": {identity.name: identity.version} if identity.version else {},
            "adapter": adapter.module,
            "stored_sha256": stored_sha256,
        }

    def add_system(self, system: object) -> None:
        """Store the user's system module, if there is one, and identify the server's program. Raises OSError."""
        name = self.scenario.system
        root = registry.home(name.partition(":")[0]) if registry.is_own(name) else None
        if root is not None and not root.name.endswith("-packages"):
            file = Path(inspect.getfile(inspect.getmodule(type(system)) or type(system))).resolve()
            self._system_files = self._store(SYSTEM, source_files.of_module(file, root, ("cluster", "checker")), root)
        if isinstance(system, Server) and self.scenario.on_hosts:
            parts = getattr(system, "program", None), system.systemd_unit, *system.release_files
            self._hosts["compared"] = ", ".join(map(str, filter(None, parts)))
        if isinstance(system, Server) and self.scenario.place == "local":
            self._add_server_program(system, is_own=root is not None)
        elif not registry.is_own(name) and (sources := getattr(system, "source_folder", None)) is not None:
            if self.scenario.server_version is None:  # an image has its own copy of the code
                self._program = Subject("server", name, sha256=code_identity.digest(sources))
        elif self._system_files:
            code = code_identity.combined((one.name, one.sha256 or "") for one in self._system_files)
            self._program = replace(self._system_files[0], kind="server", name=name, sha256=code)

    def _add_server_program(self, system: Server, *, is_own: bool) -> None:
        if (program := shutil.which(system.installed() or "")) is not None:
            # A program given by its path is the user's own build; one found by name or version is only context.
            if "/" in (self.scenario.server_version or (system.program if is_own else "")):
                self._program = Subject.of_path("program", Path(program), system.name)
                if is_own and self.scenario.server_version:
                    self._watch_launches(system)
            else:
                self._program = Subject("server", self.scenario.system, sha256=code_identity.digest(Path(program)))

    def add_place(self, place: object) -> None:
        """Store the configuration of the user's containers, or identify the program on their hosts.

        Raises OSError, PlaceError.
        """
        if isinstance(place, SupportsInstalledProgram):
            self._add_installed_program(place)
        if (location := containers.store(self.scenario, place, self.folder)) is not None:
            self._locations[replay_code_lookup.COMPOSE] = location

    def _add_installed_program(self, place: SupportsInstalledProgram) -> None:
        if (program := place.installed_program()) is None:
            return
        is_own = registry.is_own(self.scenario.system)
        self._program = program if is_own else replace(program, kind="server", name=self.scenario.system)
        artefact = self.scenario.subject
        if artefact is None or not Path(artefact).exists():
            return
        self._hosts["differences"] = place.differences_from(Path(artefact))
        if self._hosts["differences"] is None:
            self._artefacts = [replace(release_artefacts.identify(artefact)[0], kind="file")]

    def to_dict(self, server_version: str, place: object) -> dict[str, Any]:
        """Return the `subject`, `components`, `locations`, `left_out` and `hosts` sections of versions.json."""
        server = replace(self._program or Subject("server", self.scenario.system), version=server_version)
        if server.kind == "program":
            server = replace(server, version=_without_name(server_version, server.name))
        reported = place.subjects() if isinstance(place, SupportsSubjects) else ()
        parts = [server, *self._clients] if self._system_files else [*self._clients, server]
        components = [self._as_first_recorded(one) for one in (*parts, *reported, *self._system_files)]
        components += self._artefacts
        public_names.add(*(component.name for component in components))
        chosen = next(one for kinds in _PRECEDENCE for one in components if one.kind in kinds)
        listed = [one.to_dict() for one in components]
        return {
            "subject": chosen.to_dict(),
            "components": listed,
            "locations": self._locations,
            "left_out": self._copy.to_dict(),
            "hosts": self._hosts,
        }

    def _watch_launches(self, system: Server) -> None:
        """Wrap `system.launch` so that versions.json does not name a server executable that never ran.

        If a node's command line does not use `system.installed()`, that executable's identity is discarded.
        """
        launch, program = system.launch, Path(system.installed() or "")

        def watched(node: NodeView) -> Launch:
            started = launch(node)
            if not any(str(program) in word or str(program.parent) == word for word in map(str, started.argv)):
                self._program = None
            return started

        system.launch = watched  # type: ignore[method-assign]

    def _store(self, part: str, files: Sequence[Path], root: Path) -> list[Subject]:
        first = files[0]
        self._copy.add(part, root, first, files)
        self._locations[part] = replay_code_lookup.location(root)
        # A digest would let a reader test guesses of a secret.
        others = [file for file in files[1:] if f"{part}/{file.relative_to(root)}" not in self._copy.secrets]
        helpers = [Subject("file", str(file.relative_to(root)), sha256=code_identity.digest(file)) for file in others]
        return [Subject.of_path("file", first), *helpers]

    def _as_first_recorded(self, component: Subject) -> Subject:
        """When reproducing a run from its stored code, return the original run's record of `component`.

        Unlike the stored copy, that record has the Git commit.
        """
        earlier = adapters.replayed_directory(self.scenario)
        if earlier is None or component.kind not in ("wheel", "file") or not adapters.uses_stored_code(self.scenario):
            return component
        same = (one for one in earlier.components() if one.release == component.release and one.same_code(component))
        return next(same, component)


def differences(scenario: Scenario, folder: RunFolder) -> Iterator[str]:
    """Yield a warning for each way in which this run's code differs from that of the run it repeats."""
    if scenario.subject is not None and not folder.section(LIBRARY).get("substitute"):
        wanted, _ = release_artefacts.identify(scenario.subject)
        if all(one.sha256 != wanted.sha256 for one in folder.components()):
            unused = f"the scenario uses nothing that {wanted.name} can replace"
            yield f"--subject was not tested: {folder.section('hosts').get('differences') or unused}"
    earlier = adapters.replayed_directory(scenario)
    if earlier is None:
        return
    yield from containers.differences(scenario, earlier, folder)
    yield from _other_versions(earlier, folder)
    yield from _other_settings(earlier, folder)
    yield from lacking(scenario)
    if adapters.uses_stored_code(scenario) and not Path.cwd().is_relative_to(earlier.path.resolve()):
        yield f"this run tested the code stored in {earlier.code}, not a working copy"


def _other_versions(earlier: RunFolder, folder: RunFolder) -> Iterator[str]:
    recorded = {(one.kind == "server", one.name): one for one in earlier.components()}
    for now in code_identity.without_aliases(folder.components()):
        then = recorded.get((now.kind == "server", now.name))
        if then is not None and not then.same_code(now):
            ran = now.label if now.label != then.label else f"another build of {now.label}"
            yield f"the code differs from what was recorded: {ran} ran instead of {then.label}"
    old, new = (_environment(run) for run in (earlier, folder))
    for name in sorted(old.keys() & new.keys()):
        if old[name] != new[name] and (False, name) not in recorded:
            yield f"the environment differs from what was recorded: {name} {new[name]} ran instead of {old[name]}"


def _other_settings(earlier: RunFolder, folder: RunFolder) -> Iterator[str]:
    old, new = (_settings(run) for run in (earlier, folder))
    for name in sorted(old.keys() & new.keys()):
        if old[name] != new[name]:
            yield f"a setting differs from what was recorded: {name} is {new[name]} instead of {old[name]}"


def _settings(run: RunFolder) -> dict[str, object]:
    """Return the settings that can change although the scenario file does not."""
    recorded = run.recorded()
    promises = (run.section(LIBRARY) or run.section(SYSTEM)).get("promises")
    settings = {name: recorded[name] for name in ("place", "network") if recorded.get(name)}
    if isinstance(promises, dict):
        settings |= {f"the promise {name}": value for name, value in promises.items()}
    return settings


def lacking(scenario: Scenario) -> tuple[str, ...]:
    """Return a warning if the scenario runs stored code from which files with secrets were left out."""
    earlier = adapters.replayed_directory(scenario)
    if earlier is None or not adapters.uses_stored_code(scenario):
        return ()
    files = code_copy.left_out(earlier, "secrets")
    return () if files is None else (f"the stored code lacks these files; supply any that it needs: {files}",)


def withheld(folder: RunFolder) -> tuple[str, ...]:
    """Return a warning if secrets lay among the code that a run stored."""
    files = code_copy.left_out(folder, "secrets")
    return () if files is None else (f"left out of the stored code: {files}",)


def _environment(run: RunFolder) -> dict[str, str]:
    library = run.section(LIBRARY)
    python = {"Python": str(library["python"]).rpartition(".")[0]} if "python" in library else {}
    return {**library.get("packages", {}), **python}


def _without_credentials(requirement: str) -> str:
    return re.sub(r"(https?://)[^/@\s]+@", r"\1", requirement)


def _without_name(version: str, name: str) -> str | None:
    """Return a program's reported version without its first word, if that only repeats the program's name."""
    return f"{version} ".removeprefix(f"{name} ").strip() or None
