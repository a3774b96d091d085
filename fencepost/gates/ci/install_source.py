"""Provides the URL or wheel from which a CI job installs this version of Fencepost.

The name on PyPI does not belong to this project, so the job never installs by name.
"""

from __future__ import annotations

import base64
import hashlib
import io
import json
import os
import zipfile
from importlib import metadata
from pathlib import Path

from cluster.own_version import PACKAGES


def url() -> str | None:
    """Return the pinned HTTPS URL that Fencepost was installed from, or None if it came from elsewhere."""
    origin = json.loads(metadata.distribution("fencepost").read_text("direct_url.json") or "{}")
    source = str(origin.get("url", ""))
    if not source.startswith("https://") or "@" in source or "subdirectory" in origin:
        return None
    vcs = origin.get("vcs_info")
    return source if vcs is None else f"{vcs['vcs']}+{source}@{vcs['commit_id']}"


def wheel() -> tuple[str, bytes]:
    """Return the name and content of a portable wheel of the installed files, without the optional C extension."""
    installed, root = metadata.distribution("fencepost"), Path(__file__).parents[3]
    stem = f"fencepost-{installed.version}"
    members = {
        os.path.relpath(Path(parent, name), root): Path(parent, name).read_bytes()
        for package in PACKAGES
        for parent, _, names in os.walk(root / package, followlinks=True)
        for name in names
        if not name.endswith((".pyc", ".so"))
    }
    texts = {
        "METADATA": installed.read_text("METADATA") or installed.read_text("PKG-INFO"),
        "WHEEL": "Wheel-Version: 1.0\nGenerator: fencepost\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
        **{name: installed.read_text(name) for name in ("entry_points.txt", "licenses/LICENSE")},
    }
    members |= {f"{stem}.dist-info/{name}": text.encode() for name, text in texts.items() if text}
    record = f"{stem}.dist-info/RECORD"
    lines = [f"{name},sha256={_hash(data)},{len(data)}" for name, data in sorted(members.items())]
    members[record] = "\n".join([*lines, f"{record},,\n"]).encode()
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        for name, data in sorted(members.items()):
            archive.writestr(zipfile.ZipInfo(name), data, zipfile.ZIP_DEFLATED)
    return f"{stem}-py3-none-any.whl", content.getvalue()


def _hash(data: bytes) -> str:
    return base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()
