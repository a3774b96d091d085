"""An audit gets its subject on a fresh runner, and verifies after a download and in another image store."""

import os
import shutil
import tarfile
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from cluster.code_identity import Subject
from cluster.places.docker.compose import project
from fencepost.basics.exits import UserError
from fencepost.gates.audit import checksums, portable_files, subject_build, subject_check
from fencepost.scenario import load, prebuilt_images


@pytest.fixture
def nodes(tmp_path):
    nodes = tmp_path / "audit/runs/chaos/1/nodes"
    (nodes / "lock1/data").mkdir(parents=True)
    (nodes / "lock1/node.log").write_text("started")
    (nodes / "n1").symlink_to("lock1")
    return nodes


def test_links_and_empty_directories_are_deleted(tmp_path, nodes):
    portable_files.tidy(tmp_path / "audit")
    assert [path.name for path in nodes.rglob("*")] == ["lock1", "node.log"]
    assert os.listdir(tmp_path / "audit") == ["runs"]


def test_what_an_upload_would_lose_is_archived(tmp_path, nodes):
    data = nodes / "lock1/data"
    for folder in ("empty", ".hidden"):
        (data / folder).mkdir()
    for name in ("wal", ".hidden/wal", "10:30", "two\nlines", "dot.", os.fsdecode(b"\xff"), "../why?"):
        (data / name).write_text("content")
    (data / "link").symlink_to("wal")
    before = sorted(data.parent.rglob("*"))
    portable_files.tidy(tmp_path / "audit")
    assert {path.name for path in data.parent.rglob("*")} == {"node.log", "data", "wal"}
    with tarfile.open(tmp_path / "audit" / portable_files.ARCHIVE) as archive:
        archive.extractall(tmp_path / "audit", filter="data")
    assert sorted(data.parent.rglob("*")) == before


@pytest.mark.parametrize(
    ("name", "text", "problems"),
    [
        ("n1/node.log", "started", 0),
        ("n1/node.log", "edited", 1),
        ("n1/new", "started", 1),
        ("x/node.log", "started", 1),
    ],
)
def test_an_earlier_audit_verifies_after_its_links_were_followed(tmp_path, nodes, name, text, problems):
    digest = checksums.write_sums(tmp_path / "audit")
    copy = shutil.copytree(tmp_path / "audit", tmp_path / "copy")
    file = copy / nodes.relative_to(tmp_path / "audit") / name
    file.parent.mkdir(exist_ok=True)
    file.write_text(text)
    assert len(list(checksums.changes(copy, digest))) == problems


@pytest.mark.parametrize(
    ("layers", "changed", "matches"),
    [("a", {}, True), ("a", {"layers_sha256": "b"}, False), ("a", {"commit": "other"}, False), (None, {}, False)],
)
def test_an_image_with_another_id_matches_by_its_content(monkeypatch, layers, changed, matches):
    tested = Subject("image", "lock", sha256="index", layers_sha256=layers, source_sha256="checkout")
    monkeypatch.setattr(subject_check, "_runs", lambda _: [SimpleNamespace(components=lambda: [tested])])
    given = replace(tested, sha256="configuration", **changed)
    assert (subject_check.mismatch(given, ["index"], Path()) is None) == matches


@pytest.mark.parametrize(
    ("subject", "given", "made_by"),
    [
        ("lock:1", "compose", "node"),
        ("lock:1", "compose present", None),
        ("lock:2", "compose", None),
        ("lock:1", "dockerfile", None),
        ("lock:2", "--build compose present", "node"),
        ("lock:2", "--build dockerfile present", "subject"),
        ("lock:1", "--build dockerfile declared present", None),
        ("lock:1", "--build dockerfile declared", "pull"),
        ("lock:1", "--build", "pull"),
        ("other:1", "--build compose", "pull"),
        ("other:1", "--build dockerfile", "pull"),
        ("lock@sha256:ab", "--build compose", "pull"),
        ("fencepost/lockd", "--build", None),
        ("lock.py", "--build", None),
        ("./missing", "--build", None),
        ("lock.whl", "", None),
    ],
)
def test_how_a_subject_is_provided(tmp_path, monkeypatch, subject, given, made_by):
    monkeypatch.chdir(tmp_path)
    node = {"image": "lock:1", "expose": [1], "volumes": []} | ({"build": {}} if "compose" in given else {})
    made = []
    monkeypatch.setattr(project, "load", lambda *_, **__: {"services": {"node": node}})
    monkeypatch.setattr(prebuilt_images, "inspect", lambda _: {"Id": "old"} if "present" in given else {})
    monkeypatch.setattr(subject_build.option_defaults, "of", lambda *_: "make" if "declared" in given else None)
    monkeypatch.setattr(subject_build, "_pull", lambda *_: made.append("pull"))
    monkeypatch.setattr(subject_build, "_build_image", lambda _image, _project, service, _say: made.append(service))
    Path("Dockerfile" if "dockerfile" in given else "README").touch()
    Path("compose.yaml").write_text("services: {node: {image: 'lock:1', expose: [1]}}")
    methods = "    def acquire(self, key, lease_s, wait_s): ...\n    def release(self, lock): ...\n"
    Path("lock.py").write_text(f"class Lock:\n    compose = 'compose.yaml'\n{methods}")
    Path("test.yaml").write_text("{library: lock, test: {}}")
    assert subject_build.provide(subject, [load(tmp_path / "test.yaml")], print, build="--build" in given) == subject
    assert made == ([made_by] if made_by else [])


@pytest.mark.live
@pytest.mark.slow
def test_the_wheel_is_that_of_the_checkout(tmp_path):
    (tmp_path / "pyproject.toml").write_text("[project]\nname = 'latch'\nversion = '2'\n")
    (tmp_path / "dist").mkdir()
    (old := tmp_path / "dist/latch-1-py3-none-any.whl").touch()
    built = Path(subject_build.provide(f"{tmp_path}/dist/*.whl", [], print, build=True))
    assert built.samefile(old.with_name("latch-2-py3-none-any.whl"))
    with pytest.raises(UserError, match="latch-2"):
        subject_build.provide(str(old), [], print, build=True)
