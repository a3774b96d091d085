"""Fuzzing: seeds give variants, violations are found and made small, nothing is counted twice, mutants are hunted."""

from __future__ import annotations

import itertools
import logging
import time
from collections.abc import Callable
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from concurrent.futures.process import BrokenProcessPool
from dataclasses import replace
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest
from rich.console import Console

from checker.history import Event
from checker.options import Options
from checker.verdict import CitedOperation, Finding, Verdict
from fencepost import scenario as scenarios
from fencepost.basics.exits import Exit, Finished
from fencepost.campaigns.fuzzing.simulated import fuzz
from fencepost.campaigns.fuzzing.simulated.fuzz import Job, JobResult, Tally
from fencepost.campaigns.fuzzing.simulated.simulated_run import SimulatedRun, simulate
from fencepost.campaigns.fuzzing.simulated.variants import mutate, seeds_of, variant
from fencepost.campaigns.lockd_tools import kill_matrix as matrix
from fencepost.campaigns.shrinking import candidates as simpler
from fencepost.campaigns.shrinking import shrink
from fencepost.commands import shrink as shrink_command
from fencepost.commands import simulated_fuzz
from fencepost.output.report import operation_diagram, picture_svg
from fencepost.results.entries import explanation, run_entries
from fencepost.results.entries.descriptions import Recorded
from fencepost.results.entries.history_view import HistoryView
from fencepost.runs import quorum_recovery, runner
from fencepost.scenario import Expectation, Scenario
from fencepost.scenario.rules.validation import rule_violations
from fencepost.workers import worker_pools
from nemesis.spec import FaultSpec
from tests.sampling import first_quick
from workloads.scripted_steps import ACTIONS
from workloads.spec import Step

FOLDER = Path(__file__).parents[3] / "workloads" / "scenarios"


def shipped(name: str, **changes: Any) -> Scenario:
    return replace(runner.load(FOLDER / f"{name}.yaml"), **changes)


