"""Clients that do what a list says, and nothing else."""

from __future__ import annotations

import pytest

from cluster.systems.base import Outcome
from tests.workloads.simulate import simulate
from tests.workloads.steps import ASKED, acquire, done, release
from tests.workloads.virtual import MS, LockService, constant
from workloads.scripted_steps import scripted
from workloads.spec import Step


def test_each_step_comes_at_its_moment_on_its_client() -> None:
    steps = [acquire(5, 2), Step(7 * MS, 0, "inspect", "k2"), acquire(100, 1)]
    said = [(event.time // MS, event.process, event.f, event.key) for event in done(steps, constant(MS))]
    assert said == [(5, 2, "acquire", "k1"), (7, 0, "inspect", "k2"), (100, 1, "acquire", "k1")]


def test_a_release_has_the_token_of_the_grant_that_it_names_whoever_makes_it() -> None:
    events = done([acquire(0, 0, "a"), acquire(20, 2), release(50, 1, "a"), acquire(100, 2, "b")], LockService(1))
    assert [(event.process, event.f, event.value) for event in events] == [
        (0, "acquire", dict(ASKED)),
        (2, "acquire", dict(ASKED)),
        (1, "release", {"token": 1}),
        (2, "acquire", dict(ASKED)),
    ]


def test_a_step_waits_for_its_grant_and_its_client() -> None:
    granted = constant(30 * MS, Outcome("ok", {"token": 9}))
    events = done([acquire(0, 0, "a"), release(1, 1, "a"), acquire(2, 0)], granted)
    assert [(event.time // MS, event.process, event.f) for event in events] == [
        (0, 0, "acquire"),
        (30, 1, "release"),
        (30, 0, "acquire"),
    ]


def test_what_is_about_a_grant_that_never_came_is_left_out() -> None:
    for outcome in (Outcome("fail", error="held"), Outcome("info", error="timeout")):
        events = done([acquire(0, 0, "a"), release(10, 0, "a"), release(20, 1, "a")], constant(MS, outcome))
        assert [event.f for event in events] == ["acquire"]


@pytest.mark.parametrize(
    ("leases_ms", "until", "outcome", "pause_ms"),
    [
        ((60_000, 60_000), ("over",), Outcome("fail", error="held"), 1000),
        ((60_000, 5_000), ("over",), Outcome("fail", error="held"), 500),
        ((2_000, 60_000), ("over",), Outcome("fail", error="held"), 300),
        ((60_000, 60_000), (), Outcome("fail", error="held"), 300),
        ((60_000, 60_000), ("over",), Outcome("info", error="timeout"), 300),
    ],
)
def test_only_a_step_that_polls_a_long_lease_slows_down(
    leases_ms: tuple[int, int], until: tuple[str, ...], outcome: Outcome, pause_ms: int
) -> None:
    usual_ms, own_ms = leases_ms
    step = Step(0, 0, "acquire", "k1", (("lease_ms", own_ms), ("wait_ms", 0)), retry_ns=1500 * MS, until=until)
    _, answer, again, *_ = simulate(scripted([step], lease_ms=usual_ms), constant(MS, outcome), threads=1)
    assert again.time - answer.time == pause_ms * MS
