"""Atomic file writes, which mask secrets, and tolerant JSON reads."""

from __future__ import annotations

import contextlib
import errno
import itertools
import json
import os
import shutil
from pathlib import Path
from typing import Any

import msgspec

from cluster import redaction
from fencepost.basics import audit_folder

#: The errors for a full disk or an exceeded quota.
DISK_FULL_ERRORS = (errno.ENOSPC, errno.EDQUOT)
UNWRITABLE = "the store cannot be written"
MASKED_NOTE = "# Secrets were replaced with ***. Put back any that a replay needs.\n"


def document(path: Path) -> dict[str, Any]:
    """Return the JSON object in a file, or {} if the file is missing or holds anything else."""
    try:
        found = json.loads(path.read_text(encoding="utf-8"))
    except (OSError, ValueError, RecursionError):
        return {}
    return found if isinstance(found, dict) else {}


def masked_json(document: Any) -> str:
    """Return a document as one line of JSON, with its secrets masked."""
    text = json.dumps(document, ensure_ascii=False)
    if redaction.mask(text) == text:
        return text
    return json.dumps(redaction.mask_document(document), ensure_ascii=False)


def write_json(path: Path, document: Any) -> None:
    text = masked_json(document)
    try:  # `json` is several times slower when it indents
        text = msgspec.json.format(text, indent=2)
    except (msgspec.DecodeError, UnicodeEncodeError):  # infinity, or a lone surrogate
        text = json.dumps(json.loads(text), indent=2, ensure_ascii=False)
    _write(path, text + "\n")


def write_text(path: Path, text: str) -> None:
    """Write a file atomically, with its secrets masked."""
    _write(path, _masked_yaml(text) if path.suffix in (".yaml", ".yml") else redaction.mask(text))


def _masked_yaml(text: str) -> str:
    """Mask the strings of a scenario or a Compose file. A mask without quotes would be an alias in YAML."""
    if redaction.mask(text, runnable=True) == text:
        return text
    import yaml

    heading = "".join(itertools.takewhile(lambda line: line.startswith("#"), text.splitlines(keepends=True)))
    content = redaction.mask_document(yaml.safe_load(text), runnable=True)
    return redaction.mask(heading) + MASKED_NOTE + yaml.safe_dump(content, sort_keys=False, allow_unicode=True)


def _write(path: Path, text: str) -> None:
    """Write a file atomically. Links and special files, such as /dev/stdout or a pipe, are written directly."""
    audit_folder.expect_outside(path)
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


def is_unwritable(path: Path, problem: OSError) -> bool:
    """Return whether an error means that the directory `path` cannot be written, and not that a file is missing."""
    return not isinstance(problem, FileNotFoundError) or not path.is_dir()


def unwritable(path: Path, problem: OSError) -> str:
    """Return the message for a failed write to the store. It adds the path, which the OS error often lacks."""
    return f"{UNWRITABLE}: {path}: {problem.strerror or problem}"


def has_earlier_output(path: Path) -> bool:
    """Return whether `path` is a file that an earlier command filled. Raises OSError."""
    # /dev/stdout can lead to a regular file, and an empty file is no report.
    return path.is_file() and path.stat().st_size > 0 and not os.path.abspath(path).startswith(("/dev/", "/proc/"))


def link_or_copy(source: str | Path, target: str | Path) -> None:
    try:
        os.link(source, target)
    except OSError:  # a file system without hard links
        shutil.copy2(source, target)
