"""What a power failure leaves, against a model that keeps every state of the tree."""

from __future__ import annotations

import os
import random
import tempfile
from pathlib import Path

import psutil
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from cluster.faulty.power import Trap, label
from cluster.fuse_disk.journal import Journal
from cluster.fuse_disk.unsynced_writes import PAGE_BYTES


class Tree:
    def __init__(self, folder: Path) -> None:
        self.root = folder / "root"
        self.root.mkdir()
        (folder / "removed").mkdir()
        self.journal = Journal(folder / "removed")

    def do(self, call: str, name: str, *arguments) -> None:
        path = str(self.root / name)
        match call:
            case "mkdir" | "create":
                os.mkdir(path) if call == "mkdir" else open(path, "x").close()
                self.journal.created(path)
            case "write" | "truncate":
                with open(path, "r+b") as file:
                    getattr(self.journal, call)(file.fileno(), *arguments)
            case "sync":
                self.journal.sync(os.lstat(path).st_ino)
            case "remove":
                self.journal.remove(path)
            case "rename":
                self.journal.rename(path, str(self.root / arguments[0]))

    def script(self, text: str) -> None:
        for call, name, *rest in map(str.split, text.split(";")):
            self.do(call, name, *{"write": ("".join(rest).encode(), 0), "truncate": (0,)}.get(call, rest))

    def files(self) -> dict[str, bytes | None]:
        paths = self.root.rglob("*")
        return {str(path.relative_to(self.root)): None if path.is_dir() else path.read_bytes() for path in paths}


@pytest.mark.parametrize(
    ("script", "left"),
    [
        ("write a new", {"a": b"old"}),
        ("write a new; sync .", {"a": b"old"}),
        ("create b; write b new", {"a": b"old"}),
        ("create b; write b new; sync b", {"a": b"old", "b": b"new"}),
        ("mkdir d; create d/b; sync d/b", {"a": b"old", "d": None, "d/b": b""}),
        ("create b; write b new; sync b; rename b a", {"a": b"old", "b": b"new"}),
        ("create b; write b new; sync b; rename b a; sync .", {"a": b"new"}),
        ("create b; write b new; rename b a; sync a", {"a": b"new"}),
        ("create b; write b new; rename b a; sync .", {"a": b""}),
        ("create b; sync b; rename a c; write b new; sync b", {"b": b"new", "c": b"old"}),
        ("mkdir d; sync d; rename a c; sync d", {"a": b"old", "d": None}),
        ("remove a", {"a": b"old"}),
        ("remove a; sync .", {}),
        ("truncate a; write a new", {"a": b"old"}),
        ("truncate a; write a new; create b; sync b", {"a": b"", "b": b""}),
        ("mkdir d; create d/b; sync d; remove d/b; remove d; create d", {"a": b"old", "d": None, "d/b": b""}),
    ],
)
def test_a_power_failure_leaves_what_a_journalling_file_system_must_keep(tmp_path, script, left):
    tree = Tree(tmp_path)
    tree.script(f"create a; write a old; sync a; {script}")
    tree.journal.lose(random.Random(1))
    assert tree.files() == left
    assert not list((tmp_path / "removed").iterdir())
    assert not [file for file in psutil.Process().open_files() if tmp_path in Path(file.path).parents]


names = st.sampled_from(["a", "b", "d", "d/a"])
offsets = st.integers(0, 30) | st.integers(PAGE_BYTES, PAGE_BYTES + 30)
steps = st.lists(
    st.one_of(
        st.tuples(st.sampled_from(["create", "create", "mkdir", "remove", "sync"]), names),
        st.tuples(st.just("write"), names, st.binary(min_size=1, max_size=9), offsets),
        st.tuples(st.just("truncate"), names, offsets),
        st.tuples(st.just("rename"), names, st.sampled_from(["e", "d/e"])),
    ),
    max_size=14,
)


def attempt(tree: Tree, script) -> list[set[str]]:
    """Run the steps that are possible, and return the names that existed after each."""
    seen = [set(tree.files())]
    for call, name, *arguments in script:
        target = tree.root / arguments[0] if call == "rename" else None
        if target and (not target.parent.is_dir() or (tree.root / name).is_dir()):
            continue  # the kernel refuses most of these
        try:
            tree.do(call, name, *arguments)
        except OSError:
            continue
        seen.append(set(tree.files()))
    return seen


@given(steps, steps)
@settings(max_examples=120, deadline=None)
def test_everything_after_a_mark_can_be_undone(before, after):
    with tempfile.TemporaryDirectory() as folder:
        tree = Tree(Path(folder))
        attempt(tree, [("create", "a"), ("mkdir", "d"), *before])
        mark, expected = tree.journal.mark(), tree.files()
        attempt(tree, [step for step in after if step[0] != "sync"])
        tree.journal.keep(names_before=mark, writes_before=mark)
        tree.journal.lose(random.Random(1))
        assert tree.files() == expected


@given(steps)
@settings(max_examples=120, deadline=None)
def test_the_names_left_are_those_of_one_moment(script):
    with tempfile.TemporaryDirectory() as folder:
        tree = Tree(Path(folder))
        seen = attempt(tree, script)
        tree.journal.lose(random.Random(1))
        assert set(tree.files()) in seen


def test_a_write_is_torn_only_between_pages(tmp_path):
    tree, sizes = Tree(tmp_path), set()
    tree.script("create a")
    for seed in range(30):
        tree.script("truncate a; write a old; sync a")
        tree.do("write", "a", bytes(2 * PAGE_BYTES), 3)
        lost = tree.journal.lose(random.Random(seed))
        sizes.add(size := (tree.root / "a").stat().st_size)
        assert lost.written == 3 + 2 * PAGE_BYTES - size
    assert sizes == {3, PAGE_BYTES, 2 * PAGE_BYTES}


@pytest.mark.parametrize(
    ("path", "kind"),
    [
        ("/data/snapshots/00000000000000000128.tmp", "/data/snapshots/N.tmp"),
        ("member/wal/000000000000000a-00000000000f00be.wal", "member/wal/N-N.wal"),
        ("state.db.Xk3fQ9", "state.db.N"),
        ("3f2b8c1e-9d4a-4b7e-8a1c-0e5f6a7b8c9d/meta.backup", "N/meta.backup"),
    ],
)
def test_files_that_differ_in_numbers_are_of_one_kind(path, kind):
    assert label("sync", path) == f"sync {kind}"
    assert Trap(f"sync {kind}").matches(label("sync", path))
    assert Trap(f"sync {kind.rpartition('/')[2]}").matches(label("sync", path))
    assert not Trap(f"write {kind}").matches(label("sync", path))
