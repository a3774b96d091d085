"""Takes a project's dependencies from where its own tools would take them.

A wheel's metadata has only the names of its dependencies. The project may take them from a path, a repository or a
private index, and the same name on the public index is other code. So uv resolves a project that has uv settings, in
its own directory, before any name is looked up elsewhere. Indexes that only another tool understands are refused.
"""

from __future__ import annotations

import glob
import os
import tempfile
import tomllib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from cluster.pip_requirements import is_folder, normalized_name, split_extras
from cluster.venvs.installer import InstallError, index_settings, uv
from cluster.venvs.interpreters import Interpreter

_INDEX_KEYS = frozenset({"index", "index-url", "extra-index-url", "find-links"})
_PUBLIC_INDEX = "https://pypi.org/simple"


class Resolution(NamedTuple):
    """Exact `requirements`, local `paths` to install, and uv's `options` that name the project's indexes."""

    requirements: tuple[str, ...]
    paths: tuple[str, ...]
    options: tuple[str, ...]


def uv_root(folders: Iterable[Path]) -> Path | None:
    """Return the directory whose uv settings apply to these project folders, or None. Raises InstallError."""
    roots = []
    for folder in filter(Path.is_dir, folders):
        _refuse_foreign_indexes(folder)
        # A workspace's members inherit its settings.
        workspaces = (parent for parent in folder.parents if _is_member(folder, parent))
        root = next(workspaces, folder)
        if _settings(root) or _settings(folder) or (root / "uv.lock").is_file():
            roots.append(root)
    with_indexes = list(dict.fromkeys(root for root in roots if _INDEX_KEYS & _settings(root).keys()))
    if len({repr([_settings(root).get(key) for key in sorted(_INDEX_KEYS)]) for root in with_indexes}) > 1:
        raise InstallError(f"{' and '.join(map(str, with_indexes))} declare different indexes; list one in `packages`")
    return next(iter(with_indexes or roots), None)


def resolve(root: Path, wanted: Sequence[str], pins: Sequence[str], python: Interpreter) -> Resolution:
    """Resolve `wanted` with the settings of `root`, preferring `pins` and then its uv.lock. Raises InstallError.

    Nothing is written into the project.
    """
    preferred = {one["name"]: one.get("version") for one in _toml(root / "uv.lock").get("package", ())}
    preferred |= {normalized_name(pin): pin.partition("==")[2] for pin in pins if "==" in pin}
    failure = f"the dependencies of {root} could not be resolved on Python {python.version}"
    with tempfile.TemporaryDirectory() as scratch:
        versions, locations = Path(scratch, "requirements.txt"), Path(scratch, "pylock.toml")
        versions.write_text("".join(f"{name}=={one}\n" for name, one in preferred.items() if one), encoding="utf-8")
        command = ["pip", "compile", "-", "--directory", str(root), "--quiet", "--no-annotate", "--python", python.path]
        # uv would prefer the default index of pip's configuration, which `uv sync` does not read.
        indexes = _settings(root).get("index", ())
        defaults = [_settings(root).get("index-url"), *(index["url"] for index in indexes if index.get("default"))]
        default = os.environ.get("UV_INDEX_URL") or next(filter(None, defaults), None)
        extra = {"UV_INDEX_URL": default} if default else {}
        # Only the first format takes preferences, and only the second says where each package comes from.
        uv([*command, "--output-file", versions], failure, "\n".join(wanted), extra)
        exact = [line for line in versions.read_text("utf-8").splitlines() if line[:1].isalnum() and "==" in line]
        versions.write_text("\n".join(exact), encoding="utf-8")
        uv([*command, "--constraints", versions, "--output-file", locations], failure, "\n".join(wanted), extra)
        packages = _toml(locations).get("packages", ())
        paths = {one["name"]: path for one in packages if (path := _local_path(one, Path(scratch)))}
        settings = [_settings(folder) for folder in (root, *map(Path, paths.values()))]
        by_url = any(_INDEX_KEYS & one.keys() for one in settings)
        lines = [_requirement(one, Path(scratch), by_url=by_url) for one in packages if one["name"] not in paths]
    return Resolution(tuple(lines), tuple(paths.values()), tuple(_index_options(settings)))


