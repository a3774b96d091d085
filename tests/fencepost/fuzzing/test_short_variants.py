"""Short variants, and how a search without end shares its time."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from itertools import islice
from operator import attrgetter

import pytest

from checker.history import Event
from cluster.node.members import Members
from cluster.node.messages import VoteReply
from cluster.places.sim.election_quorum_check import Elections
from fencepost import scenario as scenarios
from fencepost.campaigns.fuzzing.simulated import fuzz, fuzz_scheduler
from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.campaigns.fuzzing.simulated.variants import SHORT_FROM, is_short, mutate, variant
from fencepost.scenario.rules.validation import rule_violations
from nemesis.spec import FaultSpec
from tests.fencepost.fuzzing.shipped_scenarios import shipped
from workloads.generators.client_state_machine import names


@pytest.mark.slow
def test_short_variants_and_their_changes_are_sound_and_survive_a_file(tmp_path):
    file = tmp_path / "short.yaml"
    for number, base in enumerate(fuzz_scheduler.shipped() * 4):
        plan = variant(base, SHORT_FROM + number)
        assert plan == variant(base, SHORT_FROM + number)
        for one in (plan, mutate(plan, number)):
            assert is_short(one)
            assert not list(rule_violations(one))
        if number % 10 == 0:
            file.write_text(scenarios.dump(plan), encoding="utf-8")
            assert scenarios.load(file) == plan


def test_the_largest_values_that_are_drawn_survive_a_file(tmp_path):
    base, file = shipped("mutex-kills"), tmp_path / "short.yaml"
    plans = [variant(base, SHORT_FROM + number) for number in range(500)]
    for name in ("left", "clients", "keys", "rate", "lease_ms", "wait_ms"):
        plan = max(plans, key=attrgetter(f"workload.{name}"))
        file.write_text(scenarios.dump(plan), encoding="utf-8")
        assert scenarios.load(file) == plan


@pytest.mark.slow
@pytest.mark.parametrize("mutant", ["keys-without-case", "client-whole-seconds"])
def test_short_variants_find_what_their_scenario_is_not_about(mutant):
    base = shipped("torn-writes", mutant=mutant)
    found = next(plan for number in range(60) if simulate(plan := variant(base, SHORT_FROM + number)).violated)
    true = simulate(replace(found, mutant=None))
    assert (true.violated, true.failure) == ((), None)


def test_work_is_shared_and_not_runs():
    taken = list(islice(fuzz_scheduler.schedule([shipped("demo"), shipped("mutex-kills")], 0.7), 600))
    assert len({(one.name, seed) for one, seed in taken}) == len(taken)
    spent = Counter()
    for plan in (variant(*turn) for turn in taken):
        spent["short" if is_short(plan) else plan.name] += fuzz_scheduler.cost(plan)
    shares = {name: cost / spent.total() for name, cost in spent.items()}
    assert shares == pytest.approx({"demo": 0.35, "mutex-kills": 0.35, "short": 0.3}, abs=0.06)


def test_a_violation_by_design_has_no_short_variants():
    assert all(seed < SHORT_FROM for _, seed in islice(fuzz_scheduler.schedule([shipped("backup-restore")], 0.1), 10))


def test_the_guide_changes_what_reached_rare_edges_at_a_low_cost():
    base = shipped("mutex-kills")
    guide = fuzz.CoverageGuide(fuzz.jobs([base], range(9)))
    for name, effort, edges in (("usual", 1, {1}), ("rare", 1, {1, 2, 3}), ("dear", 9, {1, 4, 5, 6})):
        plan = replace(base, name=name)
        guide.learn(fuzz.JobResult(name, 0, (), "valid", 1.0, {}, edges=frozenset(edges), plan=plan, effort=effort))
    assert [job.scenario.name for job in islice(guide, 4)] == ["mutex-kills", "rare"] * 2


def test_a_leader_needs_the_votes_of_its_own_term():
    elections, members = Elections(), Members.of_voters(dict.fromkeys(("n1", "n2", "n3"), ""))
    elections.record_votes("n2", [("n1", VoteReply(1, True, pre=False)), ("n1", VoteReply(2, True, pre=True))])
    for node, term in (("n1", 1), ("n3", 1), ("n1", 2)):
        elections.leads(node, term, members)
    assert elections.wrong == ["n1 and n3 both led term 1", "n1 led term 2 with 1 of the 2 votes that it needed"]


def test_a_lock_that_a_snapshot_loses_is_missed_though_nobody_asks_for_it(monkeypatch):
    monkeypatch.setattr("cluster.mutants.snapshots.PAGE", 1)
    base = shipped("mutex-kills", time_limit_ns=10**9, snapshot_every=5, checks=("fencing",))
    restart = FaultSpec("kill", "follower", at_ns=8 * 10**8, for_ns=10**8)
    plan = replace(base, workload=replace(base.workload, left=20_000), nemesis=(restart,))
    assert not simulate(plan).violated
    assert "hold different locks" in fuzz.first_message(simulate(replace(plan, mutant="snapshot-first-page")).results)


def test_a_grant_without_a_name_is_not_given_back():
    assert names(Event(1, 0, 0, "ok", "acquire", "k1", {"token": None})) is None
