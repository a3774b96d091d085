"""A client that is paused in the middle of a refused acquire may block others, but only until that call ends."""

import pytest

import checker
from tests.fencepost.synthetic import Script


@pytest.mark.parametrize(("polls_from_ms", "violated"), [(1_000, ()), (9_000, ("available",))])
def test_refusals_count_only_after_the_interrupted_call(polls_from_ms, violated):
    script, asked = Script(), {"lease_ms": 30_000, "wait_ms": 0}
    script.call(0, 8_100, 0, "acquire", asked, "fail", key="k", error="held")
    for at, action in ((10, "inject"), (20, "injected"), (8_000, "healed")):
        script.nemesis(at, "client-pause", action=action, fault="f1", targets=["client-0"])
    for at in range(polls_from_ms, polls_from_ms + 5_000, 300):
        script.call(at, 5, 1, "acquire", asked, "fail", key="k", error="held")
    assert checker.check(checker.History.of(script.events()), ["available"]).violated == violated


@pytest.mark.parametrize(
    ("wait_ms", "polls_from_ms", "violated"),
    [(0, 5_000, ()), (0, 13_000, ("available",)), (12_000, 5_000, ("available",))],
)
def test_a_contender_whose_server_rejoins_slowly_keeps_its_place_only_while_it_is_late(
    wait_ms, polls_from_ms, violated
):
    script, asked = Script(), {"lease_ms": 30_000, "wait_ms": 0}
    script.call(0, 12_100, 0, "acquire", asked | {"wait_ms": wait_ms}, "fail", key="k", error="held")
    for at, action in ((10, "inject"), (20, "injected"), (2_000, "healed")):
        script.nemesis(at, "pause", action=action, fault="f1", targets=["n1"])
    for at in range(polls_from_ms, polls_from_ms + 5_000, 300):
        script.call(at, 5, 1, "acquire", asked, "fail", key="k", error="held")
    assert checker.check(checker.History.of(script.events()), ["available"]).violated == violated
