"""Both console scripts where other packages are called like ours."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from fencepost import startup
from tests.fencepost.commands.scripts import ran
from tests.fencepost.typed import TINY

ROOT = Path(__file__).parents[3]


@pytest.fixture
def theirs(tmp_path: Path) -> Path:
    """A folder of the user's, with packages and a module called like ours."""
    for name in ("cluster", "checker", "workloads"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "__init__.py").write_text("raise RuntimeError('not meant for Fencepost')")
    (tmp_path / "nemesis.py").write_text("raise RuntimeError('not meant for Fencepost')")
    (tmp_path / "mine.py").write_text(
        "from cluster.systems.lockd import Lockd\n\nclass Locks(Lockd):\n    name = 'mine'\n"
    )
    return tmp_path


@pytest.mark.parametrize("place", ["sim", pytest.param("local", marks=pytest.mark.slow)])
def test_ours_come_first_for_ourselves(theirs: Path, place: str) -> None:
    (theirs / "s.yaml").write_text(TINY.replace("place: sim", f"place: {place}"))
    result = ran("fencepost", "run", "s.yaml", cwd=theirs, path=[theirs, ROOT])
    assert result.returncode == 0, result.stderr


@pytest.mark.slow
def test_what_else_is_in_such_a_folder_is_found(theirs: Path) -> None:
    text = TINY.replace("place: sim", "system: mine:Locks")
    (theirs / "s.yaml").write_text(text)
    result = ran("fencepost", "run", "s.yaml", cwd=theirs, path=[theirs, ROOT])
    assert result.returncode == 0, result.stderr


@pytest.mark.slow
def test_searches_and_other_processes_have_ours_too(theirs: Path) -> None:
    lines = []
    for call in range(40):  # too many for a search without a process
        for kind in ("invoke", "ok"):
            value = call if kind == "ok" else None
            lines.append(f'{{"process": {call % 2}, "type": "{kind}", "f": "read", "value": {value or "null"}}}')
    (theirs / "h.jsonl").write_text("\n".join(lines))
    result = ran("fencepost", "check", "h.jsonl", "--model", "register", cwd=theirs, path=[theirs, ROOT])
    assert result.returncode == 1, result.stdout + result.stderr
    seeds = ["fuzz", "s.yaml", "--seeds", "0..1", "--jobs", "2"]
    (theirs / "s.yaml").write_text(TINY)
    result = ran("fencepost", *seeds, cwd=theirs, path=[theirs, ROOT])
    assert result.returncode == 0, result.stdout + result.stderr


def test_lockd_starts_among_them(theirs: Path) -> None:
    result = ran("lockd", "inspect", "a", "--node", "nowhere", cwd=theirs, path=[theirs, ROOT])
    assert (result.returncode, "'nowhere' is not a valid HOST:PORT" in result.stderr) == (254, True), result


@pytest.mark.parametrize(("script", "words"), [("fencepost", ["runs"]), ("lockd", ["status"])])
def test_a_package_in_the_place_of_ours_is_named_in_one_line(tmp_path: Path, script: str, words: list[str]) -> None:
    """As when somebody installs `cluster` beside Fencepost."""
    for name in ("fencepost", "checker", "nemesis", "workloads"):
        (tmp_path / name).symlink_to(ROOT / name)
    (tmp_path / "cluster").mkdir()
    for module in ("__init__", "command_line"):
        (tmp_path / "cluster" / f"{module}.py").write_text("def centroid(): ...\n")
    info = tmp_path / "cluster-1.4.1.dist-info"
    info.mkdir()
    (info / "METADATA").write_text("Metadata-Version: 2.1\nName: cluster\nVersion: 1.4.1\n")
    (info / "top_level.txt").write_text("cluster\n")
    result = ran(script, *words, cwd=tmp_path, path=[tmp_path])
    assert result.returncode == 255, result
    assert result.stderr.startswith(f"{script}: the package cluster of cluster is installed in the same environment")
    assert result.stderr.count("\n") == 1


@pytest.mark.slow
def test_a_locale_that_knows_few_letters_ends_no_run(tmp_path: Path) -> None:
    (tmp_path / "s.yaml").write_text(TINY.replace("name: x", "name: Pr\u00fcfung"), encoding="utf-8")
    ascii_only = {"LC_ALL": "C", "PYTHONCOERCECLOCALE": "0", "PYTHONUTF8": "0"}
    result = ran("fencepost", "run", "s.yaml", cwd=tmp_path, path=[ROOT], **ascii_only)
    assert result.returncode == 0, result.stderr
    assert "Pr\\xfcfung" in result.stdout
    assert (tmp_path / "store" / "Pr-fung").is_dir()


def test_nothing_is_moved_where_nothing_is_in_the_way(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    before = [str(tmp_path), *sys.path]
    monkeypatch.setattr(sys, "path", before[:])
    startup.prefer_own_packages()
    assert sys.path == before
