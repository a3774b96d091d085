"""`audit verify --subject`: decides whether an image or file is the one that an audit's runs tested."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from cluster.code_identity import Subject
from fencepost import audit_folder
from fencepost.run_folder import RunFolder
from fencepost.store import index


def mismatch(given: Subject, stated: Sequence[str | None], audit: Path) -> str | None:
    """Return why `given` is not what the audit tested, as the rest of a sentence; None if it is.

    `stated` has the digest of the statement's subject, and then its registry digests. Names and tags prove nothing.
    """
    store = audit / audit_folder.RUNS
    components = (part for run in index.runs(store, keep=False) for part in RunFolder(store / run.folder).components())
    tested = next((part for part in components if part.sha256 == stated[0]), None)
    # An image has another ID in another kind of image store, but keeps its registry digest.
    digests = {given.sha256, *(name.rpartition(":")[2] for name in given.repo_digests)}
    if digests.intersection(stated):
        return None if tested else "is named by the audit, and none of its runs recorded using it"
    difference = f"is not what was audited: it is sha256:{given.sha256!s:.12}, not sha256:{stated[0]!s:.12}"
    if tested and given.same_code(tested):
        return f"{difference}, although its layers and settings are the same"
    if tested and given.kind == "folder" and tested.kind != "folder":
        return f"{difference}. The audit is of a {tested.kind}; give that file"
    return difference
