"""Atomic file writes and tolerant JSON reads."""

from __future__ import annotations

import contextlib
import errno
import json
import os
from pathlib import Path
from typing import Any

import msgspec

#: The errors for a full disk or an exceeded quota.
DISK_FULL_ERRORS = (errno.ENOSPC, errno.EDQUOT)


def document(path: Path) -> dict[str, Any]:
    """Return the JSON object in a file, or {} if the file is missing or holds anything else."""
    try:
        found = json.loads(path.read_text(encoding="utf-8"))
    except (OSError, ValueError, RecursionError):
        return {}
    return found if isinstance(found, dict) else {}


def write_json(path: Path, document: Any) -> None:
    try:  # `json` is several times slower when it indents
        text = msgspec.json.format(json.dumps(document, ensure_ascii=False), indent=2)
    except (msgspec.DecodeError, UnicodeEncodeError):  # infinity, or a lone surrogate
        text = json.dumps(document, indent=2, ensure_ascii=False)
    write_text(path, text + "\n")


def write_text(path: Path, text: str) -> None:
    """Write a file atomically. Links and special files, such as /dev/stdout or a pipe, are written directly."""
    if path.is_symlink() or (path.exists() and not path.is_file()):
        with path.open("w", encoding="utf-8", errors="backslashreplace") as file:
            file.write(text)
        return
    # A file from `tempfile` would need its mode set from the umask, and reading that changes it for other threads.
    temporary = path.with_name(f".{path.name}-{os.urandom(4).hex()}")
    handle = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL | getattr(os, "O_BINARY", 0), 0o666)
    try:
        # A key can contain a lone surrogate, which UTF-8 cannot encode.
        with os.fdopen(handle, "w", encoding="utf-8", errors="backslashreplace") as file:
            file.write(text)
        os.replace(temporary, path)
    except BaseException:
        with contextlib.suppress(OSError):
            os.unlink(temporary)
        raise


def unwritable(path: Path, problem: OSError) -> str:
    """Return the message for a failed write to the store. It adds the path, which the OS error often lacks."""
    return f"the store cannot be written: {path}: {problem.strerror or problem}"


def has_earlier_output(path: Path) -> bool:
    """Return whether `path` is a file that an earlier command filled. Raises OSError."""
    # /dev/stdout can lead to a regular file, and an empty file is no report.
    return path.is_file() and path.stat().st_size > 0 and not os.path.abspath(path).startswith(("/dev/", "/proc/"))