class Here(Executor):
    """Runs what it is given at once; `breaks` says for which call the worker dies instead. After `calls` of them the
    user presses Ctrl-C."""

    def __init__(self, breaks: Callable[[], bool] = lambda: False, calls: int | None = None) -> None:
        self._breaks = breaks
        self._calls = itertools.count() if calls is None else iter(range(calls))

    def submit(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        future: Future[Any] = Future()
        if next(self._calls, None) is None:
            raise KeyboardInterrupt
        if self._breaks():
            future.set_exception(BrokenProcessPool("a worker died"))
        else:
            future.set_result(fn(*args, **kwargs))
        return future


def fuzzed(scenario: Scenario, seeds: range, *, keep_going: bool = False, executor: Executor | None = None) -> Tally:
    pool = executor or Here()
    return fuzz.fuzz(
        fuzz.jobs([scenario], seeds),
        lambda: pool,
        lambda _: 1,
        keep_going=keep_going,
        for_s=None,
        observe=lambda *_: None,
    )


@pytest.mark.slow
def test_the_true_lockd_has_no_violation() -> None:
    tally = fuzzed(shipped("mutex-kills"), range(4))
    assert (tally.exit, tally.runs, tally.twice) == (Exit.VALID, 4, 1)
    assert tally.coverage["operations"] > 500
    assert tally.simulated_s > 60
    assert "4 seeds" in tally.describe()


@pytest.mark.slow
def test_the_first_violation_ends_it_and_keep_going_collects() -> None:
    broken = shipped("every-node-grants", expect=Expectation())
    tally = fuzzed(broken, range(50))
    assert tally.exit is Exit.VIOLATED
    assert tally.runs <= 4
    assert "mutual-exclusion" in tally.found[0].violated
    assert "token" in tally.found[0].message
    assert len(fuzzed(broken, range(3), keep_going=True).found) == 3


@pytest.mark.slow
def test_a_violation_that_is_expected_is_no_finding() -> None:
    restored = shipped("backup-restore")
    tally = fuzzed(restored, range(1))
    assert (tally.found, tally.as_expected, tally.exit) == ([], 1, Exit.VALID)
    assert "violations 0, and 1 that were expected" in tally.describe()
    surprised = fuzzed(replace(restored, expect=Expectation()), range(1))
    assert (len(surprised.found), surprised.as_expected, surprised.exit) == (1, 0, Exit.VIOLATED)


def test_a_worker_that_dies_costs_nothing_but_time(monkeypatch: pytest.MonkeyPatch) -> None:
    ran: list[int] = []

    def work(job: Job) -> JobResult:
        ran.append(job.seed)
        return JobResult("s", job.seed, (), "valid", 1.0, {})

    monkeypatch.setattr(fuzz, "run_job", work)
    calls = itertools.count()
    tally = fuzzed(shipped("mutex-kills"), range(20), executor=Here(lambda: next(calls) in (3, 7)))
    assert tally.runs == 20
    assert set(ran) == set(range(20))


def test_a_worker_that_dies_of_its_seed_again_and_again_is_told() -> None:
    with pytest.raises(RuntimeError, match="seed 0 of mutex-kills died 3 times"):
        fuzzed(shipped("mutex-kills"), range(3), executor=Here(lambda: True))


@pytest.mark.parametrize(
    ("calls", "violated", "runs", "code"),
    [(0, (), 0, Exit.UNKNOWN), (5, (), 4, Exit.UNKNOWN), (5, ("fencing",), 4, Exit.VIOLATED)],
)
def test_an_interrupt_keeps_what_there_is_and_gives_no_verdict(
    monkeypatch: pytest.MonkeyPatch, calls: int, violated: tuple[str, ...], runs: int, code: Exit
) -> None:
    monkeypatch.setattr(fuzz, "run_job", lambda job: JobResult("s", job.seed, violated, "valid", 1.0, {}))
    tally = fuzzed(shipped("mutex-kills"), range(20), keep_going=True, executor=Here(calls=calls))
    assert (tally.interrupted, tally.runs, tally.exit) == (True, runs, code)


def test_time_for_no_run_at_all_gives_no_verdict() -> None:
    nothing = fuzz.fuzz((), Here, lambda _: 1, keep_going=False, for_s=0.0, observe=lambda *_: None)
    assert (nothing.runs, nothing.exit) == (0, Exit.UNKNOWN)


class Engine:
    """A `fencepost.workers.worker_pools.Engine` with that pool."""

    def __init__(self, pool: Executor) -> None:
        self._pool = pool

    def open(self) -> Executor:
        return self._pool

    def width(self, pool: Executor) -> int:
        return 1


@pytest.mark.parametrize(("calls", "code"), first_quick([(0, Exit.UNKNOWN), (1, Exit.VALID), (4, Exit.VALID)], 2))
def test_shrinking_that_is_interrupted_writes_the_smallest_failure_that_it_has(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, capsys: pytest.CaptureFixture[str], calls: int, code: Exit
) -> None:
    """The first call is the run to begin with; without it nothing is known to fail."""
    monkeypatch.setattr(worker_pools, "named", lambda *_: Engine(Here(calls=calls)))
    monkeypatch.setattr(logging, "disable", lambda _: None)
    plan, out = tmp_path / "plan.yaml", tmp_path / "small.yaml"
    plan.write_text(scenarios.dump(shipped("every-node-grants", time_limit_ns=4 * 10**9, coverage={})))
    with pytest.raises(Finished) as finished:
        shrink_command.shrink(plan, out=out)
    assert finished.value.code == code
    assert out.exists() == (code is Exit.VALID)
    if code is Exit.VALID:
        small = scenarios.load(out)
        assert set(small.expect.invalid) <= set(simulate(small).violated)
    else:
        assert "nothing was written" in capsys.readouterr().out


@pytest.mark.slow
def test_shrinking_whose_worker_dies_writes_the_smallest_failure_that_it_has(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    calls = itertools.count()
    monkeypatch.setattr(worker_pools, "named", lambda *_: Engine(Here(breaks=lambda: next(calls) == 4)))
    monkeypatch.setattr(logging, "disable", lambda _: None)
    plan, out = tmp_path / "plan.yaml", tmp_path / "small.yaml"
    plan.write_text(scenarios.dump(shipped("every-node-grants", time_limit_ns=4 * 10**9, coverage={})))
    with pytest.raises(Finished) as finished:
        shrink_command.shrink(plan, out=out)
    assert (finished.value.code, out.exists(), next(calls)) == (Exit.VALID, True, 5)


def test_a_simulation_that_differs_is_a_failure_of_the_harness(monkeypatch: pytest.MonkeyPatch) -> None:
    numbers = itertools.count()
    monkeypatch.setattr(fuzz, "digest", lambda _: bytes([next(numbers)]))
    tally = fuzzed(shipped("mutex-kills", time_limit_ns=2 * 10**9, nemesis=()), range(1))
    assert tally.exit is Exit.HARNESS
    assert "not deterministic" in (tally.failed[0].failure or "")


@pytest.mark.slow
def test_runs_that_reach_something_new_are_kept_and_changed() -> None:
    plan = shipped("mutex-kills", time_limit_ns=2 * 10**9, nemesis=())
    guide = fuzz.CoverageGuide(fuzz.jobs([plan], range(8)))
    ran: list[JobResult] = []
    tally = fuzz.fuzz(guide, Here, lambda _: 1, keep_going=True, for_s=None, observe=lambda _, one: ran.append(one))
    planned, guided = [one for one in ran if one.seed < 8], [one for one in ran if one.seed >= 8]
    assert [one.seed for one in planned] == [*range(8)]
    assert guided
    assert all(one.plan is not None and not list(rule_violations(one.plan)) for one in guided)
    assert tally.edges == set().union(*(one.edges for one in ran))
    assert tally.grown[0] == (1, len(ran[0].edges))
    assert f"edges {len(tally.edges):,}" in tally.describe()
    again = simulate(guided[0].plan or plan, edges=True)
    assert again.edges == guided[0].edges


def test_a_change_is_the_same_for_the_same_number() -> None:
    base = variant(shipped("mutex-partitions"), 7)
    some = [mutate(base, number) for number in range(40)]
    assert some == [mutate(base, number) for number in range(40)]
    assert all(not list(rule_violations(one)) for one in some)
    assert len({(one.workload, one.nemesis) for one in some}) > 10
    assert {one.place for one in some} == {"sim"}


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2])
def test_a_majority_by_itself_has_to_serve_when_that_is_demanded(seed: int) -> None:
    plan = shipped("mutex-kills", time_limit_ns=2 * 10**9, nemesis=(), coverage={}, place="sim", seed=seed)
    run = simulate(replace(plan, nodes=5, recovery="quorum", checks=("recovery", "linearizable")))
    alone, all_nodes = [event.value or {} for event in run.events if event.f == "ready"]
    assert (len(alone["nodes"]), "nodes" in all_nodes) == (3, False)
    assert tuple(alone["nodes"]) == quorum_recovery.pick([f"n{number}" for number in range(1, 6)], seed)
    assert run.results is not None
    assert run.results.claims["recovery"].verdict == "valid"


