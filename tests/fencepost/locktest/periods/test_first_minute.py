"""A search reaches its races without waiting for a lease, and shows its progress within a period."""

from functools import partial

import msgspec
import pytest

from fencepost.campaigns.locktest.periods import periods
from fencepost.campaigns.locktest.periods.running_counts import RunningCounts
from fencepost.campaigns.locktest.periods.searcher import Searcher
from nemesis import kinds
from tests.checker import script
from tests.fencepost.locktest import stories
from tests.fencepost.locktest.periods import scripted_search
from tests.fencepost.locktest.stories import without_docker  # noqa: F401

MEASURING, RACES, SHORT_LEASES = (kinds.FAILOVERS, False), (kinds.RACES, False), (kinds.FAILOVERS, True)


@pytest.mark.parametrize(
    ("seconds", "count", "expected"),
    [
        (600, None, [MEASURING, RACES, SHORT_LEASES]),
        (70, None, [MEASURING, RACES, SHORT_LEASES]),
        (30, None, [SHORT_LEASES]),
        (600, 2, [SHORT_LEASES, RACES]),
    ],
)
def test_races_come_before_short_leases_if_both_fit(seconds, count, expected, monkeypatch):
    walks, run = [], scripted_search.Executor.run

    def noting(executor, case, *arguments, **options):
        nonlocal seconds
        for walk in case.scenario.nemesis:
            walks.append((dict(walk.options)["steps"], case.scenario.workload.lease_ms < 1000 * periods.LEASE_S))
            seconds -= walk.for_ns / 1e9
        return run(executor, case, *arguments, **options)

    monkeypatch.setattr(scripted_search.Executor, "run", noting)
    monkeypatch.setattr(Searcher, "_spare_s", lambda _: seconds * (len(walks) < len(expected)))
    scripted_search.search(periods=count)
    assert walks == expected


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
