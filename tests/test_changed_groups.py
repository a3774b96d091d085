"""CI finds what changed, and its time limit neither hides a failure nor counts as one."""

import subprocess
from pathlib import Path

import psutil
import pytest

from tests import changed_groups
from tests.changed_groups import changed_files, default_base, git, main, run_group, run_groups
from tests.patience import until


@pytest.fixture
def commit(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", "/dev/null")
    git("init", "--initial-branch=main")

    def commit(file, day):
        Path(file).parent.mkdir(parents=True, exist_ok=True)
        Path(file).touch()
        monkeypatch.setenv("GIT_COMMITTER_DATE", f"2026-01-0{day}T12:00:00Z")
        git("add", file)
        git("-c", "user.name=test", "-c", "user.email=test@example.org", "commit", "--message", file)

    return commit


def test_the_change_is_a_branch_or_the_latest_commits_of_main(commit):
    commit("old", 1)
    assert changed_files(default_base()) == ["old"]
    commit("first", 3)
    commit("second é", 3)
    assert changed_files(default_base()) == ["first", "second é"]
    git("switch", "--create", "topic")
    commit("third", 3)
    commit("weeks of work", 9)
    assert changed_files(default_base()) == ["third", "weeks of work"]


@pytest.mark.parametrize(("recipe", "code"), [("test $(GROUP) = watch", 0), ("false", 1)])
def test_the_selected_group_decides_the_exit_code(commit, recipe, code):
    commit("fencepost/watching/new.py", 1)
    Path("Makefile").write_text(f"test-slow:\n\t{recipe}\n")
    assert main([]) == code
    with pytest.raises(SystemExit, match="2"):
        main(["--base", "no-such-commit"])


def test_without_time_a_group_is_left_out():
    assert run_groups(["watch"], changed_groups.CLEANUP_S) == {"watch": ("left out", {})}


@pytest.mark.parametrize(("outcome", "state"), [("passed", "cut off"), ("failed", "failed")])
def test_the_limit_ends_a_group_and_keeps_its_failures(outcome, state, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("build/cpu-times").mkdir(parents=True)
    Path("rows").write_text(f"outcome\n{outcome}\n")
    recipe = "cp rows build/cpu-times/$(GROUP).tsv; echo $$$$ >new; mv new pid; exec sleep 600"
    Path("Makefile").write_text(f"test-slow:\n\t{recipe}\n")

    class Started(subprocess.Popen):
        def wait(self, timeout=None):
            until(Path("pid").exists, "the group has started")
            return super().wait(timeout)

    monkeypatch.setattr(subprocess, "Popen", Started)
    assert run_group("watch", 0) == (state, {outcome: 1})
    assert not psutil.pid_exists(int(Path("pid").read_text()))


def test_a_paused_process_does_not_outlive_its_group(monkeypatch):
    monkeypatch.setattr(changed_groups, "CLEANUP_S", 0)
    script = "setsid sleep 600 & echo $!; wait"
    with subprocess.Popen(["sh", "-c", script], stdout=subprocess.PIPE, process_group=0) as group:
        server = psutil.Process(int(group.stdout.readline()))
        until(lambda: server.name() == "sleep", "the server has its own session")
        server.suspend()
        until(lambda: server.status() == psutil.STATUS_STOPPED, "the server is paused")
        changed_groups.interrupt(group)
        assert group.stdout.read() == b""  # returns once no process holds the output open