@pytest.mark.slow
def test_of_too_many_findings_the_scenarios_are_left(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(simulated_fuzz, "KEPT_MAX", 1)
    watch = simulated_fuzz._Reporter(Console(width=200), tmp_path)
    plan = shipped("every-node-grants", expect=Expectation(), place="sim", time_limit_ns=4 * 10**9, coverage={})
    for seed in (3, 4):
        watch.observe(Tally(), fuzz.run_job(Job(replace(plan, seed=seed), seed, exact=True)))
    assert len(watch.folders) == 1
    left = tmp_path / "every-node-grants" / "seed-4.yaml"
    assert f"written     {left}" in capsys.readouterr().out
    assert scenarios.load(left) == replace(plan, seed=4)


def test_a_variant_with_faults_of_its_own_has_no_bounds_that_were_meant_for_others() -> None:
    base = shipped("mixed-leases")
    for variants in [variant(base, seed) for seed in range(60)], [mutate(base, number) for number in range(60)]:
        own = {one.late_ns for one in variants if set(one.nemesis) <= set(base.nemesis)}
        others = {one.late_ns for one in variants if set(one.nemesis) - set(base.nemesis)}
        assert own == {base.late_ns}
        assert others == {None}


def test_a_variant_that_violates_a_part_of_what_its_scenario_expects_is_no_finding() -> None:
    scenario = shipped("every-node-grants")
    expected = replace(scenario.expect, invalid=("linearizable", "recovery"), tolerated=("mutual-exclusion",))
    ran = fuzz.run_job(Job(replace(scenario, expect=expected), 3))
    assert "linearizable" in ran.violated
    assert "recovery" not in ran.violated
    assert ran.expected


def test_variants_are_sound_differ_and_are_the_same_for_the_same_seed() -> None:
    base = shipped("older-term-commit")
    variants = [variant(base, seed) for seed in range(60)]
    assert variants == [variant(base, seed) for seed in range(60)]
    assert all(not list(rule_violations(one)) for one in variants)
    assert {one.nodes for one in variants} >= {3, 5}
    assert len({(one.workload.clients, one.workload.keys, one.workload.lease_ms, one.nemesis) for one in variants}) > 30
    assert variants[0].workload == base.workload


@pytest.mark.parametrize(("text", "seeds"), [("3", range(3, 4)), ("0..9", range(10))])
def test_seeds_are_read(text: str, seeds: range) -> None:
    assert seeds_of(text) == seeds


@pytest.mark.parametrize("text", ["", "a..b", "5..2", "-1..3", "9223372036854775808"])
def test_nonsense_is_no_seeds(text: str) -> None:
    with pytest.raises(ValueError, match="seeds"):
        seeds_of(text)


def test_a_simulated_scenario_is_its_own_repro() -> None:
    plan = shipped("mutex-partitions", place="sim")
    assert scenarios.resolved(plan, ()) == plan


def small(run: SimulatedRun) -> bool:
    faults, operations, nodes = shrink.measures(run)
    return faults <= 3 and operations <= 12 and nodes <= 3


@pytest.mark.slow
def test_a_failure_is_made_small_and_fails_the_same_way(tmp_path: Path) -> None:
    plan = shipped("late-ghost-release", mutant="ghost-clean-up-any-holder", place="sim", seed=0, nodes=3)
    steps: list[shrink.Step] = []
    shrinker = shrink.Shrinker("mutual-exclusion", steps.append, 8.0, clock=time.process_time, enough=small)
    best = shrinker.shrink(plan)
    assert steps
    file = tmp_path / "small.yaml"
    file.write_text(scenarios.dump(best.scenario))
    again = scenarios.load(file)
    assert again.expect.invalid == ("mutual-exclusion",)
    run = simulate(again)
    assert "mutual-exclusion" in run.violated
    assert list(run.events) == list(best.events)
    assert shrink.operations(run) < 1_000
    assert len(again.nemesis) <= 3
    assert run.results is not None
    finding = run.results.claims["mutual-exclusion"].findings[0]
    story = operation_diagram.mermaid(run.events, finding)
    assert story.startswith("sequenceDiagram\n")
    assert "part of the violation" in story
    tokens = {operation.token for operation in finding.operations}
    assert all(f", token {token}\n" in story for token in tokens), "where they came from"
    view = HistoryView.of(run.events, Options())
    picture = picture_svg.drawn(run_entries.entry_of(Recorded(finding, view)), view).svg
    assert ElementTree.fromstring(picture).tag == "{http://www.w3.org/2000/svg}svg"
    assert "call wrong" in picture


@pytest.mark.slow
def test_operations_become_steps_of_which_few_are_needed() -> None:
    """Candidates are refused unless the claim is still violated, so what is left is what it takes."""
    plan = shipped("release-retry-steals", mutant="release-ignores-token", place="sim", time_limit_ns=4 * 10**9)
    shrinker = shrink.Shrinker("linearizable", lambda _: None, 60.0, clock=time.process_time, enough=small)
    first = simulate(plan)
    best = shrinker.shrink(plan)
    assert shrink.operations(first) > 100
    assert small(best)
    assert best.scenario.workload.steps is not None
    assert "linearizable" in simulate(best.scenario).violated


def test_a_story_tells_the_token_of_a_grant_that_nobody_was_told_of() -> None:
    events = [
        Event(0, 0, 1, "invoke", "acquire", "k1", node="n1"),
        Event(1, 10**6, 1, "info", "acquire", "k1", error="connection-lost", node="n1"),
    ]
    lost = CitedOperation(0, 1, 1, "n1", "acquire", "k1", "info", 7, "connection-lost", 0.0, 0.001, "took effect")
    finding = Finding("mutual-exclusion", Verdict.INVALID, "", "k1", (lost,))
    assert "n1--xclient_1: 0.001 s info connection-lost, token 7\n" in operation_diagram.mermaid(events, finding)


def test_steps_that_were_held_up_need_not_be_held_up_again() -> None:
    """The second client waits for the first one's lease to end, and its release with it."""
    lease = (("lease_ms", 1_000), ("wait_ms", 0))
    steps = (
        Step(0, 0, "acquire", "k1", lease),
        Step(0, 1, "acquire", "k1", (("lease_ms", 1_000), ("wait_ms", 3_000)), "g1"),
        Step(0, 1, "release", "k1", grant="g1"),
    )
    plan = shipped("mutex-kills", place="sim", nemesis=(), coverage={}, time_limit_ns=4 * 10**9)
    plan = replace(plan, workload=replace(plan.workload, steps=steps))
    [taken] = simpler.steps_as_taken(simulate(plan))
    assert taken.workload.steps is not None
    assert [step.do for step in taken.workload.steps] == ["acquire", "acquire", "release"]
    assert taken.workload.steps[2].at_ns >= 10**9
    assert list(simpler.steps_as_taken(simulate(taken))) == []


def test_nodes_that_faults_name_stay_with_them_when_others_go() -> None:
    cut = FaultSpec("partition", None, at_ns=10**9, for_ns=10**9, cuts=(("n5", "n4"), ("n4", "n5")))
    kill = FaultSpec("kill", ("n5",), at_ns=10**9, for_ns=10**9)
    plan = shipped("mutex-kills", nodes=5, nemesis=(kill, cut), coverage={})
    smaller = list(simpler.fewer_nodes(SimulatedRun(plan, (), None, ())))
    renamed = next(one for one in smaller if one.nodes == 3 and one.nemesis[0].target == ("n1",))
    assert renamed.nemesis[1].cuts == (("n1", "n2"), ("n2", "n1"))
    assert not list(rule_violations(renamed))


@pytest.mark.slow
@pytest.mark.parametrize(("nodes", "answers"), [(3, ["ok", "ok", "ok"]), (1, [])])
def test_the_final_operations_are_asked_of_nodes_that_serve(nodes: int, answers: list[str]) -> None:
    """The first node does not start again, and without the others nobody serves."""
    plan = shipped("torn-writes", mutant="keeps-torn-tail", place="sim", nodes=nodes, coverage={})
    plan = replace(plan, nemesis=tuple(replace(fault, target=("n1",)) for fault in plan.nemesis))
    run = next(run for run in (simulate(replace(plan, seed=seed)) for seed in range(20)) if run.violated)
    assert run.violated == ("recovery",)
    final = next(event.index for event in run.events if event.value == {"name": "final"})
    ended = [event.type for event in run.events[final:] if event.f in ACTIONS and event.type != "invoke"]
    assert ended == answers


def test_two_faults_of_a_kind_become_one() -> None:
    first = FaultSpec("kill", ("n1",), at_ns=10**9, for_ns=10**9)
    cut = FaultSpec("partition", None, at_ns=10**9, for_ns=10**9, cuts=(("n1", "n2"),))
    second = FaultSpec("kill", ("n2", "n1"), at_ns=3 * 10**9, for_ns=2 * 10**9)
    plan = shipped("mutex-kills", nemesis=(first, cut, second), coverage={})
    (merged,) = simpler.merged_faults(SimulatedRun(plan, (), None, ()))
    assert merged.nemesis == (FaultSpec("kill", ("n1", "n2"), at_ns=10**9, for_ns=4 * 10**9), cut)


def test_two_faults_of_a_kind_become_one_that_comes_again() -> None:
    first = FaultSpec("kill", ("n1",), at_ns=10**9, for_ns=10**9)
    second = FaultSpec("kill", ("n2",), at_ns=4 * 10**9, for_ns=2 * 10**9)
    plan = shipped("mutex-kills", nemesis=(first, second), coverage={})
    (merged,) = simpler.repeated_faults(SimulatedRun(plan, (), None, ()))
    both = FaultSpec("kill", ("n1", "n2"), at_ns=10**9, every_ns=3 * 10**9, for_ns=2 * 10**9)
    assert merged.nemesis == (both,)
    assert not list(simpler.repeated_faults(SimulatedRun(merged, (), None, ())))


def test_steps_about_several_keys_are_tried_with_fewer() -> None:
    steps = tuple(Step(10**9, 0, "inspect", key) for key in ("k2", "k5", "k7"))
    plan = shipped("mutex-kills", coverage={})
    plan = replace(plan, workload=replace(plan.workload, keys=9, steps=steps))
    fewer = [one.workload for one in simpler.fewer_keys(SimulatedRun(plan, (), None, ()))]
    keys = [(one.keys, *(step.key for step in one.steps or ())) for one in fewer]
    assert keys == [
        (3, "k1", "k2", "k3"),
        (1, "k1", "k1", "k1"),
        (2, "k1", "k1", "k2"),
        (2, "k1", "k2", "k1"),
        (2, "k1", "k2", "k2"),
    ]


def test_what_was_refused_is_not_tried_with_less() -> None:
    kills = tuple(FaultSpec("kill", (node,), at_ns=10**9, for_ns=10**9) for node in ("n1", "n2", "n3"))
    plan = shipped("mutex-kills", coverage={})
    refused = shrink.FailedCandidates()
    refused.add(shrink.Attempt(replace(plan, nemesis=kills[:2]), "agreement", (0, 1)))

    def covered(seeds: tuple[int, ...], **changes: Any) -> bool:
        return refused.covers(shrink.Attempt(replace(plan, **changes), "agreement", seeds))

    assert covered((5, 6), nemesis=kills[:1])
    assert not covered((5, 6, 7), nemesis=kills[:1])
    assert not covered((5, 6), nemesis=kills[1:])
    assert not covered((5, 6), nemesis=kills[:1], nodes=plan.nodes + 1)


def test_what_explain_tells_first_stays_violated() -> None:
    run = simulate(shipped("every-node-grants", time_limit_ns=4 * 10**9, coverage={}, place="sim"))
    assert run.violated[0] == "linearizable"
    shrinker = shrink.Shrinker(None, lambda _: None, 0.0, rank=explanation.rank)
    assert shrinker.reduce(run).scenario.expect.invalid == ("mutual-exclusion",)


@pytest.mark.parametrize(("claim", "says"), [(None, "no check fails"), ("fencing", "fencing is not violated")])
def test_what_violates_nothing_cannot_be_shrunk(claim: str | None, says: str) -> None:
    plan = shipped("mutex-kills", time_limit_ns=2 * 10**9, nemesis=(), place="sim")
    with pytest.raises(shrink.NothingToShrinkError, match=says):
        shrink.Shrinker(claim, lambda _: None, 5.0).shrink(plan)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mutant", "claim"),
    [
        ("believed-unconfirmed", "mutual-exclusion"),
        ("dead-waiter-blocks", "ghosts"),
        ("lease-from-queueing", "leases"),
        ("lease-restarted-by-leader", "leases"),
        ("lease-on-wall-clock", "leases"),
        ("no-ghost-clean-up", "ghosts"),
        ("answers-before-fsync", "agreement"),
    ],
)
def test_a_mutant_is_found_by_a_claim_that_is_meant_for_it(mutant: str, claim: str) -> None:
    hunt = matrix.search_mutant(mutant, matrix.scenarios_for(mutant), 5, first_seed=0)
    assert claim in hunt.claims, hunt.describe()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mutant", "claim"),
    [
        ("not-held-from-projection", "linearizable"),
        ("older-term-commit", "agreement"),
        ("reads-before-term-start", "linearizable"),
        ("vote-not-persisted", "agreement"),
    ],
)
def test_a_mutant_that_shows_in_one_sequence_is_led_there(mutant: str, claim: str) -> None:
    hunt = matrix.search_mutant(mutant, matrix.scenarios_for(mutant), 100, first_seed=0)
    assert claim in hunt.claims, hunt.describe()


