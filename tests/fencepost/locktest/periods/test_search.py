"""The decisions of a search on a cluster. Its periods' histories are constructed; all rules are the real ones."""

import asyncio
import contextlib
import itertools
import json
import tempfile
import time
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import msgspec
import pytest

from checker.history import History
from cluster.errors import PlaceError
from fencepost.locktest import seeded_runs
from fencepost.locktest.clusters import worker
from fencepost.locktest.clusters.cases import Plan
from fencepost.locktest.judging.attempt import Attempt
from fencepost.locktest.judging.tolerance import Tolerance
from fencepost.locktest.lock_under_test import subject_of
from fencepost.locktest.periods import bug_details, periods
from fencepost.locktest.periods.searcher import Searcher
from fencepost.locktest.planning.state import LockTestState
from fencepost.run_folder import RunFolder
from fencepost.runs.results import judging
from fencepost.runs.results.outcome import Outcome
from fencepost.scenario import read
from fencepost.scenario.lock_test import LockTestSpec, SearchSpec
from fencepost.scenario.reader import for_test
from nemesis.spec import FaultSpec
from tests.checker import script
from tests.fencepost.locktest import stories
from tests.fencepost.locktest.stories import CRASH, LATE, TWO_HOLDERS, Story, without_docker  # noqa: F401

LOAD = "".join(stories.turn(number % 3, f"s{number}") for number in range(30))
KINDS = ["kill", "power-cut", "partition", "pause"]


class Executor:
    """Runs one cluster at a time. `story` gets the number of each period and its kinds of fault."""

    def __init__(self, promises, story, load, first_token):
        self.promises, self.story, self.calls, self.first_token = promises, story, load, first_token
        self.folder, self.periods = RunFolder(Path(tempfile.mkdtemp())), []
        self.load = SimpleNamespace(has_room_for_search=lambda running, _: not running, wait=asyncio.wait)

    def cancelled(self):
        return ()

    async def run(self, case, record, **_):
        kinds = [kind for spec in case.scenario.nemesis for kind in spec.named_kinds]
        number = len(self.periods)
        self.periods.append(case.name)
        await asyncio.sleep(0)  # other clusters run meanwhile
        story = self.story(number, kinds) or Story()
        walked = replace(case.scenario, nemesis=tuple(FaultSpec(kind, ("n1",)) for kind in kinds))
        text = stories.text_of(replace(case, scenario=walked), replace(story, before=self.calls + story.before))
        events = [*(changed(one, time=0) for one in record.keywords["earlier"]), *self.with_tokens(text, number)]
        history = History.of(changed(one, index=index) for index, one in enumerate(events))
        folder = RunFolder(self.folder.cases / str(number))
        folder.path.mkdir(parents=True)
        results = judging.judge(history, judging.rules_of(case.scenario, False, self.promises))
        return Attempt(case, Outcome(case.scenario, folder, results, story.failure), history, 25)

    def with_tokens(self, text, number):
        tokens, held = itertools.count(self.first_token(number)), {}
        for one in script.events(text):
            if (one.f, one.type) == ("acquire", "ok"):
                held[one.process, one.key] = next(tokens)
            named = (one.f, one.type) in (("acquire", "ok"), ("release", "invoke"))
            yield changed(one, value={"token": held[one.process, one.key]}) if named else one


changed = msgspec.structs.replace


def adapter():
    folder = Path(tempfile.mkdtemp())
    (folder / "compose.yaml").write_text(json.dumps(stories.COMPOSE))
    source = stories.ADAPTER.format(place=stories.CLUSTER, promises={"tokens": "per-key"})
    (folder / "lock.py").write_text(source + "    def token(self, lock): ...\n")
    return str(folder / "lock.py")


def search(
    story=lambda *_: None,
    *,
    room=None,
    seed=0,
    load=LOAD,
    first_token=lambda number: 1 + 1000 * number,
    start=None,
    **spec,
):
    """Return the result of a search, and the names of its periods."""

    @contextlib.asynccontextmanager
    async def started(*_):
        yield SimpleNamespace(start=mock.AsyncMock(side_effect=start), record=mock.Mock())

    with (
        mock.patch.object(worker, "started", started),
        mock.patch.object(Plan, "no_disks", None),
        mock.patch.object(periods, "usable_kinds", return_value=KINDS),
    ):
        test = LockTestSpec(search=SearchSpec(**{"periods": 8, **spec}))
        scenario = replace(for_test(adapter(), test), seed=seed)
        lock, test_state = subject_of(scenario), LockTestState()
        executor = Executor(lock.promises, story, load, first_token)
        vars(executor.load).update(room(executor.periods) if room else {})
        searcher = Searcher(lock, executor, test_state, time.monotonic())
        asyncio.run(searcher.run())
        ended = searcher.conclude(hurried=False)
        result = test_state.summarize(lock, executor.folder.path, "n1", 1, ended, Tolerance())
        return bug_details.detailed(result, searcher, scenario), executor.periods


def needing(*needed, after=TWO_HOLDERS):
    return lambda _, kinds: set(needed) <= set(kinds) and Story(after=after)


def replay_of(result):
    return read(RunFolder(Path(result.folder, result.failures[0].folder)).repro).test.search


