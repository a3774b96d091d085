"""A worker's copy of another machine's project, in which each path is the original one with a prefix.

Builds are cached by their paths, so a worker numbers its mirrors and uses the first one that is free.
"""

from __future__ import annotations

import contextlib
import io
import itertools
import os
import pickle
import shutil
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, TypeVar

from cluster import registry, venvs
from fencepost.scenario import Scenario
from fencepost.workers.remote import inputs
from fencepost.workers.remote.project import File, Project

with contextlib.suppress(ImportError):  # POSIX only, as workers are
    import fcntl

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Mirror:
    root: Path
    project: Project

    def path(self, original: Path) -> Path:
        """Return the path here of a path on the project's machine. A relative one stays as it is."""
        if original.is_relative_to(self.project.shipped):
            return inputs.SHIPPED / original.relative_to(self.project.shipped)
        return self.root.joinpath(*original.parts[1:]) if original.is_absolute() else original

    def moved(self, value: T) -> T:
        """Return a copy of a value from the project's machine, with all its paths and scenarios pointing here."""
        _Mover(self, data := io.BytesIO()).dump(value)
        copy: T = pickle.loads(data.getvalue())
        return copy

    def unpack(self) -> None:
        """Write the project, with this machine's own copies of its secret files. Raises OSError."""
        project = self.project
        for folder in project.folders:
            self.path(folder).mkdir(parents=True, exist_ok=True)
        for path, file in project.files.items():
            file.write(self.path(path))
        for path in project.withheld:
            with contextlib.suppress(OSError):
                File.read(path).write(self.path(path))  # a link would lead nowhere in a container
        for link, target in project.links.items():
            self.path(link).parent.mkdir(parents=True, exist_ok=True)
            self.path(link).symlink_to(self.path(Path(target)))

    def enter(self) -> None:
        """Give this process the working directory, the variables and the import path that the project had."""
        os.chdir(directory := self.path(self.project.directory))
        os.environ.update(self.project.variables, PWD=str(directory))
        if entries := [str(self.path(entry)) for entry in self.project.python_path]:
            os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, (*entries, os.environ.get("PYTHONPATH"))))
        registry.extend_import_path(*map(self.path, self.project.import_path))

    def missing_secrets(self) -> list[Path]:
        return sorted(path for path in self.project.withheld if not self.path(path).exists())


@contextlib.contextmanager
def created(project: Project) -> Iterator[Mirror]:
    """Yield an empty mirror for a project, and delete it afterwards. Raises OSError."""
    parent = venvs.cache_folder() / "projects"
    parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    for number in itertools.count(1):
        root = parent.resolve() / f"mirror-{number}.d"
        with root.with_suffix(".lock").open("w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                continue
            shutil.rmtree(root, ignore_errors=True)  # a task that was killed has left it
            if root.exists():  # a container has written files there that this user cannot delete
                continue
            try:
                yield Mirror(root, project)
            finally:
                shutil.rmtree(root, ignore_errors=True)
            return


class _Mover(pickle.Pickler):
    def __init__(self, mirror: Mirror, file: io.BytesIO) -> None:
        super().__init__(file)
        self._mirror = mirror

    def reducer_override(self, value: object) -> Any:
        if isinstance(value, Path):
            return Path, (str(self._mirror.path(value)),)
        if isinstance(value, Scenario):
            return self._scenario(value).__reduce_ex__(pickle.DEFAULT_PROTOCOL)
        return NotImplemented

    def _scenario(self, scenario: Scenario) -> Scenario:
        """Return the scenario with the paths moved that it holds as text."""
        names = "library", "hosts", "subject", "server_version"
        moved: dict[str, Any] = {name: self._text(value) for name in names if (value := getattr(scenario, name))}
        if deployment := scenario.deployment:
            moved["deployment"] = replace(deployment, files=tuple(map(self._text, deployment.files)))
        return replace(scenario.with_credential_paths(self._text), **moved)

    def _text(self, value: str) -> str:
        return str(self._mirror.path(Path(value))) if os.path.isabs(value) else value
