"""Builds the wheel for SSH hosts, which bundles the `cluster` package and the libraries of the node and agent.

The host's Python imports directly from the wheel; only packages with compiled extensions are unpacked. The host
therefore needs no download or virtual environment. The wheel includes bytecode if the Python versions match, and is
cached by content digest.
"""

from __future__ import annotations

import base64
import compileall
import hashlib
import os
import py_compile
import tempfile
import zipfile
from collections.abc import Callable
from importlib import metadata
from pathlib import Path

from cluster.errors import PlaceError
from cluster.image import content
from cluster.image.content import Content, Target

#: The agent's additional libraries.
AGENT_LIBRARIES = ("psutil",)

#: `typer` needs this only for terminal formatting, and it would be half of the wheel.
NOT_ON_HOSTS = ("rich",)

#: The earliest ZIP timestamp, for reproducible builds.
_DATE = (1980, 1, 1, 0, 0, 0)

_METADATA = """\
Metadata-Version: 2.1
Name: fencepost-node
Version: {version}
Summary: What a host of Fencepost's runs: nodes and an agent
"""
_WHEEL = """\
Wheel-Version: 1.0
Generator: fencepost
Root-Is-Purelib: false
Tag: {tag}
"""


def cached(target: Target, say: Callable[[str], object] = lambda _: None) -> Path:
    """Return the wheel's path. If it is not cached, build it and report progress through `say`. Raises PlaceError."""
    parts = content.read(AGENT_LIBRARIES, NOT_ON_HOSTS)
    python = f"cp{target.python[0]}{target.python[1]}"
    tag = f"{python}-{python}-linux_{target.machine}"
    version = f"{metadata.version('fencepost')}+{parts.digest()}"
    path = cache_folder() / f"fencepost_node-{version}-{tag}.whl"
    if path.exists():
        return path
    say(f"building {path.name} (first use only)")
    try:
        _make(path, parts, target, version, tag)
    except OSError as problem:
        raise PlaceError(f"could not build {path}: {problem}") from problem
    return path


def _make(path: Path, parts: Content, target: Target, version: str, tag: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="wheel-", dir=path.parent) as made:
        laid_out, archive = Path(made) / "content", Path(made) / path.name
        laid_out.mkdir()
        parts.write(laid_out, target)
        if target.python == Target.here().python:
            # zipimport expects bytecode next to its source. Use hashes, because the archive has no real timestamps.
            how = py_compile.PycInvalidationMode.UNCHECKED_HASH
            compileall.compile_dir(
                laid_out, maxlevels=20, quiet=2, legacy=True, stripdir=str(laid_out), invalidation_mode=how
            )
        _write(archive, laid_out, version, tag)
        archive.replace(path)


def cache_folder() -> Path:
    base = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
    return Path(base) / "fencepost"


def _write(archive: Path, laid_out: Path, version: str, tag: str) -> None:
    files = {
        path.relative_to(root).as_posix(): path.read_bytes()
        for root in (laid_out / "libraries", laid_out / "sources")
        for path in root.rglob("*")
        if path.is_file()
    }
    about = f"fencepost_node-{version}.dist-info"
    files[f"{about}/METADATA"] = _METADATA.format(version=version).encode()
    files[f"{about}/WHEEL"] = _WHEEL.format(tag=tag).encode()
    lines = []
    for name, data in sorted(files.items()):
        digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()
        lines.append(f"{name},sha256={digest},{len(data)}\n")
    files[f"{about}/RECORD"] = "".join([*lines, f"{about}/RECORD,,\n"]).encode()
    with zipfile.ZipFile(archive, "w", zipfile.ZIP_DEFLATED) as wheel:
        for name, data in sorted(files.items()):
            entry = zipfile.ZipInfo(name, _DATE)
            entry.compress_type = zipfile.ZIP_DEFLATED
            entry.external_attr = 0o644 << 16
            wheel.writestr(entry, data)
