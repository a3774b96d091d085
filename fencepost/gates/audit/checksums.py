"""The files of an audit and their checksums.

audit/audit.html             the human-readable report
      statement.json         an in-toto statement, which has the digest of SHA256SUMS
      statement.json.sig     its detached SSH signature, if signed
      statement.dsse.json    the statement in a DSSE envelope, if signed
      SHA256SUMS             checksums of all other files, in the format of `sha256sum --check`
      earlier-bugs/          the scenarios that replay the baseline's bugs
      unportable-files.tar   what a zip file would lose or refuse, if there is any
      runs/                  a store; each run has a certificate for the verdicts that can be proved
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from pathlib import Path

from cluster.code_identity import digest
from fencepost.basics.audit_folder import STATEMENT, SUMS

SIGNATURE = f"{STATEMENT}.sig"
ENVELOPE = "statement.dsse.json"
PROOF = "proof.json"
#: Files that appear when an audit is browsed or one of its runs is repeated. Verification reads none of them.
_BY_PRODUCTS = frozenset({"__pycache__", "index.sqlite", ".DS_Store"})
_ANY_NODE, _NUMBERED_NODE = re.compile(r"/nodes/[^/]+/"), re.compile(r"/nodes/n\d+/")


def write_sums(folder: Path) -> str:
    """Write SHA256SUMS for the files in `folder`, and return the digest of SHA256SUMS itself."""
    lines = (f"{digest(path)}  {name}\n" for name, path in _files(folder).items())
    (folder / SUMS).write_text("".join(lines), "utf-8", "backslashreplace")  # not masked: the names must be exact
    return digest(folder / SUMS)


def changes(folder: Path, sums_digest: str | None) -> Iterator[str]:
    """Yield a message for each file that was changed, added or removed. Raises OSError."""
    if sums_digest != digest(folder / SUMS):
        yield f"{SUMS}: its digest differs from the one in {STATEMENT}"
    listed = (folder / SUMS).read_text("utf-8", "replace").splitlines()
    sums = {name: value for value, _, name in (line.partition("  ") for line in listed if line)}
    present = _files(folder)
    for name in sorted({*sums, *present} - _followed_links(present, sums)):
        if name not in present:
            yield f"{name}: is missing"
        elif name in sums and digest(present[name]) != sums[name]:
            yield f"{name}: was changed"
        elif name not in sums and _BY_PRODUCTS.isdisjoint(name.split("/")):
            yield f"{name}: was added after the audit"


def _followed_links(present: Mapping[str, Path], sums: Mapping[str, str]) -> set[str]:
    """Return the files that a copy made of the links `nodes/n1`, `nodes/n2`, ... in an earlier release's audit."""
    listed = {(_ANY_NODE.sub("/", name), value) for name, value in sums.items() if _ANY_NODE.search(name)}
    added = (name for name in present if name not in sums and _NUMBERED_NODE.search(name))
    return {name for name in added if (_ANY_NODE.sub("/", name), digest(present[name])) in listed}


def _files(folder: Path) -> dict[str, Path]:
    derived = {folder / name for name in (STATEMENT, SIGNATURE, ENVELOPE, SUMS)}
    files = (path for path in folder.rglob("*") if path.is_file() and not path.is_symlink() and path not in derived)
    return {path.relative_to(folder).as_posix(): path for path in sorted(files)}
