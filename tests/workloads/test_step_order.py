"""Steps that follow one another instead of the clock."""

from dataclasses import replace

from cluster.systems.base import Outcome
from tests.workloads.steps import acquire, done, release
from tests.workloads.virtual import MS, constant

REFUSED = constant(10 * MS, Outcome("fail", error="held"))
GRANTED = constant(10 * MS, Outcome("ok", {"token": 1}))


def starts(steps, respond):
    return [(event.process, event.time // MS) for event in done(steps, respond)]


def test_at_counts_from_the_awaited_signal():
    steps = [
        replace(acquire(5, 1), after=("a",)),
        replace(acquire(0, 2), after=("a.started",)),
        replace(acquire(100, 0), id="a"),
    ]
    assert starts(steps, REFUSED) == [(0, 100), (2, 100), (1, 115)]


def test_a_skipped_step_keeps_its_place_in_the_order():
    steps = [
        replace(acquire(0, 2), after=("skipped",)),
        acquire(0, 0, "never"),
        replace(release(0, 0, "never"), id="skipped", after=("slow",)),
        replace(acquire(500, 1), id="slow"),
    ]
    assert starts(steps, REFUSED) == [(0, 0), (1, 500), (2, 510)]


def test_a_step_is_retried_until_it_succeeds_or_its_time_is_over():
    steps = [replace(acquire(0, 0), id="a", retry_ns=700 * MS), replace(acquire(0, 1), after=("a",))]
    assert starts(steps, REFUSED) == [(0, 0), (0, 310), (0, 620), (1, 630)]
    assert starts(steps, constant(10 * MS, Outcome("ok", {"token": 1}))) == [(0, 0), (1, 10)]


def test_a_retry_ends_at_a_signal_or_at_an_answer():
    polls = replace(acquire(0, 0), retry_ns=9000 * MS)
    steps = [replace(polls, until=("b",)), replace(acquire(400, 1), id="b")]
    assert starts(steps, REFUSED) == [(0, 0), (0, 310), (1, 400)]
    patient = replace(polls, until=("answer",), retry_ns=400 * MS)
    assert starts([patient], REFUSED) == [(0, 0)]
    assert starts([patient], constant(10 * MS, Outcome("fail", error="no-leader"))) == [(0, 0), (0, 310)]


def test_a_lock_is_renewed_until_a_signal():
    renew = replace(release(0, 0, "a"), do="renew", retry_ns=9000 * MS, until=("b",))
    events = done([acquire(0, 0, "a"), renew, replace(acquire(400, 1), id="b")], GRANTED)
    assert [(event.f, event.time // MS) for event in events if event.process == 0] == [
        ("acquire", 0),
        ("renew", 10),
        ("renew", 320),
    ]


def test_each_turn_releases_its_grant():
    steps = [replace(acquire(0, 0), id="a", turns=2, hold_ns=50 * MS), replace(acquire(0, 1), after=("a",))]
    events = done(steps, GRANTED)
    assert [(event.f, event.time // MS) for event in events] == [
        ("acquire", 0),
        ("release", 60),
        ("acquire", 110),
        ("release", 170),
        ("acquire", 180),
    ]
    assert events[1].value == {"token": 1}
    assert starts(steps, REFUSED) == [(0, 0), (0, 310), (1, 320)]


def test_a_signal_shortens_the_retries_of_a_release_but_does_not_skip_it():
    value = (("token", 1),)
    failing = replace(release(0, 0, None), value=value, after=("b",), until=("b",), retry_ns=60_000 * MS)
    times = starts([failing, replace(acquire(0, 1), id="b")], constant(10 * MS, Outcome("info", error="raised")))
    assert (times[1], times[-1]) == ((0, 10), (times[-1][0], 1870))