def test_a_long_search_that_passes_keeps_its_clusters_and_hardly_any_periods():
    result, names = search(periods=40)
    assert (result.exit_code, result.search.periods) == (0, len(names))
    assert result.search.clusters <= 4  # those without faulty disks give way, so that the disks get their share
    assert set(result.search.faults) == set(KINDS)
    assert len(result.runs) == len(list(Path(result.folder).glob("c*/*"))) <= 3


def test_clusters_end_until_the_machine_carries_the_others():
    def room(names):
        def limit():
            return 3 if len(names) < 6 else 1

        async def wait(_):
            await asyncio.sleep(0)

        return {
            "has_room_for_search": lambda running, _: running < limit(),
            "has_too_many": lambda running: running > limit(),
            "wait": wait,
        }

    result, names = search(periods=10, room=room)
    clusters = [name.split(".")[1] for name in names]
    assert (result.exit_code, len(set(clusters[:6])), len(set(clusters[-3:]))) == (0, 3, 1)


@pytest.mark.parametrize("needed", [(), ("pause",), ("kill", "partition")])
def test_a_bug_is_reduced_to_the_faults_that_it_needs_and_keeps_its_id(needed):
    results = [search(needing(*needed), seed=seed, periods=30)[0] for seed in (1, 2)]
    assert [(one.exit_code, replay_of(one).kinds) for one in results] == [(1, needed)] * 2
    assert len({bug.id for one in results for bug in one.parts}) == 1


def test_a_bug_that_never_recurs_fails_after_a_bounded_reduction():
    result, names = search(lambda number, _: number == 6 and Story(after=TWO_HOLDERS), periods=1000)
    assert result.exit_code == 1
    assert 7 < len(names) < 30


def test_a_frequent_bug_neither_fills_the_store_nor_hides_another():
    def story(number, kinds):
        return kinds and Story(after=TWO_HOLDERS + (CRASH if number == 15 else ""))

    result, _ = search(story, periods=20, keep_going=True)
    assert [one.claim for one in result.failures] == ["mutual-exclusion", "crashes"]
    assert len(list(Path(result.folder).glob("cases/*"))) < 7


def test_a_replay_ends_at_its_first_sighting():
    result, names = search(needing("kill"), kinds=("kill", "pause"))
    assert (result.exit_code, len(names)) == (1, 2)


def test_another_bug_does_not_end_a_replay():
    def story(number, kinds):
        return kinds and Story(after=TWO_HOLDERS if number == 5 else CRASH)

    replay = replay_of(search(needing("kill", after=TWO_HOLDERS + CRASH))[0])
    result, names = search(story, kinds=replay.kinds, until=replay.until)
    assert ([one.claim for one in result.failures], len(names)) == (["mutual-exclusion", "crashes"], 6)


def test_a_token_that_falls_between_two_periods_is_a_violation():
    result, _ = search(first_token=lambda number: 1 + 1000 * (number % 4))
    assert "fencing" in {one.shown_claim for one in result.parts}


def test_a_late_answer_is_a_doubt_until_another_cluster_repeats_it():
    assert search(lambda number, _: number == 1 and Story(after=LATE))[0].exit_code == 2
    assert search(needing("kill", after=LATE))[0].exit_code == 1


@pytest.mark.parametrize(("failing", "code"), [({2}, 0), ({2, 3}, 255), ({2, 5, 6}, 255)])
def test_a_harness_failure_counts_unless_the_repeat_of_its_period_works(failing, code):
    assert search(lambda number, _: number in failing and Story(failure="no healing"))[0].exit_code == code


def test_a_search_in_which_every_period_fails_gives_up():
    result, names = search(lambda *_: Story(failure="the adapter cannot be loaded"), periods=1000)
    assert result.exit_code == 255
    assert len(names) <= 4


def test_two_holders_outrank_a_harness_failure():
    assert search(lambda *_: Story(before=TWO_HOLDERS, failure="no healing"))[0].exit_code == 1


@pytest.mark.parametrize("answer", ["fail held", "fail no-leader"])
def test_a_majority_that_once_granted_nothing_is_no_pass(answer):
    calls = "".join(f"@ {7 + at}\n2 acquire f{at} {stories.TERMS}\n2 {answer}\n" for at in range(0, 60, 2))
    stall = stories.nemesis("no-failover", kind="kill", nodes=["n1"], ms=60_000)
    for last, code in (("", 0), (stall, 2)):
        story = Story(during=calls + last, during_s=60)
        assert search(lambda number, _, story=story: number == 1 and story)[0].exit_code == code


def test_fuzz_keeps_what_a_file_says_about_its_search():
    given = SearchSpec(("kill",), nodes=5, until="fencing")
    scenario = for_test("etcd-lock", LockTestSpec(search=given))
    assert seeded_runs.search(scenario, 0, None, SearchSpec(periods=2)).test.search == replace(given, periods=2)


def test_too_little_load_is_a_gap():
    assert search(load="")[0].exit_code == 3


def test_a_kind_of_fault_that_never_works_is_a_gap():
    result, _ = search(lambda *_: Story(skipped=("pause",)), periods=20)
    assert result.exit_code == 3
    assert "pause" in result.untested


def test_a_cluster_that_never_starts_is_an_error():
    assert search(start=PlaceError("no image"))[0].exit_code == 255
