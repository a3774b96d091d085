"""Seeded properties of the verdicts on simulated locks whose behaviour is known."""

import random
from collections import Counter

import pytest
from msgspec.structs import replace

import checker
from checker import Verdict
from checker.faults.known_limits import LEFTOVER
from checker.history import NEMESIS, Event
from tests.checker.samples import sizes
from tests.checker.simulated_locks import PERMANENT, Simulation

CLAIMS = ("mutual-exclusion", "permits", "available", "told", "answers", "timely")


def check(run, events=None):
    return checker.check(events or run.events, CLAIMS, run.options)


def verdicts_of_correct_locks(histories):
    """Return how often each verdict and each exemption occurs. None of the verdicts may be invalid."""
    verdicts, exempted = Counter(), Counter()
    for seed in range(histories):
        results = check(Simulation(seed))
        assert not results.violated, f"seed {seed}: {results.claims[results.violated[0]].findings[0].message}"
        verdicts[results.verdict] += 1
        exempted.update(results.claims["mutual-exclusion"].exempted)
    return verdicts, exempted


@pytest.mark.slow
@sizes(1000, 20_000)  # a smaller sample cannot measure 2%
def test_a_correct_lock_is_never_invalid_and_rarely_unknown(histories):
    verdicts, exempted = verdicts_of_correct_locks(histories)
    limits = {"server restart", "failover", "loss of a server", "closed connection", "holder paused or cut off"}
    assert limits <= set(exempted)
    assert verdicts[Verdict.UNKNOWN] < 0.02 * histories


@pytest.mark.slow
@sizes(160, 8000)
def test_a_lock_that_ends_up_stuck_or_raising_never_passes_unexplained(histories):
    verdicts = Counter()
    for seed in range(histories):
        bug = PERMANENT[seed // 4 % len(PERMANENT)]
        results = check(Simulation(seed, bug))
        verdict = results.verdict
        # A correct lock without expiry refuses just the same once its holder has died, and the result names that limit.
        leftover = bug != "raises" and LEFTOVER in results.claims["available"].exempted
        assert verdict is not Verdict.VALID or leftover, f"seed {seed}: {bug}"
        verdicts[verdict] += 1
    assert verdicts[Verdict.INVALID] > 0.9 * histories


@pytest.mark.parametrize("seed", [43, 123, 203])
def test_a_leftover_grant_does_not_explain_a_client_that_raises_without_a_fault(seed):
    assert check(Simulation(seed, "one-client-raises")).verdict is Verdict.UNKNOWN


def unrelated_faults(run, finding, rng):
    """Yield (kind, targets, detail, start, end) of faults that cannot have caused the finding."""
    end_s = run.now + 1
    yield "delay", run.nodes, {"cuts": [[f"client-{one}", "n1"] for one in range(3)], "delay": [1, 1]}, 0, end_s
    yield "disk-slow", run.nodes, {"slow_ms": 2}, 0, end_s
    yield "kill", run.nodes, {}, end_s + 5, end_s + 10
    if len(run.nodes) > 1:
        yield "delay", ["n1", "n2"], {"cuts": [["n1", "n2"], ["n2", "n1"]], "delay": [1, 5]}, 0, end_s
    if finding.claim != "mutual-exclusion":
        return
    start_s = rng.uniform(0, finding.operations[-1].completed_s)
    for client in {0, 1, 2} - {one.process % 3 for one in finding.operations}:
        yield rng.choice(("client-pause", "drop-reply")), [f"client-{client}"], {}, start_s, end_s
    if (
        len(run.nodes) == 5
        and len(run.survives) == 3
        and not any(one.node == "n5" or (one.value or {}).get("node") == "n5" for one in run.events)
    ):
        yield rng.choice(("pause", "kill")), ["n5"], {}, start_s, end_s


def with_fault(events, fault):
    kind, targets, detail, *times = fault
    value = {"fault": "added", "targets": targets, "detail": detail, "evidence": "added"}
    added = [
        Event(0, round(seconds * 1e9), NEMESIS, "info", kind, None, {**value, "action": action})
        for seconds, action in zip(times, ("injected", "healed"), strict=True)
    ]
    return [replace(one, index=index) for index, one in enumerate(sorted([*events, *added], key=lambda one: one.time))]


@pytest.mark.slow
@sizes(30, 3000)
def test_an_unrelated_fault_never_turns_invalid_into_valid(histories):
    tried = 0
    for seed in range(histories):
        rng = random.Random(seed)
        run = Simulation(seed, rng.choice(("two-holders", rng.choice(PERMANENT))))
        results = check(run)
        for claim in results.violated[:1]:
            for fault in unrelated_faults(run, results.claims[claim].findings[0], rng):
                verdict = checker.check(with_fault(run.events, fault), [claim], run.options).verdict
                assert verdict is not Verdict.VALID, f"seed {seed}: {claim} with {fault}"
                tried += 1
    assert tried > 2 * histories