def recorded(wanted: Sequence[str], pins: Sequence[str]) -> Resolution:
    """Return where an earlier run found the dependencies of the wheels in `wanted`, which have lost their sources."""
    if not any(_is_wheel(one) for one in wanted):
        return Resolution((), (), ())
    named = {_name(one) for one in wanted}
    others = [pin for pin in pins if _name(pin) not in named]
    urls = (pin for pin in others if " @ " in pin and " @ file:" not in pin)
    return Resolution(tuple(urls), tuple(filter(_is_wheel, others)), ())


def _is_wheel(requirement: str) -> bool:
    return is_folder(requirement) and split_extras(requirement)[0].endswith(".whl")


def _name(requirement: str) -> str:
    return normalized_name(Path(requirement).name.partition("-")[0] if _is_wheel(requirement) else requirement)


def _local_path(package: Mapping[str, Any], base: Path) -> str | None:
    path = (package.get("directory") or package.get("archive") or {}).get("path")
    return None if path is None else os.path.normpath(base / path)


def _requirement(package: Mapping[str, Any], base: Path, *, by_url: bool) -> str:
    """Return a requirement that installs this very package without the project's settings."""
    name = package["name"]
    if (vcs := package.get("vcs")) is not None:
        inner = f"#subdirectory={vcs['subdirectory']}" if vcs.get("subdirectory") else ""
        return f"{name} @ {vcs['type']}+{vcs['url']}@{vcs['commit-id']}{inner}"
    if "archive" not in package and not by_url:
        return f"{name}=={package['version']}"
    file = package.get("archive") or next(iter(package.get("wheels", ())), None) or package["sdist"]
    parts = {"sha256": file.get("hashes", {}).get("sha256"), "subdirectory": file.get("subdirectory")}
    fragment = "&".join(f"{key}={value}" for key, value in parts.items() if value)
    url = file.get("url") or Path(os.path.normpath(base / file["path"])).as_uri()
    return f"{name} @ {url}" + (f"#{fragment}" if fragment else "")


def _index_options(settings: Iterable[Mapping[str, Any]]) -> Iterator[str]:
    """Yield the options by which uv finds the credentials of these indexes."""
    for index in (index for one in settings for index in one.get("index", ())):
        if index["url"].startswith(("http://", "https://")):
            yield "--index=" + "=".join(filter(None, (index.get("name"), index["url"])))


def _refuse_foreign_indexes(folder: Path) -> None:
    tools = _toml(folder / "pyproject.toml").get("tool", {})
    variables = {**os.environ, **index_settings()}
    known = " ".join(
        variables.get(f"UV_{name}", "") for name in ("INDEX_URL", "EXTRA_INDEX_URL", "INDEX", "DEFAULT_INDEX")
    )
    known += f" {_PUBLIC_INDEX} {_settings(folder)}"
    for tool in ("poetry", "pdm"):
        for source in tools.get(tool, {}).get("source", ()):
            if source.get("url", "").partition("://")[2].rpartition("@")[2].rstrip("/") not in known:
                raise InstallError(
                    f"{folder} takes packages from the index {source.get('name')!r} in [[tool.{tool}.source]], which uv"
                    " does not read. Set UV_INDEX to its URL, or run in the project's own environment with"
                    " `version: installed`"
                )


def _is_member(folder: Path, root: Path) -> bool:
    workspace = _toml(root / "pyproject.toml").get("tool", {}).get("uv", {}).get("workspace", {})
    members, excluded = (
        {path for one in workspace.get(key, ()) for path in map(Path, glob.glob(f"{glob.escape(str(root))}/{one}"))}
        for key in ("members", "exclude")
    )
    return folder in members - excluded


def _settings(folder: Path) -> dict[str, Any]:
    return {**_toml(folder / "pyproject.toml").get("tool", {}).get("uv", {}), **_toml(folder / "uv.toml")}


def _toml(file: Path) -> dict[str, Any]:
    try:
        return tomllib.loads(file.read_text("utf-8-sig"))
    except (FileNotFoundError, NotADirectoryError, PermissionError):
        return {}
    except (tomllib.TOMLDecodeError, UnicodeError) as problem:
        raise InstallError(f"{file} is not valid TOML: {problem}") from None
