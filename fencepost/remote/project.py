"""Packs what a scenario reads on this machine, for a worker that has none of it.

Dask's connections are not encrypted by default, so secrets stay here: private keys, files of passwords, and secret
variables. A worker needs its own, under the same paths and names. A password that is written into the code or into a
file that the containers mount goes along, because nothing could run without that file.
"""

from __future__ import annotations

import os
import re
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from cluster import code_identity, redaction, secret_forms
from cluster.venvs import wheels
from fencepost import secret_files
from fencepost.remote import inputs
from fencepost.scenario import Scenario
from fencepost.worker_pools import EngineError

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
    #: The files with secrets, and those of them without which nothing can run.
    withheld: set[Path] = field(default_factory=set)
    required_secrets: set[Path] = field(default_factory=set)
    variables: dict[str, str] = field(default_factory=dict)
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
        for needed in inputs.required(scenario):
            packer.add_required(needed)
        for file in inputs.optional(scenario):
            packer.add(file)
        for source, wheel in inputs.local_packages(scenario).items():
            packer.add_required(inputs.Input.of(source))  # it may be the dependency of another
            # A build may take its version and its files from Git, which the worker does not have.
            if wheel.is_portable and secret_files.suspicious_content(wheel.file) is None:
                project.files[wheels.prebuilt(source.resolve()) / wheel.file.name] = File.read(wheel.file)
        for name in inputs.variables(scenario):
            if _is_secret(name, value := os.environ[name], scenario):
                project.secret_variables.add(name)
            else:
                project.variables[name] = value
        return project


class _Packer:
    def __init__(self, project: Project, password_files: list[Path]) -> None:
        self._project = project
        self._password_files = password_files
        self._bytes = 0

    def add_required(self, needed: inputs.Input) -> None:
        real = self.add(needed.path, is_required=True)
        if real in self._project.withheld:
            self._project.required_secrets.add(real)
        if (repository := code_identity.repository_of(real)) is not None:
            self._project.folders.add(repository / ".git")  # replays find the working copy by its place in there
        for path in needed.files:
            self.add(path, is_required=True)
            if self._bytes > BYTES_MAX:
                remedy = "leave out what the run does not need, as with a .dockerignore, or put it into an image"
                raise EngineError(f"with {needed.path}, the project exceeds {BYTES_MAX // 10**6} MB: {remedy}")

    def add(self, path: Path, *, is_required: bool = False) -> Path:
        """Add a file or an empty directory, and the links on the way to it. Return its real path."""
        project, real = self._project, self._follow(path.absolute())
        if real.is_dir():
            project.folders.add(real)
        elif real.is_file() and real not in project.files and os.access(real, os.R_OK):
            if self._is_withheld(path, is_required=is_required):
                project.withheld.add(real)
            else:
                project.files[real] = File.read(real)
                self._bytes += len(project.files[real].content)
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


def _is_secret(name: str, value: str, scenario: Scenario) -> bool:
    if scenario.deployment is not None and name in dict(scenario.deployment.variables):
        return False  # it is stored with the scenario
    return any(secret_forms.in_variable(name, value)) or redaction.redact(value) != value
