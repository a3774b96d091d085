"""Files that are written whole or not at all, and read as far as they can be."""

from __future__ import annotations

import contextlib
import errno
import json
import os
import tempfile
from pathlib import Path
from typing import Any

#: How a system says that a disk, or the user's share of it, is full.
NO_ROOM = (errno.ENOSPC, errno.EDQUOT)


def document(path: Path) -> dict[str, Any]:
    """A JSON file with an object in it; nothing where there is none."""
    try:
        found = json.loads(path.read_text(encoding="utf-8"))
    except (OSError, ValueError, RecursionError):
        return {}
    return found if isinstance(found, dict) else {}


def write_json(path: Path, document: Any) -> None:
    write_text(path, json.dumps(document, indent=2, ensure_ascii=False, sort_keys=False) + "\n")


def write_text(path: Path, text: str) -> None:
    """Write a whole file or nothing of it. What is no file, such as /dev/stdout or a pipe, is written to as it is."""
    if path.is_symlink() or (path.exists() and not path.is_file()):
        with path.open("w", encoding="utf-8", errors="backslashreplace") as file:
            file.write(text)
        return
    handle, temporary = tempfile.mkstemp(prefix=f".{path.name}-", dir=path.parent)
    try:
        # A key can hold half of a surrogate pair, which has no UTF-8.
        with os.fdopen(handle, "w", encoding="utf-8", errors="backslashreplace") as file:
            file.write(text)
        umask = os.umask(0)
        os.umask(umask)
        os.chmod(temporary, 0o666 & ~umask)
        os.replace(temporary, path)
    except BaseException:
        with contextlib.suppress(OSError):
            os.unlink(temporary)
        raise


def unwritable(path: Path, problem: OSError) -> str:
    """What to tell of a file or folder of the store, as the system's own words often name none."""
    return f"the store cannot be written: {path}: {problem.strerror or problem}"