def test_a_mutant_is_hunted_in_the_scenarios_meant_for_it_or_in_all() -> None:
    assert set(matrix.TARGETED_SCENARIOS) <= set(matrix.all_names())
    unassigned = next(name for name in matrix.all_names() if name not in matrix.TARGETED_SCENARIOS)
    all_of_them = [runner.load(path) for path in FOLDER.glob("*.yaml")]
    names = {one.name for one in all_of_them if not one.expect.invalid and one.library is None}
    assert {one.name for one in matrix.scenarios_for(unassigned)} == names != set()
    assert all((FOLDER / f"{name}.yaml").exists() for names in matrix.TARGETED_SCENARIOS.values() for name in names)


def test_the_matrix_tells_medians_and_what_was_not_found() -> None:
    found = matrix.MutantSearch("no-noop", "s", 3, 1.5, ("ghosts",))
    missed = matrix.MutantSearch("no-noop", "s", 9, 4.5, ())
    page = matrix.table([matrix.Row("no-noop", (found, found, missed)), matrix.Row("votes-twice", (missed,))], 9)
    assert "searched for 1 to 3 times from different seeds, for at most 9 seeds" in page
    assert "1 of 2 mutants were found, 0 of them in every search, 0 of them within 100 seeds" in page
    assert "| 2 of 3 | 3 | 1.5 | 16 | `ghosts` |  |" in page
    assert "| none |" in page


def test_a_matrix_goes_on_with_the_hunts_that_it_lacks() -> None:
    kept = matrix.MutantSearch("every-node-grants", "every-node-grants", 1, 1.0, ("linearizable",), "said", 1)
    row = matrix.Row("every-node-grants", (kept,), matrix.Trace("every-node-grants", "election safety", 2, 6, 0.1))
    assert matrix.Row.from_dict(row.to_dict()) == row
    with ThreadPoolExecutor(1) as pool:
        (done,) = matrix.rows([row], seeds=1, repeats=2, engine=Engine(pool))
    assert done.hunts[0] == kept
    assert done.hunts[1].first_seed == 1 + matrix.SEED_STRIDE
    assert "2 events, 6 states: election safety" in matrix.table([done], 1)
