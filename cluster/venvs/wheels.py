"""Wheels of the user's own code.

A folder is built into a wheel instead of being installed in editable mode. The code then cannot change during a run,
its metadata is current, and a bug report can include it.
"""

from __future__ import annotations

import hashlib
import shutil
import tarfile
import tempfile
import zipfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from packaging.utils import parse_wheel_filename

from cluster import code_identity
from cluster.code_identity import Subject
from cluster.venvs.cache import key, locked, publish
from cluster.venvs.installer import InstallError, uv
from cluster.venvs.interpreters import Interpreter


@dataclass(frozen=True, slots=True)
class Wheel:
    """A built wheel: its immutable `file` in the cache, and the identity of its source."""

    file: Path
    subject: Subject
    extras: str = ""

    @property
    def is_portable(self) -> bool:
        return self.file.name.endswith("-none-any.whl")

    @property
    def requirement(self) -> str:
        return f"{self.subject.name}{self.extras} @ {self.file.as_uri()}"


def of(source: Path, python: Interpreter, cache: Path, say: Callable[[str], object]) -> Wheel:
    """Return the wheel for the current content of a folder, sdist or wheel. Raises InstallError, OSError."""
    if not source.exists():
        raise InstallError(f"{source} could not be installed: no such file or directory")
    digest = code_identity.digest(source)
    commit, modified = code_identity.commit_of(source)
    # Build backends may derive the version from the commit and its tags.
    tag = code_identity.git(source, "describe", "--tags", "--always") if source.is_dir() else ""
    sent = prebuilt(source).glob("*.whl")  # it may have come without its sources
    entry = cache / "builds" / key(source.name, digest, tag, python, *map(code_identity.digest, sent))
    with locked(cache / "builds" / key(source)), locked(entry):
        if not entry.exists() or not (cache / entry.read_text("utf-8")).is_file():
            with tempfile.TemporaryDirectory(dir=entry.parent) as scratch:
                built = _build(source, python, Path(scratch), say)
                publish(entry, str(_store(built, source, cache)))
        file = cache / entry.read_text("utf-8")
    name, version, _, _ = parse_wheel_filename(file.name)
    members = _members(file)
    code = code_identity.combined(item for item in members.items() if is_code(item[0]))
    kind: code_identity.Kind = "folder" if source.is_dir() else "wheel" if source.suffix == ".whl" else "sdist"
    # A folder is identified by what it builds, so that unrelated files in it do not make it another release.
    identity = code_identity.combined(members.items()) if source.is_dir() else digest
    return Wheel(file, Subject(kind, str(name), str(version), identity, commit, modified, code))


def is_project(path: Path) -> bool:
    return any((path / name).is_file() for name in ("pyproject.toml", "setup.py"))


def is_distribution(path: Path) -> bool:
    """Return whether a file is a wheel or a Python source archive."""
    if path.suffix == ".whl":
        return True
    try:
        if path.suffix == ".zip":
            with zipfile.ZipFile(path) as archive:
                names = archive.namelist()
        else:
            with tarfile.open(path, "r:gz") as tar:
                names = tar.getnames()
    except (OSError, EOFError, tarfile.TarError, zipfile.BadZipFile):
        return False
    return any(Path(name).parts[1:] in (("pyproject.toml",), ("setup.py",)) for name in names)


def is_code(member: str) -> bool:
    """Return whether a file of a distribution is code or data, rather than build-dependent metadata or bytecode."""
    return not member.partition("/")[0].endswith((".dist-info", ".egg-info", "..")) and not member.endswith(".pyc")


def prebuilt(source: Path) -> Path:
    """Return the directory for the wheel that another machine has built from `source`. A copy has no Git history."""
    return source.with_name(f".{source.name}.fencepost-wheel")


def _build(source: Path, python: Interpreter, scratch: Path, say: Callable[[str], object]) -> Path:
    if built := source if source.suffix == ".whl" else next(prebuilt(source).glob("*.whl"), None):
        return Path(shutil.copyfile(built, scratch / built.name))
    say(f"building {source}")
    # setuptools' automatic discovery takes a store in the project for a package: it refuses to build, or includes it.
    stores = _stores(source) if source.is_dir() else set()
    try:
        built = _run_backend(source, python, scratch / "first", source)
        if stores.isdisjoint(member.partition("/")[0] for member in _members(built)):
            return built
    except InstallError:
        if not stores:
            raise
    copy = scratch / "copy" / source.name
    copy.mkdir(parents=True)
    for name in (file.relative_to(source) for file in code_identity.source_files(source)):
        if name.parts[0] not in stores:
            (copy / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source / name, copy / name)
    if (source / ".git").exists():  # the version may come from Git
        (copy / ".git").symlink_to(source.absolute() / ".git")
    return _run_backend(copy, python, scratch / "second", source)


def _stores(project: Path) -> set[str]:
    """Return the project's top-level directories that hold Fencepost's runs or audits and no Python modules."""
    runs = (file for depth in (3, 4, 5) for file in project.glob(f"{'*/' * depth}harness.log"))
    names = {file.relative_to(project).parts[0] for file in runs}
    return {name for name in names if all(file.suffix != ".py" for file in code_identity.source_files(project / name))}


def _run_backend(source: Path, python: Interpreter, scratch: Path, original: Path) -> Path:
    scratch.mkdir()
    # setuptools would otherwise package stale files that an earlier build left in the project's build/ directory.
    settings = scratch / "setuptools.cfg"
    base = str(scratch).replace("%", "%%")
    settings.write_text(f"[build]\nbuild_base = {base}/build\n", encoding="utf-8")
    earlier = _metadata_directories(source)
    try:
        uv(
            ["build", "--wheel", "--python", python.path, "--out-dir", scratch, source],
            f"{original} could not be built",
            extra={"DIST_EXTRA_CONFIG": str(settings)},
        )
    finally:
        for left in _metadata_directories(source) - earlier:
            shutil.rmtree(left, ignore_errors=True)
    return next(scratch.glob("*.whl"))


def _metadata_directories(project: Path) -> set[Path]:
    """Return the directories that setuptools leaves in a project that it builds."""
    return {*project.glob("*.egg-info"), *project.glob("*/*.egg-info")}


def _store(built: Path, source: Path, cache: Path) -> Path:
    """Move a wheel into the cache and return its relative path. Builds with equal content share one file."""
    try:
        parse_wheel_filename(built.name)
        content = code_identity.combined(_members(built).items())
    except (ValueError, zipfile.BadZipFile) as problem:
        raise InstallError(f"{source} is not a valid wheel: {problem}") from None
    relative = Path("wheels", key(content, code_identity.digest(built) if source.suffix == ".whl" else ""), built.name)
    if not (cache / relative).exists():
        (cache / relative).parent.mkdir(parents=True, exist_ok=True)
        built.replace(cache / relative)
    return relative


def _members(wheel: Path) -> dict[str, str]:
    with zipfile.ZipFile(wheel) as archive:
        files = (member for member in archive.infolist() if not member.is_dir())
        return {member.filename: hashlib.sha256(archive.read(member)).hexdigest() for member in files}
