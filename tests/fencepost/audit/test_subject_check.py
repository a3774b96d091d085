"""Whether a given artefact is the audited one, and how it differs."""

from dataclasses import replace
from types import SimpleNamespace

import msgspec
import pytest

from cluster.code_identity import Subject
from fencepost.basics.atomic_files import write_json
from fencepost.basics.run_folder import RunFolder
from fencepost.gates.audit import subject_check

WHEEL, FOLDER, IMAGE = (Subject(kind, "lock", sha256="audited") for kind in ("file", "folder", "image"))
LAYERED, PACKAGE = replace(IMAGE, layers_sha256="layers", commit="c1"), replace(WHEEL, code_sha256="code")


@pytest.fixture
def audit_of(tmp_path, monkeypatch):
    def record(tested, **library):
        subject = tested and msgspec.to_builtins(tested)
        components = [msgspec.to_builtins(other(WHEEL)), *([subject] if tested else [])]
        write_json(tmp_path / "versions.json", {"subject": subject, "components": components, "library": library})
        return tmp_path

    monkeypatch.setattr(subject_check, "_runs", lambda audit: [RunFolder(audit)])
    return record


def other(subject, **fields):
    return replace(subject, sha256="other", **fields)


@pytest.mark.parametrize(
    ("tested", "given", "ending"),
    [
        (WHEEL, WHEEL, None),
        (None, WHEEL, "recorded using it"),
        (LAYERED, other(LAYERED), None),
        (LAYERED, other(LAYERED, layers_sha256="others"), "audited"),
        (IMAGE, other(IMAGE), "audited"),
        (None, other(LAYERED), "audited"),
        (PACKAGE, other(PACKAGE), "the same"),
        (WHEEL, other(FOLDER), "that file"),
        (FOLDER, other(FOLDER), "audited"),
        (None, other(FOLDER), "audited"),
    ],
)
def test_only_the_tested_artefact_matches(audit_of, tested, given, ending):
    mismatch = subject_check.mismatch(given, ["audited"], audit_of(tested))
    assert mismatch.endswith(ending) if ending else mismatch is None


@pytest.mark.parametrize(
    ("tested", "substitute", "file", "identity"),
    [
        (FOLDER, "lock", "pyproject.toml", PACKAGE),
        (FOLDER, None, "pyproject.toml", FOLDER),
        (FOLDER, "lock", "lock.py", FOLDER),
        (WHEEL, "lock", "pyproject.toml", FOLDER),
        (None, "lock", "pyproject.toml", FOLDER),
    ],
)
def test_a_folder_is_built_only_if_the_audit_built_its_project(
    audit_of, monkeypatch, tested, substitute, file, identity
):
    monkeypatch.setattr(subject_check.interpreters, "find", str)
    monkeypatch.setattr(subject_check.wheels, "of", lambda *_: SimpleNamespace(subject=PACKAGE))
    folder = audit_of(tested, substitute=substitute, python="3.11.7")
    (folder / file).write_text('[project]\nname = "lock"')
    assert subject_check.as_audited(FOLDER, folder, folder) == identity
