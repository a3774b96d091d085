"""Packs what a scenario reads on this machine, for a worker that has none of it.

Dask's connections are not encrypted by default, so secrets stay here: private keys, files of passwords, and secret
variables. A worker needs its own, under the same paths and names. A password that is written into the code or into a
file that the containers mount goes along, because nothing could run without that file. What Git ignores stays here too,
unless the user has named it.
"""

from __future__ import annotations

import os
import re
import zipfile
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from cluster import code_identity, redaction, secret_forms
from cluster.venvs import project_settings, wheels
from fencepost.basics import secret_files
from fencepost.scenario import Scenario, container_replay
from fencepost.workers.remote import inputs, settings
from fencepost.workers.worker_pools import EngineError

#: Every task gets the whole project through the scheduler's memory.
BYTES_MAX = 250_000_000

_VARIABLES_FILE = re.compile(r".*\.env|\.env\..*")


class File(NamedTuple):
    content: bytes
    mode: int
    #: Docker's build cache and an image's layers depend on it.
    modified_ns: int

    @staticmethod
    def read(path: Path) -> File:
        status = path.stat()
        return File(path.read_bytes(), status.st_mode & 0o777, status.st_mtime_ns)

    def write(self, path: Path) -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)  # it may be read-only, or linked to another
        path.write_bytes(self.content)
        path.chmod(self.mode)
        os.utime(path, ns=(self.modified_ns, self.modified_ns))


@dataclass
class Project:
    """The files, by their absolute paths on this machine, and the environment that a scenario needs."""

    directory: Path
    import_path: list[Path]
    #: Those of `import_path` that are found through PYTHONPATH.
    python_path: list[Path]
    shipped: Path = inputs.SHIPPED
    files: dict[Path, File] = field(default_factory=dict)
    folders: set[Path] = field(default_factory=set)
    #: The target of each symbolic link, as it is written.
    links: dict[Path, str] = field(default_factory=dict)
    #: The files that stay here, for which a worker uses its own copies.
    withheld: set[Path] = field(default_factory=set)
    #: Those that a worker must have, each with its `settings.digest` unless it has nothing but a secret.
    required_secrets: dict[Path, str | None] = field(default_factory=dict)
    variables: dict[str, str] = field(default_factory=dict)
    #: Those of which a worker needs its own: secrets, and paths of this machine.
    secret_variables: set[str] = field(default_factory=set)

    @staticmethod
    def of(scenario: Scenario) -> Project:
        """Read the scenario's project. Raises EngineError if it is too large, PlaceError and OSError."""
        homes = inputs.import_path(scenario)
        listed = {Path(entry).resolve() for entry in os.environ.get("PYTHONPATH", "").split(os.pathsep) if entry}
        project = Project(Path.cwd(), homes, [home for home in homes if home in listed])
        passwords = [Path(scenario.auth.password_file)] if scenario.auth.password_file else []
        packer = _Packer(project, passwords)
        packer.add(Path.cwd())
        packages = inputs.local_packages(scenario)
        # uv reads the sources of a project with its settings, to resolve its dependencies.
        is_resolved_by_uv = project_settings.uv_root(packages) is not None
        built = []
        for source, wheel in packages.items():
            # A build may take its version and its files from Git, which the worker does not have.
            is_sent = wheel.is_portable and secret_files.suspicious_content(wheel.file) is None
            if is_sent:
                project.files[wheels.prebuilt(source.resolve()) / wheel.file.name] = File.read(wheel.file)
            if is_sent and not is_resolved_by_uv:
                built.append(source.resolve())
                packer.add_required(inputs.Input(source))
            else:
                packer.add_required(inputs.Input.of(source)._replace(named=_packed(source, wheel.file)))
        for needed in inputs.required(scenario, built):
            packer.add_required(needed)
        for file in inputs.mentioned(scenario, packages):
            packer.demand(packer.add(file))
        for file in inputs.optional(scenario):
            packer.add(file)
        for name in inputs.variables(scenario, packages):
            value = os.environ[name]
            if _stays_here(name, value, scenario):
                project.secret_variables.add(name)
            else:
                project.variables[name] = value
                if os.path.isfile(value):
                    packer.demand(packer.add(Path(value)))
        return project


