"""A search reaches its races without waiting for a lease, and shows its progress within a period."""

from functools import partial

import msgspec

from fencepost.campaigns.locktest.periods import periods
from fencepost.campaigns.locktest.periods.running_counts import RunningCounts
from fencepost.campaigns.locktest.periods.searcher import Searcher
from nemesis import kinds
from tests.checker import script
from tests.fencepost.locktest import stories
from tests.fencepost.locktest.periods import scripted_search
from tests.fencepost.locktest.stories import without_docker  # noqa: F401


def noted_periods(monkeypatch, count, **options):
    """Return the scenarios of a search's first periods with faults."""
    scenarios, run = [], scripted_search.Executor.run

    def noting(executor, case, *arguments, **options):
        scenarios.extend([case.scenario] if case.scenario.nemesis else [])
        return run(executor, case, *arguments, **options)

    monkeypatch.setattr(scripted_search.Executor, "run", noting)
    monkeypatch.setattr(Searcher, "_spare_s", lambda _: 140 * (len(scenarios) < count))
    scripted_search.search(**options)
    return scenarios


def test_the_first_failovers_abandon_short_leases_and_have_no_cut_that_would_outlast_them(monkeypatch):
    first, races, lapses = noted_periods(monkeypatch, 3, periods=None)
    assert first.workload.lease_ms < 1000 * periods.LEASE_S
    assert first.workload.overrun == periods.ABANDONED_SHARE
    assert set(first.nemesis[0].named_kinds) == {kinds.KILL, kinds.PAUSE}
    steps = [scenario.nemesis[0].given()["steps"] for scenario in (first, races, lapses)]
    assert steps == [kinds.FAILOVERS, kinds.RACES, kinds.LAPSES]


def test_a_search_of_so_many_periods_lets_its_first_cut_outlast_a_lease(monkeypatch):
    first, races = noted_periods(monkeypatch, 2, periods=2)
    assert first.workload.lease_ms < first.workload.hold_ms[1]
    assert kinds.PARTITION in first.nemesis[0].named_kinds
    assert races.nemesis[0].given()["steps"] == kinds.RACES


def test_a_growing_history_is_counted_once_wherever_it_ends(tmp_path):
    lines = [stories.nemesis("move", move="kill-leader+early")]
    lines += [stories.nemesis("kill", fault="w1", action=action) for action in ("inject", "injected")]
    events = script.events("\n".join([*lines, stories.turn(0, "k")]))
    content = b"".join(msgspec.json.encode(event) + b"\n" for event in events)
    counts = RunningCounts(tmp_path / "history")
    counts.update()
    for end in (*range(0, len(content), 37), None):
        counts.history.write_bytes(content[:end])
        counts.update()
    assert (counts.faults, counts.calls, counts.move) == (1, 2, "kill-leader")


def test_clients_that_have_not_met_in_the_first_seconds_do_not_end_the_search(monkeypatch):
    run, fine = scripted_search.Executor.run, stories.fine

    async def without_rivals_at_first(executor, case, *arguments, **options):
        monkeypatch.setattr(stories, "fine", fine if executor.periods else partial(stories.turn, 0))
        return await run(executor, case, *arguments, **options)

    monkeypatch.setattr(scripted_search.Executor, "run", without_rivals_at_first)
    result, names = scripted_search.search(periods=2)
    assert (result.exit_code, len(names)) == (0, 3)
