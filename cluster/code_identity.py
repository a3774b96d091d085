"""The identity of code under test: name, version, commit and content digest."""

from __future__ import annotations

import hashlib
import os
import subprocess
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Literal, Protocol, runtime_checkable

import msgspec

Kind = Literal["package", "folder", "wheel", "sdist", "program", "image", "file", "server"]

_IGNORED_NAMES = frozenset({".git", ".hg", ".svn", ".tox", ".nox", "__pycache__", "node_modules", "index.sqlite"})
_IGNORED_SUFFIXES = (".egg-info", ".pyc", ".log")
#: A directory with one of these is an environment, a cache or Fencepost's own output, not source code.
_GENERATED_MARKERS = ("pyvenv.cfg", "conda-meta", "harness.log", "finding.json", "journal.jsonl")
_OUTPUT_MARKERS = frozenset({*_GENERATED_MARKERS, "CACHEDIR.TAG"})

#: Replaces `git` in a process that has only a copy of another machine's working tree.
ask_git: Callable[..., str] | None = None


@dataclass(frozen=True, slots=True)
class Subject:
    """The identity of one piece of code under test in a run, such as a library, a server or an image.

    `sha256` is the hex digest of the artefact: a file, a directory's files, or an image ID. `code_sha256` covers the
    installed files of a Python distribution, so it is equal for a folder and the wheel built from it. `modified` means
    that tracked files differed from `commit`. `repo_digests` are an image's names in registries, as NAME@sha256:SUM.
    `layers_sha256` covers an image's layers and settings: the containerd store gives even a cached build a new ID.
    `source_sha256` covers the checkout and the settings that built it: a layer's digest covers its files' times.
    """

    kind: Kind
    name: str
    version: str | None = None
    sha256: str | None = None
    commit: str | None = None
    modified: bool = False
    code_sha256: str | None = None
    repo_digests: tuple[str, ...] = ()
    layers_sha256: str | None = None
    source_sha256: str | None = None

    @staticmethod
    def of_path(kind: Kind, path: Path, name: str | None = None, version: str | None = None) -> Subject:
        """Identify a file or directory by its current content. Raises OSError."""
        return Subject(kind, name or path.name, version, digest(path), *commit_of(path))

    @staticmethod
    def parse(document: object) -> Subject | None:
        """Read the result of `to_dict`. Return None for anything else."""
        try:
            return msgspec.convert(document, Subject)
        except msgspec.ValidationError:
            return None

    def to_dict(self) -> dict[str, Any]:
        return asdict(self)

    @property
    def release(self) -> str:
        """Name and version, such as "mylock 1.1". A server reports both in one string."""
        if self.kind == "server" and self.version:
            return self.version
        return f"{self.name} {self.version}" if self.version else self.name

    @property
    def revision(self) -> str | None:
        """A short identifier that distinguishes builds of one version. None for published packages and servers."""
        content = self.sha256 and f"sha256:{self.sha256[:8]}"
        if self.commit is not None:
            return f"{self.commit[:7]}, modified, {content}" if self.modified else self.commit[:7]
        return None if self.kind in ("package", "server") else content

    @property
    def label(self) -> str:
        return f"{self.release} ({self.revision})" if self.revision else self.release

    def same_code(self, other: Subject) -> bool:
        """Return whether `other` is the same code. Compare digests if both have one, or else names and versions."""
        if self.layers_sha256 and self.layers_sha256 == other.layers_sha256:
            return True
        if self.source_sha256 and self.source_sha256 == other.source_sha256:
            return True
        if self.code_sha256 and other.code_sha256:
            return self.code_sha256 == other.code_sha256
        if self.sha256 and other.sha256:
            return self.sha256 == other.sha256
        return self.release == other.release


@runtime_checkable
class SupportsSubjects(Protocol):
    """A place that can identify the code it runs."""

    def subjects(self) -> Sequence[Subject]:
        """Identify the code under test, most important first. Called before the start and again after the run."""


@runtime_checkable
class SupportsInstalledProgram(Protocol):
    """A place whose nodes run a server that the user has installed on other machines. Its methods raise PlaceError."""

    def installed_program(self) -> Subject | None:
        """Identify the server's program there, except for its version; None if it was not found."""

    def mixed_releases(self) -> str | None:
        """Return a warning if the nodes have different releases."""

    def differences_from(self, artefact: Path) -> str | None:
        """Describe how the nodes' installations differ from this file or directory, if they do. Raises OSError."""


