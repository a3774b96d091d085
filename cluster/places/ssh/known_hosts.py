"""Reads OpenSSH `known_hosts` files, as described in sshd(8).

A line has an optional marker, host names, the key type, the key and a comment. The names are patterns with `*` and `?`,
or one hashed name; `!` excludes a host that another pattern matches. Invalid lines are skipped, as ssh does. A host on
a non-standard port is named `[name]:port`. If that name has no entry, a key for the plain name is accepted too, and a
different key does not count as changed.
"""

from __future__ import annotations

import base64
import binascii
import hashlib
import hmac
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from cluster.places.ssh.host_config import SSH_PORT

AUTHORITY, REVOKED = "@cert-authority", "@revoked"


@dataclass(frozen=True, slots=True)
class Line:
    """One known_hosts entry. `marker` is empty for an ordinary host key."""

    path: Path
    number: int
    marker: str
    names: str
    type: str
    key: bytes

    def __str__(self) -> str:
        return f"{self.path}, line {self.number}"

    def about(self, name: str) -> bool:
        if self.names.startswith("|"):
            return _hashed(self.names, name)
        patterns = self.names.lower().split(",")
        if any(_matches(pattern[1:], name) for pattern in patterns if pattern.startswith("!")):
            return False
        return any(_matches(pattern, name) for pattern in patterns)


@dataclass(frozen=True, slots=True)
class HostEntries:
    """The entries for one host: its keys, certificate authorities and revoked keys. `nearly` holds the keys for the
    same host on the standard port."""

    keys: tuple[Line, ...] = ()
    nearly: tuple[Line, ...] = ()
    authorities: tuple[Line, ...] = ()
    revoked: tuple[Line, ...] = ()

    @property
    def types(self) -> list[str]:
        """The key types to request from the host."""
        revoked = {line.key for line in self.revoked}
        return list(dict.fromkeys(line.type for line in self.keys or self.nearly if line.key not in revoked))

    def has(self, key: bytes) -> bool:
        return any(line.key == key for line in self.keys or self.nearly)


def entry_name(address: str, port: int) -> str:
    """Return the host's name as written in known_hosts."""
    return address.lower() if port == SSH_PORT else f"[{address.lower()}]:{port}"


def look_up(address: str, port: int, files: Iterable[Path]) -> HostEntries:
    """Return the host's entries, skipping missing files. Raises OSError for unreadable ones."""
    name, plain = entry_name(address, port), entry_name(address, SSH_PORT)
    lines = [line for path in files for line in _read(path)]
    here = [line for line in lines if line.about(name)]
    nearly = [line for line in lines if line not in here and line.about(plain)]
    return HostEntries(
        tuple(line for line in here if not line.marker),
        tuple(line for line in nearly if not line.marker),
        tuple(line for line in here + nearly if line.marker == AUTHORITY),
        tuple(line for line in here + nearly if line.marker == REVOKED),
    )


def _read(path: Path) -> Iterator[Line]:
    try:
        text = path.read_bytes().decode(errors="replace")
    except FileNotFoundError:
        return
    for number, content in enumerate(text.split("\n"), start=1):
        fields = content.split()
        marker = fields.pop(0) if fields and fields[0].startswith("@") else ""
        if len(fields) < 3 or fields[0].startswith("#") or marker not in ("", AUTHORITY, REVOKED):
            continue
        names, kind, encoded = fields[:3]
        try:
            key = base64.b64decode(encoded, validate=True)
        except binascii.Error:
            continue
        # A valid key starts with its length-prefixed type.
        if key.startswith(len(kind).to_bytes(4, "big") + kind.encode()):
            yield Line(path, number, marker, names, kind, key)


def _hashed(names: str, name: str) -> bool:
    """Return whether `name` matches a hashed entry `|1|salt|digest`, with both parts in base64."""
    parts = names.split("|")
    if len(parts) != 4 or parts[1] != "1":
        return False
    try:
        salt, digest = (base64.b64decode(part, validate=True) for part in parts[2:])
    except binascii.Error:
        return False
    return hmac.compare_digest(hmac.digest(salt, name.encode(), hashlib.sha1), digest)


def _matches(pattern: str, name: str) -> bool:
    """Match a host pattern. Unlike in shell globs, brackets are literal."""
    wild = {"*": ".*", "?": "."}
    return re.fullmatch("".join(wild.get(sign) or re.escape(sign) for sign in pattern), name, re.DOTALL) is not None
