"""A case counts only if it reached its situation, every case has the same ending, and combinations are covered."""

import asyncio
import contextlib
from dataclasses import replace
from functools import cache

import pytest

import checker
from checker import Options, Promises
from checker.history import History
from fencepost.campaigns.locktest.cases import (
    baseline_cases,
    combined_cases,
    requirements,
    standard_cases,
    traced_cases,
)
from fencepost.campaigns.locktest.cases.baseline_requests import Request
from fencepost.campaigns.locktest.cases.case_scenario import KEY, VICTIM, WITNESS
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.campaigns.locktest.planning import scheduler
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.campaigns.locktest.sequences import named_cases
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from fencepost.scenario.rules.validation import rule_violations
from tests.checker import script
from tests.fencepost.locktest import scripted_lock
from tests.fencepost.locktest.scripted_lock import schedule

ASK = 'acquire k1 lease_ms=30000 wait_ms={} step="{}"'.format
HELD = f"0 {ASK(0, 'own')}\n0 ok\n"
RAISED = "info raised ClientError"


@cache
def lock(name, **settings):
    return subject_of(for_test(name, LockTestSpec(**settings)))


def traces(subject):
    sent = [Request("GET", 1, True, can_fail=True), Request("SET", 1, True, can_fail=True)]
    return dict.fromkeys(baseline_cases.situations_of(subject), sent)


def all_cases(subject):
    yield from standard_cases.cases(subject)
    yield from named_cases.cases(subject)
    yield from combined_cases.cases(subject, traces(subject))
    for situation in traces(subject):
        yield situation.traced(subject)
        yield from traced_cases.cases(subject, situation, traces(subject))


@pytest.mark.parametrize(
    ("requirement", "text", "reached"),
    [
        (requirements.refused("ask", ""), f"{HELD}1 {ASK(0, 'ask')}\n1 fail held", True),
        (requirements.refused("ask", ""), f"{HELD}1 {ASK(0, 'ask')}\n1 {RAISED}", False),
        (requirements.refused("ask", ""), f"{HELD}1 {ASK(0, 'ask')}\n1 {RAISED}\n4 {ASK(0, 'ask')}\n4 fail held", True),
        (requirements.refused("ask", ""), f"{HELD}@ 40\n1 {ASK(0, 'ask')}\n1 ok", False),
        (requirements.refused("ask", ""), HELD, False),
        (requirements.answered("ask", ""), f"1 {ASK(0, 'ask')}\n1 {RAISED}", False),
        (requirements.granted("own", ""), HELD, True),
        (requirements.if_granted("own", requirements.refused("ask", "")), HELD, False),
        (requirements.if_granted("other", requirements.refused("ask", "")), HELD, True),
        (requirements.blocked("ask", ""), f"1 {ASK(9000, 'ask')}\n1 ok", False),
        (requirements.blocked("ask", ""), f"1 {ASK(9000, 'ask')}\n@ 1\n1 ok", True),
        (requirements.timed("ask"), f"{HELD}1 {ASK(4000, 'ask')}\n@ 4.1\n1 info gave up", True),
        (requirements.timed("ask"), f"{HELD}1 {ASK(4000, 'ask')}\n1 info gave up", False),
        (requirements.kept_waiting("ask", "it cannot"), f"{HELD}1 {ASK(-1, 'ask')}\n1 info gave up", False),
        (requirements.contended(["a", "b"]), f"0 {ASK(0, 'a')}\n1 {ASK(0, 'b')}\n0 ok\n1 fail held", True),
        (requirements.contended(["a", "b"]), f"0 {ASK(0, 'a')}\n0 ok\n1 {ASK(0, 'b')}\n1 fail held", False),
        (requirements.contended(["a", "b"]), f"0 {ASK(0, 'a')}\n1 {ASK(0, 'b')}\n0 ok\n1 {RAISED}", False),
    ],
)
def test_a_situation_is_read_from_the_history(requirement, text, reached, tmp_path):
    history = History.of(script.events(text))
    results = checker.check(history, ("mutual-exclusion", "timely"), Options(promises=Promises()))
    assert (requirement(requirements.Evidence(history, results, tmp_path / "none")) is None) is reached


def test_an_unmet_requirement_voids_a_pass_but_not_a_violation(tmp_path):
    case = replace(baseline_cases.ACQUIRE.traced(lock("planted")), requires=(lambda _: "the reason",))
    passed = replace(scripted_lock.attempt(case, scripted_lock.FINE, tmp_path / "a"), case=case)
    assert passed.state, passed.reason == ("not exercised", "the reason")
    assert set(passed.guarantees.values()) == {"not exercised"}
    assert replace(scripted_lock.attempt(case, scripted_lock.TWO_HOLDERS, tmp_path / "b"), case=case).state == (
        "broken"
    )