def build_digests(components: Sequence[Subject]) -> tuple[str, str, str]:
    """Return three digests of all the code of a run. The code is unchanged if a stored digest equals any of them.

    The first is the one to store, and identifies an image by its source where that is known. The second takes an
    image's ID for its identity, and the third its layers.
    """

    def identity(part: Subject) -> str:
        return str(part.code_sha256 or part.sha256 or part.version)

    def short(names: Iterable[str]) -> str:
        return hashlib.sha256(" ".join(sorted(set(names))).encode()).hexdigest()[:12]

    parts = without_aliases(components)
    by_source = (part.source_sha256 or part.layers_sha256 or identity(part) for part in parts)
    by_content = (part.layers_sha256 or identity(part) for part in parts)
    return short(by_source), short(map(identity, components)), short(by_content)


def without_aliases(components: Sequence[Subject]) -> list[Subject]:
    """Return the components, except for a server whose version only repeats the names and IDs of its images."""
    images = [part.label for part in components if part.layers_sha256]
    return [part for part in components if part.sha256 or not any(image in part.release for image in images)]


def digest(path: Path) -> str:
    """Return the SHA-256 hex digest of a file, or of a directory's source files. Raises OSError."""
    if path.is_dir():
        return combined((file.relative_to(path).as_posix(), digest(file)) for file in source_files(path))
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def combined(digests: Iterable[tuple[str, str]]) -> str:
    """Return one digest for (file name, digest) pairs: that of their sorted `sha256sum` listing."""
    return hashlib.sha256(os.fsencode("".join(f"{value}  {name}\n" for name, value in sorted(digests)))).hexdigest()


def source_files(folder: Path) -> Iterator[Path]:
    """Yield the files that a build might read. Files ignored by Git count, because generated code is among them."""
    visited: set[str] = set()
    for parent, folders, files in os.walk(folder, followlinks=True):
        real = os.path.realpath(parent)
        if real in visited or (visited and not _OUTPUT_MARKERS.isdisjoint([*folders, *files])):
            folders.clear()
            continue
        visited.add(real)
        folders[:] = sorted(filter(_is_source, folders))
        paths = (Path(parent, name) for name in sorted(filter(_is_source, files)))
        yield from (path for path in paths if os.access(path, os.R_OK) and path.is_file())


def is_generated(folder: Path) -> bool:
    """Return whether a directory is a Python environment or Fencepost's own output."""
    return any(os.path.exists(folder / marker) for marker in _GENERATED_MARKERS)


def _is_source(name: str) -> bool:
    return name not in _IGNORED_NAMES and not name.endswith(_IGNORED_SUFFIXES)


def commit_of(path: Path) -> tuple[str | None, bool]:
    """Return the HEAD commit of the Git repository that tracks `path`, and whether `path` has uncommitted changes.

    The commit is None for an untracked path: a wheel in dist/ may have been built from any revision.
    """
    folder, name = (path, ".") if path.is_dir() else (path.parent, path.name)
    if not git(folder, "ls-files", "--", name) or not (commit := git(folder, "rev-parse", "HEAD")):
        return None, False
    return commit, bool(git(folder, "status", "--porcelain", "--untracked-files=no", "--", name))


def repository_of(path: Path) -> Path | None:
    """Return the root of the Git working tree that contains `path`."""
    path = path.resolve()
    return next((folder for folder in (path, *path.parents) if os.path.exists(folder / ".git")), None)


def git(folder: Path, *arguments: str) -> str:
    """Return the output of a read-only Git command, or "" if it fails or there is no repository."""
    if repository_of(folder) is None:
        return ""
    if ask_git is not None:
        return ask_git(folder, *arguments)
    # Git hooks set these for their own repository, which need not be this one.
    inherited = ("GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE")
    variables = {name: value for name, value in os.environ.items() if name not in inherited}
    command = ["git", "--no-optional-locks", "--literal-pathspecs", "-C", str(folder), *arguments]
    try:
        done = subprocess.run(command, env=variables, capture_output=True, text=True, errors="replace", check=True)
    except (OSError, subprocess.CalledProcessError):
        return ""
    return done.stdout.strip()
