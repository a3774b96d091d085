"""Finds the variables and files that code may read its settings from, by the names in its text."""

from __future__ import annotations

import contextlib
import hashlib
import os
import re
import zipfile
from collections.abc import Iterable
from pathlib import Path

from cluster import secret_forms
from cluster.venvs import wheels

#: A larger file is no source code, and is not searched for the names of others.
TEXT_BYTES_MAX = 1_000_000

_RELATIVE_PATH = re.compile(r"(?<![\w./~-])[\w.][\w./-]{0,200}")
_VARIABLE = re.compile(r"""(?:["'${]|\benv\.)([A-Z][A-Z0-9_]+|[a-z][a-z0-9_]+_)\b""")
#: These libraries read `.env` without being given its name.
_DOTENV = re.compile(r"dotenv|\bdecouple\b|\bread_env\b")


def text_of(file: Path) -> str:
    """Return the text of a source file, or of all code in a wheel."""
    with contextlib.suppress(OSError, zipfile.BadZipFile):
        if file.suffix == ".whl":
            with zipfile.ZipFile(file) as wheel:
                small = (one.filename for one in wheel.infolist() if one.file_size <= TEXT_BYTES_MAX)
                return b"\n".join(map(wheel.read, filter(wheels.is_code, small))).decode(errors="replace")
        if file.stat().st_size <= TEXT_BYTES_MAX:
            return file.read_bytes().replace(b"\0", b"").decode("utf-8-sig", "replace")  # Windows tools write UTF-16
    return ""


def files(text: str, *folders: Path) -> list[Path]:
    """Return the files whose paths, relative to one of the directories, appear in a text."""
    words = {word for word in _RELATIVE_PATH.findall(text) if "." in word or "/" in word}
    if _DOTENV.search(text):
        words.add(".env")
    paths = (folder / word for folder in folders for word in sorted(words))
    return [Path(os.path.normpath(path)) for path in paths if os.path.isfile(path)]


def variables(texts: Iterable[str]) -> set[str]:
    """Return the set variables that the texts name, in full or by a prefix such as "LOCK_"."""
    names = {name.upper() for text in texts for name in _VARIABLE.findall(text)}
    prefixes = tuple(name for name in names if name.endswith("_"))
    return {name for name in os.environ if name in names or name.startswith(prefixes)}


def digest(file: Path) -> str:
    """Return a digest of the lines without a secret, in which two machines' copies of a file must agree."""
    lines = (line.strip() for line in text_of(file).splitlines() if not any(secret_forms.in_command(line)))
    return hashlib.sha256("\n".join(filter(None, lines)).encode()).hexdigest()
