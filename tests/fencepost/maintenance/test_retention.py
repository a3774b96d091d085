"""`fencepost gc` keeps a store bounded, and never deletes the only evidence of a bug."""

import json
import os
import shutil
import time
from dataclasses import replace

import pytest

from cluster.places import leftovers
from cluster.places.leftovers import Leftover
from cluster.places.ownership_markers import Harness
from fencepost.findings import storage
from fencepost.runs.store import index
from tests.compatibility.commands import unpack
from tests.fencepost.suites.calm import CALM
from tests.fencepost.typed import fencepost

OLD = "2020-01-01T00-00-00Z"


def gc(folder, *words):
    done = fencepost("gc", "--keep=1", "--age=1ms", *words, cwd=folder)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.slow
def test_old_runs_of_a_finding_go_if_it_has_an_example(tmp_path):
    (tmp_path / "bug.yaml").write_text(f"mutant: every-node-grants\n{CALM}")
    fencepost("suite", "bug.yaml", "--findings=kept", cwd=tmp_path)
    [run] = (tmp_path / "store/bug").iterdir()
    shutil.copytree(run, run.with_name(OLD))
    gc(tmp_path, "--delete")
    assert run.with_name(OLD).exists()
    assert f"store/bug/{OLD}\n" in gc(tmp_path, "--findings=kept")
    assert run.with_name(OLD).exists()
    gc(tmp_path, "--findings=kept", "--delete")
    assert [*run.parent.iterdir()] == [run]
    [finding] = storage.load(tmp_path / "kept")
    assert fencepost("repro", f"kept/{finding.id}", cwd=tmp_path).returncode == 1


@pytest.mark.parametrize("filed", [True, False])
def test_an_old_test_goes_whole_or_keeps_only_its_violating_cases(filed, tmp_path):
    store = unpack("40f672ab", tmp_path) / "store"
    test = min((store / "racy").iterdir()).rename(store / "racy" / OLD)
    newest = shutil.copytree(test, test.with_name("2020-01-02T00-00-00Z"), symlinks=True)
    if not filed:
        shutil.rmtree(store / "findings")
    gc(tmp_path, "--delete")
    assert (newest / "test.json").exists()
    violating = ["release.DEL.hold-request", "release.DEL.hold-request.2"]
    assert sorted(path.name for path in test.glob("cases/*")) == ([] if filed else violating)
    assert (test.exists(), (store / "latest").is_symlink()) == (not filed, False)


@pytest.mark.parametrize(
    ("harness", "idle_s", "leftover", "stays"),
    [
        ("alive", 10**6, False, True),
        ("dead", 0, False, False),
        ("dead", 0, True, True),
        ("elsewhere", 3600, False, True),
        ("elsewhere", 10**6, False, False),
    ],
)
def test_a_run_without_results_goes_once_it_is_dead_and_healed(harness, idle_s, leftover, stays, tmp_path, monkeypatch):
    run = tmp_path / "store/load" / OLD
    run.mkdir(parents=True)
    (run / "scenario.yaml").write_text(CALM)
    this = Harness.this()
    owner = {"alive": this, "dead": replace(this, started="1" + this.started), "elsewhere": replace(this, machine="x")}
    (run / "versions.json").write_text(json.dumps({"harness": str(owner[harness])}))
    for file in run.iterdir():
        os.utime(file, (time.time() - idle_s,) * 2)
    container = Leftover("docker", "a container", None, run.resolve(), list)
    monkeypatch.setattr(leftovers, "find", lambda _: ([container] * leftover, None))
    gc(tmp_path, "--delete")
    assert len(index.runs(tmp_path / "store")) == stays


def test_old_journals_and_trials_go_but_nothing_foreign(tmp_path):
    gone = [f"try-Lock/{OLD}/nodes/log", f"suites/night/{OLD}/journal.jsonl"]
    kept = ["suites/night/2020-01-02T00-00-00Z/journal.jsonl", "try-Lock/notes/x", "try-Lock/2999-01-01T00-00-00Z/x"]
    for name in (*gone, *kept):
        (tmp_path / "store" / name).parent.mkdir(parents=True)
        (tmp_path / "store" / name).touch()
    gc(tmp_path, "--delete")
    assert [name for name in (*gone, *kept) if (tmp_path / "store" / name).exists()] == kept
