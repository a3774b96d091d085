"""Resolution of requirements to exact versions."""

from __future__ import annotations

import functools
import os
import re
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from cluster import code_identity
from cluster.pip_requirements import normalized_name, with_absolute_path
from cluster.venvs import interpreters
from cluster.venvs.cache import key, locked, publish
from cluster.venvs.installer import InstallError, index_settings, uv
from cluster.venvs.interpreters import Interpreter

#: How long the indirect dependencies of pinned requirements are reused before the index is asked again.
REUSE_S = 20 * 3600
_STARTED = time.time()
_PINNED = re.compile(r"==\s*[^*;,\s]+\s*(;|$)| @ file:|@[0-9a-f]{40}\b")


def resolve(
    requirements: Sequence[str],
    implicit: Sequence[str],
    pins: Sequence[str],
    python: Interpreter,
    cache: Path,
    say: Callable[[str], object],
) -> tuple[str, ...]:
    """Resolve `requirements` and their dependencies to exact versions. Raises InstallError, OSError.

    The versions in `pins` are kept unless a requirement excludes them. Results are cached, but a requirement without an
    exact version is looked up again once per Fencepost command. `implicit` are extra packages to install; like indirect
    dependencies, they do not trigger that lookup.
    """
    if not requirements:
        return ()
    entry = cache / "resolutions" / key(sorted(requirements), sorted(pins), python, sources())
    floating = [requirement for requirement in requirements if not _PINNED.search(requirement)]
    with locked(entry):
        if not entry.exists() or entry.stat().st_mtime < (_STARTED if floating else time.time() - REUSE_S):
            failure = f"{', '.join(requirements)} could not be installed on Python {python.version}"
            try:
                publish(entry, _compile([*requirements, *implicit], pins, python, _refresh(floating), failure))
            except InstallError as problem:
                if not entry.exists():
                    raise
                say(f"reusing the versions resolved earlier, because the lookup failed: {problem}")
                entry.touch()
        return tuple(entry.read_text("utf-8").splitlines())


def sources() -> list[object]:
    """Return the index URLs and the change times of the find-links files, as part of a cache key."""
    indexes = map(
        {**os.environ, **index_settings()}.get, ("UV_INDEX_URL", "UV_EXTRA_INDEX_URL", "UV_INDEX", "UV_DEFAULT_INDEX")
    )
    return [*indexes, *((file, file.stat().st_ctime_ns) for file in linked_files())]


def contents(resolved: Sequence[str], python: Interpreter, cache: Path) -> list[str]:
    """Return the digests of the requirements that name a path or URL, whose content can change under the same name.

    Raises InstallError, OSError.
    """
    digests = []
    for line in resolved:
        if " @ file:" in line and cache.as_uri() not in line:
            digests.append(code_identity.digest(Path(with_absolute_path(line.partition(" @ ")[2], cache))))
        elif re.search(r" @ https?://", line) and "#sha256=" not in line:
            digests.append(_downloaded(line, python))
    return digests


@functools.cache
def _downloaded(requirement: str, python: Interpreter) -> str:
    options = ["--no-deps", "--no-cache", "--generate-hashes"]
    return _compile([requirement], (), python, options, f"{normalized_name(requirement)} could not be downloaded")


def linked_files() -> list[Path]:
    """Return the package files in the local directories that UV_FIND_LINKS lists.

    Unlike files on a package index, they can change while keeping their name.
    """
    links = (link.removeprefix("file://") for link in index_settings().get("UV_FIND_LINKS", "").split(","))
    return sorted(file for link in links if os.path.isdir(link) for file in Path(link).iterdir() if file.is_file())


def newest(package: str) -> str:
    """Return the newest version of a package for Fencepost's own Python. Raises InstallError."""
    options = ["--no-deps", *_refresh([package])]
    resolved = _compile([package], (), interpreters.find(None), options, f"{package} could not be looked up")
    return resolved.partition("==")[2].strip()


def _refresh(requirements: Sequence[str]) -> list[str]:
    if "UV_OFFLINE" in index_settings():
        return []
    return [f"--refresh-package={name}" for name in map(normalized_name, requirements) if re.fullmatch(r"[\w-]+", name)]


def _compile(wanted: Sequence[str], pins: Sequence[str], python: Interpreter, options: list[str], failure: str) -> str:
    with tempfile.TemporaryDirectory() as scratch:
        output = Path(scratch, "requirements.txt")
        output.write_text("\n".join(pins), encoding="utf-8")  # uv prefers the versions in an existing output file
        command = ["pip", "compile", "-", "--quiet", "--no-header", "--no-annotate", "--python", python.path]
        uv([*command, *options, "--output-file", output], failure, "\n".join(wanted))
        return output.read_text("utf-8")