@pytest.mark.parametrize(
    ("name", "runs"), [("client-clock-back", 3), ("overrun", 2), ("wait-unlimited", 1), ("wait-unlimited-long", 0)]
)
def test_a_case_that_misses_its_situation_is_adapted_or_repeated(name, runs, tmp_path, monkeypatch):
    class Executor(scripted_lock.Executor):
        async def run(self, case):
            ran.append(case)
            attempt = await super().run(case)
            missed = case.name not in {one.name for one in traces(subject)}
            return replace(attempt, case=replace(case, requires=(lambda _: "missed" if missed else None,)))

    monkeypatch.setattr(scheduler, "shared_launcher", lambda **_: contextlib.nullcontext())
    subject, ran = lock("planted", only=(name,)), []
    asyncio.run(schedule(subject, Executor(tmp_path, {}, ()), LockTestState()))
    titles = [case.title for case in ran if case.name == name]
    assert (len(titles), len(set(titles))) == (runs, (runs + 1) // 2)
    first, *_, last = [case.scenario for case in ran if case.name == name] * 2 or [None] * 2
    assert runs < 2 or (last.workload.lease_ms, list(rule_violations(last))) == (2 * first.workload.lease_ms, [])


@pytest.mark.parametrize("library", ["planted:CorrectRenew", "planted:CorrectWatchdog", "kazoo-semaphore"])
def test_every_case_ends_by_asking_for_one_holder_too_many(library):
    subject = lock(library)
    for case in all_cases(subject):
        steps = [step for step in case.scenario.workload.steps if step.do == "acquire"]
        ending = steps[[step.id for step in steps].index("works-again") :]
        asks = [step for step in ending if step.client == WITNESS]
        assert (ending[0].client, len(asks)) == (VICTIM, 1 + subject.kept_alive), case.name
        assert not subject.kept_alive or asks[-1].at_ns > subject.lease_s * 10**9, case.name
        assert case.requires, case.name


def test_a_lock_may_have_only_one_lease_per_key():
    # `mixed-leases` is optional, and finds out whether the lock allows several.
    for case in (one for one in all_cases(lock("planted:CorrectRenew")) if one.name != "mixed-leases"):
        steps = case.scenario.workload.steps
        before = steps[: [step.id for step in steps].index("free-again")]
        assert len({step.value[0] for step in before if (step.do, step.key) == ("acquire", KEY)}) <= 1, case.name


def test_the_covering_set_is_small_and_overtakes_every_request():
    subject = lock("planted:CorrectRenew")
    whole = list(combined_cases.space(subject, traces(subject)))
    cover = combined_cases.cover(whole)
    assert 10 * len(cover) < len(whole)
    for meanwhile in ("rival-holds", "rival-passes", "expiry", "contention"):
        chosen = [one for one in cover if one.meanwhile == meanwhile]
        assert {one.situation.do for one in chosen} == {"acquire", "renew", "release"}
        assert {one.fault for one in chosen} >= {"drop-reply", "hold-request", "kill"}
    names = {one.name for one in cover}
    for call in ("acquire-GET", "acquire-SET", "acquire-expired-SET", "renew-SET", "release-SET"):
        assert f"combined.{call}.hold-request.rival-passes" in names
    assert any(one[2:] == ("drop-request", "nothing", "abandon") for one in cover if one.situation.name == "release")


def test_seeds_walk_through_the_whole_product_that_a_thorough_test_runs():
    subject = lock("planted")
    short = {one: sent[:1] for one, sent in traces(subject).items() if one.name in ("acquire", "release")}
    whole = {case.name for case in combined_cases.cases(lock("planted", thorough=True), short)}
    seeded = (replace(subject, base=replace(subject.base, seed=seed)) for seed in range(len(whole) // 30 + 2))
    fixed, *others = ({case.name for case in combined_cases.cases(one, short)} for one in seeded)
    assert all(fixed < names and len(names - fixed) == combined_cases.SLICE for names in others)
    assert set().union(*others) == whole


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("name", ["wait-11s", "waiter-overtaken"])
@pytest.mark.parametrize(("answer", "runs"), [("1 info gave up", 1), ("@ 2\n1 info gave up", 2), (f"1 {RAISED}", 2)])
def test_a_case_that_needs_a_waiter_is_not_repeated_if_the_lock_never_waits(name, answer, runs, tmp_path):
    class Executor(scripted_lock.Executor):
        async def run(self, case):
            attempt = await super().run(case.without(["timely"]))
            return replace(attempt, case=case) if case.name == name else attempt

    test_state, histories = LockTestState(), {name: f"0 {ASK(0, 'blocker')}\n0 ok\n1 {ASK(11000, 'call')}\n{answer}"}
    asyncio.run(schedule(lock("planted", only=(name,)), Executor(tmp_path, histories, ()), test_state))
    states = [run.attempt.state for run in test_state.log.of(name)]
    # The waiter of this case must get the lock, so its exception is a surprise.
    assert states == ["unknown" if RAISED in answer and name == "wait-11s" else "not exercised"] * runs


@pytest.mark.parametrize(
    ("history", "shortened"), [(scripted_lock.SLOW, [False, True, False]), (scripted_lock.TWO_HOLDERS, [False] * 3)]
)
def test_only_the_first_rerun_of_an_availability_problem_may_end_early(history, shortened, tmp_path):
    test_state, executor = LockTestState(), scripted_lock.Executor(tmp_path, {"wait-11s": [history]}, ())
    asyncio.run(schedule(lock("planted", only=("wait-11s",)), executor, test_state))
    assert [run.attempt.case.shown_s < 60 for run in test_state.log.of("wait-11s")] == shortened
