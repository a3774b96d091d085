"""`audit verify --subject`: decides whether an image or file is the one that an audit's runs tested."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from cluster.code_identity import Subject
from cluster.venvs import InstallError, cache_folder, interpreters, wheels
from fencepost.basics import audit_folder
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.runs.store import index


def as_audited(given: Subject, path: Path, audit: Path) -> Subject:
    """Return the identity of a project folder as the audit's runs took it: the package that it builds.

    Anything else is returned as it is. Raises UserError.
    """
    for run in _runs(audit):
        library, tested = run.section("library"), run.subject()
        if library.get("substitute") and tested and tested.kind == given.kind == "folder" and wheels.is_project(path):
            try:
                python = interpreters.find(str(library["python"]).rpartition(".")[0])
                return wheels.of(path, python, cache_folder(), lambda _: None).subject
            except (InstallError, OSError) as problem:
                raise UserError(f"--subject: {problem}") from None
    return given


def _runs(audit: Path) -> list[RunFolder]:
    store = audit / audit_folder.RUNS
    return [RunFolder(store / run.folder) for run in index.runs(store, keep=False)]


def _is_same_image(given: Subject, tested: Subject) -> bool:
    """Return whether two images have the same layers, settings and commit, which `docker save` and `load` keep."""
    return bool(given.layers_sha256) and (given.layers_sha256, given.commit) == (tested.layers_sha256, tested.commit)


def mismatch(given: Subject, stated: Sequence[str | None], audit: Path) -> str | None:
    """Return why `given` is not what the audit tested, as the rest of a sentence; None if it is.

    `stated` has the digest of the statement's subject, and then its registry digests. Names and tags prove nothing.
    """
    components = (part for run in _runs(audit) for part in run.components())
    tested = next((part for part in components if part.sha256 == stated[0]), None)
    # An image has another ID in another kind of image store, but keeps its registry digest.
    digests = {given.sha256, *(name.rpartition(":")[2] for name in given.repo_digests)}
    if digests.intersection(stated):
        return None if tested else "is named by the audit, and none of its runs recorded using it"
    if tested and _is_same_image(given, tested):
        return None
    difference = f"is not what was audited: it is sha256:{given.sha256!s:.12}, not sha256:{stated[0]!s:.12}"
    if tested and given.same_code(tested):
        return f"{difference}, although its code is the same"
    if tested and given.kind == "folder" and tested.kind != "folder":
        return f"{difference}. The audit is of a {tested.kind}; give that file"
    return difference
