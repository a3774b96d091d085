"""A search varies the races whose outcome was new, and a suite keeps them for its next night."""

import random
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from checker.history import History
from checker.timeline import Timeline
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.periods import modes, race_outcomes
from fencepost.campaigns.locktest.periods.race_pool import RacePool
from fencepost.gates.suites import race_ledger
from fencepost.gates.suites.planning import Plan
from fencepost.gates.suites.race_ledger import RaceLedger
from fencepost.results.entries.node_logs import stamped
from fencepost.scenario import read
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.suite_file import SuiteEntry
from nemesis.walk.move_names import is_composed, kinds_of, name_of
from tests.checker import script
from tests.fencepost.locktest import stories
from tests.fencepost.locktest.periods import scripted_search
from tests.fencepost.locktest.stories import nemesis, without_docker  # noqa: F401

A, B, C = "pause follower > wait 77777ms+ask", "stop follower+ask", "pause others+ask"


def deal(pool, kinds=modes.COMPOSED.main, skipped=(), seed=0):
    return pool.deal(kinds, skipped, random.Random(seed))


def test_the_best_races_are_those_that_add_to_the_scripts_and_to_each_other():
    pool = RacePool()
    pool.add([("jump-clock", {1}), (A, {1, 2}), (B, {1})])
    assert pool.best == [A]
    pool.add([(C, {2, 3})])
    assert pool.best == [C]
    pool.add([("deliver-late+ask", {2, 3})])
    assert (pool.best, pool.tried) == ([], {A, B, C})


def test_a_race_with_a_new_outcome_is_varied_and_none_is_dealt_twice():
    pools = RacePool(), RacePool()
    for pool, traits in zip(pools, (set(), {1}), strict=True):
        pool.add([(A, traits)])
    assert [any("77777" in race for race in deal(pool)) for pool in pools] == [False, True]
    first = deal(pools[0])
    assert len(set(map(name_of, first))) == len(first)
    pools[0].add((race, set()) for race in first)
    assert set(first).isdisjoint(deal(pools[0]))


def test_an_earlier_best_race_runs_first_and_keeps_its_place_only_until_then():
    pool = RacePool([A, B])
    assert deal(pool)[:3:2] == (A, B)
    pool.add([(A, set())])
    assert pool.best == [B]


def test_no_race_has_a_skipped_name_or_a_kind_that_the_cluster_cannot_get():
    races = deal(RacePool([A, B]), ["kill", "pause"], {"restart-voters", name_of(A)})
    assert set().union(*map(kinds_of, races)) == {"kill", "pause"}
    assert {"restart-voters", name_of(A)}.isdisjoint(map(name_of, races))


def outcomes(folder, *races):
    """Return the traits of races in which n1 misses `writes` in a pause, `leader` follows, and n2 logs `line`."""
    lines, log = [], b""
    for number, race in enumerate(races):
        said = {"fault": f"w{number}", "targets": ["n1"], "evidence": "seen"}
        lines += [f"@ {10 * number}", nemesis("leader", node="n1", term=2 * number), nemesis("move", move=A)]
        lines += [nemesis("pause", action=action, **said) for action in ("inject", "injected")]
        lines += [stories.turn(0, f"k{number}-{key}") for key in range(race.get("writes", 0))]
        lines += [nemesis("pause", action=action, **said) for action in ("heal", "healed")]
        lines += [nemesis("leader", node=race.get("leader", "n1"), term=2 * number + 1)]
        lines += [nemesis("move", move="kill-leader")]
        log += stamped(race.get("line", b"voted in term %d" % number), (10 * number + 1) * 10**9)
        lines.insert(-1, f"@ {10 * number + 5}")
    run = RunFolder(folder)
    run.timed_log("n2").parent.mkdir(parents=True)
    run.timed_log("n2").write_bytes(log)
    history = History.of(script.events("\n".join(lines)))
    evidence = SimpleNamespace(history=history, timeline=Timeline.of(history.events))
    attempt = SimpleNamespace(evidence=evidence, outcome=SimpleNamespace(folder=run))
    return [traits for _, traits in race_outcomes.of_period(attempt)]


@pytest.mark.parametrize(
    ("first", "second", "is_new"),
    [
        ({}, {}, False),
        ({}, {"leader": "n3"}, True),
        ({"leader": "n2"}, {"leader": "n3"}, False),
        ({}, {"writes": 1}, True),
        ({"writes": 1}, {"writes": 3}, False),
        ({"writes": 1}, {"writes": 100}, True),
        ({}, {"line": b"truncating the log"}, True),
    ],
)
def test_an_outcome_is_who_led_who_was_behind_and_what_was_logged(tmp_path, first, second, is_new):
    before, after = outcomes(tmp_path, first, second)
    assert bool(after - before) == is_new


def searched(monkeypatch, story=lambda *_: None, **spec):
    """Return a scripted search's result, and the races of each period. A period makes the first of its races."""
    dealt, run = [], scripted_search.Executor.run

    def noting(executor, case, *arguments, **options):
        dealt.append([race for walk in case.scenario.nemesis for race in walk.listed("moves")])
        return run(executor, case, *arguments, **options)

    def told(*_):
        moves = "".join(nemesis("move", move=race) + "\n" for race in dealt[-1][:1])
        return replace(story(dealt) or stories.Story(), before=moves)

    monkeypatch.setattr(scripted_search.Executor, "run", noting)
    return scripted_search.search(told, **spec)[0], dealt


def test_a_long_search_composes_races_and_reports_how_many_ran(monkeypatch):
    result, dealt = searched(monkeypatch, periods=30)
    firsts = [races[0] for races in dealt if races]
    assert all(map(is_composed, firsts))
    assert result.search.composed_races == len(firsts) > 1


def test_a_replay_begins_with_its_races(monkeypatch):
    _, dealt = searched(monkeypatch, periods=2, kinds=("pause", "kill"), races=(A,))
    assert dealt[-1][0] == A


def test_a_suite_gives_a_search_the_best_races_of_its_last_one(tmp_path):
    entry = SuiteEntry(tmp_path / "nightly.yaml", test=(scripted_search.adapter(), LockTestSpec()), fuzz=True)

    def night(**figures):
        plan = Plan([entry], seed=0, races=RaceLedger(tmp_path))
        job = plan.next(0)
        plan.tested(job.place, SimpleNamespace(cases=(), search=SimpleNamespace(**figures)))
        return job.entry.load().test.search.races

    assert night(composed_races=3, best_races=[A, "a step of a later release"]) == ()
    assert night(composed_races=0, best_races=[]) == (A,)
    assert night(composed_races=1, best_races=[B]) == (A,)
    (tmp_path / race_ledger.FILE).write_text("{")
    assert night(composed_races=1, best_races=[C]) == ()
    assert night(composed_races=0, best_races=[]) == (C,)


def test_a_symptom_of_a_composed_race_is_confirmed_by_that_race(monkeypatch):
    def story(dealt):
        first = next((races[0] for races in dealt if races), None)
        return first in dealt[-1] and stories.Story(after=stories.LATE)

    result, dealt = searched(monkeypatch, story, periods=30)
    replay = read(RunFolder(Path(result.folder, result.failures[0].folder)).repro)
    assert result.exit_code == 1
    assert replay.test.search.races == (next(filter(None, dealt))[0],)
