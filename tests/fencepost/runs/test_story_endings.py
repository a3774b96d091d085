"""What a story reports when it ends early."""

import asyncio

import pytest

from fencepost.results.of_run import result_of
from fencepost.runs.stories.seats import Seats
from tests.fencepost.runs.simulated_stories import FIRST
from tests.fencepost.runs.simulated_stories import perform as perform


@pytest.mark.parametrize(("silent_s", "code"), [(7, 3), (10_000, 1)])
def test_a_healed_node_that_never_serves_again_is_a_finding(perform, monkeypatch, silent_s, code):
    serve, back_s = Seats.await_service, []

    async def late(seats, node, budget_s):
        now_s = asyncio.get_running_loop().time()
        back_s.append(now_s + silent_s)
        await asyncio.sleep(max(0, back_s[0] - now_s) * (node == "n2"))
        await serve(seats, node, budget_s)

    monkeypatch.setattr(Seats, "await_service", late)
    steps = FIRST, "after: [f.healed, n2.serves], client: 1, do: acquire, key: other, expect: granted"
    run = perform(
        steps, ["id: f, fault: kill, target: n2, after: first, for: 1s"], "checks: [available]", "time_limit: 60s"
    )
    assert run.results.exit_code == code


def test_a_holder_that_dies_is_no_lack_of_coverage_beside_a_violation(perform):
    run = perform([FIRST, "id: gone, client: 0, do: die", "after: gone, client: 1, do: acquire, expect: granted"])
    assert run.violated
    assert not result_of(run.results).blocking
