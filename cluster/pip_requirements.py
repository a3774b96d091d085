"""Python package requirements, as adapters and scenarios write them."""

import os
import re
from pathlib import Path
from urllib.parse import unquote, urlsplit

#: Instead of a version: the library as it is installed beside Fencepost, as in a library's own tests.
INSTALLED = "installed"
ARCHIVES = (".whl", ".tar.gz", ".tgz", ".zip")


def is_folder(package: str) -> bool:
    """Return whether a requirement, as `with_absolute_path` returns it, is a local folder, sdist or wheel."""
    return os.path.isabs(package)


def project(package: str) -> str:
    """Return a requirement's name with its extras: redis for redis==8.2.1."""
    return re.split(r"[<>=!~;@\s]", package, maxsplit=1)[0]


def normalized_name(package: str) -> str:
    """Return a requirement's normalized name."""
    return re.sub(r"[-_.]+", "-", project(package).partition("[")[0]).lower()


def split_extras(package: str) -> tuple[str, str]:
    """Split "mylock[redis]" into "mylock" and "[redis]"."""
    found = re.fullmatch(r"(.+)(\[[\w ,.-]*\])", package)
    return (package, "") if found is None or os.path.exists(package) else (found[1], found[2])


def with_absolute_path(package: str, folder: Path) -> str:
    """Return a pip requirement with its local path made absolute. Return any other requirement unchanged.

    A relative path is resolved against `folder`, unless it has no leading dot and exists in the current directory.
    """
    path, extras = split_extras(package)
    if named := re.fullmatch(r"[\w.-]+(\[.*\])?\s*@\s*((?:file:|[./~]).*)", package):
        path, extras = named[2], named[1] or ""
    if path.startswith("file:"):
        path = unquote(urlsplit(path).path)
    if not path.startswith((".", "/", "~")):
        if "://" in path or not ("/" in path or path.endswith(ARCHIVES)):
            return package
        folder = Path.cwd() if os.path.exists(path) else folder
    return os.path.abspath(folder / os.path.expanduser(path)) + extras
