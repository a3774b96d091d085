"""The kinds `worker` and `several-locks`: what they do after each answer, exceptions of a library among them."""

from __future__ import annotations

from dataclasses import replace

from checker.history import Event
from workloads.behaviours.library_workloads import RELEASES_MAX, Worker
from workloads.generators.client_state_machine import Agenda
from workloads.generators.seeds import Seed
from workloads.spec import WorkloadSpec

SPEC = WorkloadSpec("worker", 1, 3, 10.0, 1000, (10, 20), wait_ms=400)


def answered(agenda: Agenda, type: str = "ok", **value: object) -> Event:
    step = agenda[0]
    return Event(0, 0, 0, type, step.f, key=step.key, value=value or None)


def calls(agenda: Agenda) -> list[tuple[str, str]]:
    return [(step.f, step.key) for step in agenda]


def test_a_release_that_raised_is_tried_again_and_not_for_ever() -> None:
    worker, seed = Worker(SPEC), Seed(1)
    agenda = worker.begin(seed, 0)
    agenda = worker.react(seed, agenda, answered(agenda, grant=5))
    assert (agenda[-1].f, agenda[-1].value) == ("release", {"grant": 5})
    for _ in range(RELEASES_MAX - 1):
        agenda = worker.resume_after_unknown(agenda)
        assert calls(agenda) == [("release", agenda[0].key)]
    assert worker.resume_after_unknown(agenda) == ()


def test_who_can_be_asked_is_and_an_exception_does_not_end_the_work() -> None:
    worker = Worker(replace(SPEC, asks=("lost", "renew")))
    asked = set()
    for number in range(200):
        seed = Seed(number)
        agenda = worker.begin(seed, 0)
        agenda = worker.react(seed, agenda, answered(agenda, grant=5))
        if len(agenda) == 2:
            asked.add(agenda[0].f)
            assert calls(worker.resume_after_unknown(agenda)) == [("release", agenda[1].key)]
    assert asked == {"lost", "renew"}


def test_a_second_lock_is_a_later_one_and_both_are_given_back() -> None:
    worker, several = Worker(SPEC, several=True), 0
    for number in range(50):
        seed = Seed(number)
        agenda = worker.begin(seed, 0)
        first = agenda[0].key
        agenda = worker.react(seed, agenda, answered(agenda, grant=1))
        if agenda[0].f != "acquire":
            continue
        several += 1
        second = agenda[0].key
        assert second > first
        assert calls(worker.react(seed, agenda, answered(agenda, "fail"))) == [("release", first)]
        agenda = worker.react(seed, agenda, answered(agenda, grant=2))
        assert calls(agenda) == [("release", second), ("release", first)]
        assert [step.value for step in agenda] == [{"grant": 2}, {"grant": 1}]
    assert several > 5
