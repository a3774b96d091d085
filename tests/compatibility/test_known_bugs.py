"""A team with one known bug stays green. At a129c8e4, that bug kept cases from running, so it exited with 2."""

import pytest

from fencepost.results.lock_test import read_test
from fencepost.results.of_test import judged
from tests.compatibility.commands import fencepost, unpack
from tests.fencepost.locktest.scripted_lock import LATE_RELEASE, SLOW, TWO_HOLDERS, result_of
from tests.fencepost.locktest.stories import accepting
from tests.needed import needs_program


@pytest.mark.parametrize("history", [LATE_RELEASE, TWO_HOLDERS, SLOW], ids=["late release", "overlap", "late answer"])
def test_the_cases_that_repeat_a_known_bug_run_and_add_no_id(history, tmp_path):
    history = history.replace(" wait_ms=", ' step="last" wait_ms=')
    known = result_of(tmp_path / "trace", {"release": history}, only=("holder-killed",))
    done = result_of(tmp_path / "all", {"release*": history}, (), accepting(known), ("release.DEL.drop",))
    assert [one.id for one in done.parts] == [one.id for one in known.parts]
    assert "release.DEL.drop-reply" in done.parts[0].cases
    assert (done.exit_code, done.left_out, judged(done).doubts) == (0, {}, [])


@pytest.mark.live
@needs_program("redis-server")
@pytest.mark.slow
@pytest.mark.release
def test_a_suite_with_a_stored_bug_passes_on_its_next_night(tmp_path):
    project = unpack("a129c8e4", tmp_path)
    done = fencepost("suite", "careless.yaml", "--fail-on=new", cwd=project)
    assert done.returncode == 0, done.stdout + done.stderr
    nights = [read_test(path.parent) for path in project.glob("store/careless/*/test.json")]
    assert sorted((night.verdict, bool(night.left_out)) for night in nights) == [("invalid", False), ("invalid", True)]