def _packed(source: Path, wheel: Path) -> list[Path]:
    """Return the files of a package's directory that its wheel contains. Git may ignore generated ones."""
    with zipfile.ZipFile(wheel) as archive:
        members = tuple(f"/{name}" for name in archive.namelist())
    return [file for file in code_identity.source_files(source) if file.as_posix().endswith(members)]


class _Packer:
    def __init__(self, project: Project, password_files: list[Path]) -> None:
        self._project = project
        self._password_files = password_files
        self._bytes = 0

    def add_required(self, needed: inputs.Input) -> None:
        self.demand(real := self.add(needed.path, is_required=True))
        if (repository := code_identity.repository_of(real)) is not None:
            self._project.folders.add(repository / ".git")  # replays find the working copy by its place in there
        seen = [self.add(path, is_required=True) for path in needed.named]
        if real.is_dir():
            is_ignored = inputs.ignored_in(needed.path)
            for path in needed.others:
                is_code = path.suffix in inputs.CODE
                if needed.sees_all and path.suffix not in (".pyc", ".log"):
                    seen.append(self.add(path, is_required=is_code, is_ignored=is_ignored(path)))
                elif not is_ignored(path):
                    self.add(path, is_required=is_code)
        for file in self._project.withheld.intersection(seen):
            # A service fails without a key that it needs, but may start without its settings.
            if secret_files.suspicion(file) != secret_files.PRIVATE_KEY:
                self.demand(file)

    def demand(self, file: Path) -> None:
        """Accept only workers that have their own copy of a file, if it is withheld."""
        if file in self._project.withheld:
            reason = secret_files.suspicion(file, self._password_files)
            has_settings = reason in (None, secret_files.HAS_LITERAL) or _VARIABLES_FILE.fullmatch(file.name)
            self._project.required_secrets[file] = settings.digest(file) if has_settings else None

    def add(self, path: Path, *, is_required: bool = False, is_ignored: bool = False) -> Path:
        """Add a file or an empty directory, and the links on the way to it. Return its real path."""
        project, real = self._project, self._follow(path.absolute())
        if real.is_dir():
            project.folders.add(real)
        elif real.is_file() and real not in project.files and os.access(real, os.R_OK):
            if is_ignored or self._is_withheld(path, is_required=is_required):
                project.withheld.add(real)
                return real
            self._bytes += real.stat().st_size
            if self._bytes > BYTES_MAX:
                remedy = "list what no run needs in .gitignore, or for an image in .dockerignore"
                raise EngineError(f"with {path}, the project exceeds {BYTES_MAX // 10**6} MB: {remedy}")
            project.files[real] = File.read(real)
            project.withheld.discard(real)
            project.required_secrets.pop(real, None)
        return real

    def _follow(self, path: Path) -> Path:
        """Return the real path, and record the links and directories that lead there."""
        real = Path(path.anchor)
        for part in path.parts[1:]:
            if part == "..":
                self._project.folders.add(real)
                real = real.parent
            elif (real / part).is_symlink():
                target = self._project.links[real / part] = os.readlink(real / part)
                real = self._follow(real / target) if (real / part).exists() else real / part
            else:
                real /= part
        return real

    def _is_withheld(self, file: Path, *, is_required: bool) -> bool:
        reason = secret_files.suspicion(file, self._password_files)
        if reason == secret_files.PASSWORD_FILE and _VARIABLES_FILE.fullmatch(file.name):
            text = file.read_text(errors="replace")  # most have only settings, such as an image's tag
            return any(secret_forms.in_command(text)) or secret_files.suspicious_content(file) is not None
        is_written_into = reason in (secret_files.HAS_LITERAL, secret_files.HAS_PASSWORD)
        return reason is not None and not (is_required and is_written_into)


def _stays_here(name: str, value: str, scenario: Scenario) -> bool:
    if scenario.deployment is not None and name in dict(scenario.deployment.variables):
        return False  # it is stored with the scenario
    is_of_containers = scenario.deployment is not None and name in container_replay.set_variables(scenario.deployment)
    if os.path.isabs(value) and os.path.exists(value) and not is_of_containers:
        return True
    return any(secret_forms.in_variable(name, value)) or redaction.redact(value) != value
