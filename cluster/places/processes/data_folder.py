"""Reads and replaces the contents of a node's data directory."""

from __future__ import annotations

import base64
import shutil
from collections.abc import Mapping
from pathlib import Path

from cluster.errors import PlaceError

#: The maximum base64 size of the data in one message. A node typically has a few megabytes.
ENCODED_BYTES_MAX = 256 * 1024 * 1024


def encode(files: Mapping[str, bytes]) -> dict[str, str]:
    """Encode the contents as base64, for JSON messages."""
    return {name: base64.b64encode(content).decode() for name, content in files.items()}


def decode(files: Mapping[str, str]) -> dict[str, bytes]:
    return {name: base64.b64decode(content) for name, content in files.items()}


def read(folder: Path) -> dict[str, bytes]:
    """Return all files under `folder` by relative path. The node may be running: files that vanish are skipped, and
    each file is read at an arbitrary moment. Raises PlaceError."""
    files: dict[str, bytes] = {}
    try:
        for path in sorted(folder.rglob("*")):
            if path.is_file() and not path.is_symlink():
                try:
                    files[path.relative_to(folder).as_posix()] = path.read_bytes()
                except FileNotFoundError:
                    continue
    except OSError as problem:
        raise PlaceError(f"{folder} could not be read: {problem.strerror}") from problem
    return files


def replace(folder: Path, files: Mapping[str, bytes]) -> None:
    """Replace the contents of `folder` with `files`. Raises PlaceError."""
    try:
        for entry in folder.iterdir():
            if entry.is_dir() and not entry.is_symlink():
                shutil.rmtree(entry)
            else:
                entry.unlink()
        for name, content in files.items():
            path = folder / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)
    except OSError as problem:
        raise PlaceError(f"cannot replace the contents of {folder}: {problem.strerror}") from problem
