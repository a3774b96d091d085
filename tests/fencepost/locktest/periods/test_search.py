"""The decisions of a search on a cluster. Its periods' histories are constructed; all rules are the real ones."""

import asyncio
from collections import defaultdict
from dataclasses import replace
from pathlib import Path

import pytest

from cluster.errors import PlaceError
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest import seeded_runs
from fencepost.campaigns.locktest.periods import search_log
from fencepost.campaigns.locktest.periods.searcher import Searcher
from fencepost.runs.analysis.stored_run import StoredRun
from fencepost.scenario import read
from fencepost.scenario.lock_test import LockTestSpec, SearchSpec
from fencepost.scenario.reader import for_test
from tests.fencepost.locktest import stories
from tests.fencepost.locktest.periods.scripted_search import KINDS, search
from tests.fencepost.locktest.stories import CRASH, LATE, TWO_HOLDERS, Story, without_docker  # noqa: F401


def needing(*needed, after=TWO_HOLDERS):
    return lambda _, kinds: set(needed) <= set(kinds) and Story(after=after)


def replay_of(result):
    return read(RunFolder(Path(result.folder, result.failures[0].folder)).repro).test.search


@pytest.mark.slow
def test_a_long_search_that_passes_keeps_its_clusters_and_hardly_any_periods():
    result, names = search(periods=40)
    assert (result.exit_code, result.search.periods) == (0, len(names))
    assert result.search.clusters <= 8  # one for each lap
    assert set(result.search.faults) == set(KINDS)
    assert len(result.runs) == len(list(Path(result.folder).glob("c*/*"))) <= 2 + len(KINDS)


def test_a_period_is_kept_for_each_kind_of_fault():
    had = {}
    result, names = search(lambda number, kinds: had.update({number: kinds}))
    kept = {kind for run in result.runs for kind in had[names.index(run.name)]}
    assert kept == set(result.search.faults)


@pytest.mark.parametrize("room", [1, 100])
def test_periods_with_an_exempt_overlap_stay_on_disk_up_to_a_limit(monkeypatch, room):
    monkeypatch.setattr(search_log, "KEPT_MAX", room)
    held, overlap = f"1 acquire k1 {stories.TERMS}\n1 ok\n", f"{stories.turn(2, 'k1')}1 release k1\n1 ok\n"
    story = Story(before=held, after=overlap, during_s=100)
    result, _ = search(lambda _, kinds: kinds and story, lease="renewed", kinds=("kill",), periods=4)
    assert (result.failures, bool(result.limits)) == ([], True)
    assert len(list(Path(result.folder).glob("cases/*"))) == len(result.runs) + min(room, 3)


def test_the_first_cluster_has_faulty_disks_and_then_takes_turns_with_a_plain_one():
    had = defaultdict(set)
    _, names = search(lambda number, kinds: had[number].update(kinds), periods=7)
    equipped = {names[number].split(".")[1] for number, kinds in had.items() if "power-cut" in kinds}
    assert equipped == {"1", "3"}


def test_the_last_seconds_are_not_spent_on_a_change_of_clusters(monkeypatch):
    monkeypatch.setattr(Searcher, "boot_s", 15)
    monkeypatch.setattr(Searcher, "_spare_s", lambda _: 25)
    result, names = search(periods=6)
    assert (result.search.clusters, len(names) > 6) == (1, True)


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

    result, names = search(periods=10, room=room, kinds=("kill",))  # so no cluster ends for one of another sort
    clusters = [name.split(".")[1] for name in names]
    assert (result.exit_code, set(clusters[:6])) == (0, {"1", "2", "3"})
    assert clusters[6:] == sorted(clusters[6:])
    assert len(set(clusters[6:]) & set(clusters[:6])) == 1


@pytest.mark.parametrize("needed", [(), ("pause",), ("kill", "partition")])
def test_a_bug_replays_with_the_faults_that_it_needs_and_keeps_its_id(needed):
    results = [search(needing(*needed), seed=seed, periods=30)[0] for seed in (1, 2)]
    assert [(result.exit_code, set(needed) - set(replay_of(result).kinds)) for result in results] == [(1, set())] * 2
    assert len({bug.id for result in results for bug in result.parts}) == 1


def test_a_safety_violation_ends_the_search_without_recurring():
    result, names = search(lambda number, _: number == 6 and Story(after=TWO_HOLDERS), periods=1000)
    assert (result.exit_code, len(names)) == (1, 7)


@pytest.mark.slow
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


def test_a_stored_period_keeps_its_own_checks_although_it_replays_as_a_search():
    result, _ = search(needing("kill"))
    folder = RunFolder(Path(result.folder, result.failures[0].folder))
    replay = read(folder.repro)
    assert "recovery" not in replay.checks
    folder.scenario.write_text(
        "{place: sim, nodes: 3, workload: {steps: [{client: 0, do: acquire}]}, checks: [recovery]}"
    )
    assert StoredRun(folder).scenario.checks == ("recovery",)
