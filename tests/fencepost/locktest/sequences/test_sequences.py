"""Generated sequences cover the table of actions, give new code its faults, and shrink to one failure per bug."""

import asyncio
import random
from dataclasses import replace
from pathlib import Path

import pytest
from rich.console import Console

from fencepost.campaigns.locktest import runner
from fencepost.campaigns.locktest.cases.baseline_requests import Request
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.campaigns.locktest.sequences import actions, added_faults, generation, scripts, shrinking
from fencepost.campaigns.locktest.sequences.model import Role, traits_of
from fencepost.campaigns.locktest.sequences.recipes import Recipe
from fencepost.campaigns.locktest.sequences.sent_requests import BACKGROUND, KnownCode, Sent
from fencepost.scenario import dump, load
from fencepost.scenario.lock_test import ExploreSpec, LockTestSpec
from fencepost.scenario.reader import for_test, override
from fencepost.scenario.rules.validation import rule_violations
from tests.fencepost.locktest import scripted_lock

PID_FILES = Path(__file__).parents[1] / "subtle_locks" / "pid_files.py"
SAFE_FOR = ("threads", "fork", "nesting", "handover")


def lock_of(name, **options):
    return subject_of(for_test(name, LockTestSpec(**options)))


def roles_and_actions(traits, moves):
    course = actions.played(traits, moves)
    return {(state.clients[move.client].role, move.action.code) for state, move, _ in course if state.holders}


@pytest.mark.slow
def test_each_role_takes_each_of_its_actions_while_the_lock_is_held():
    needs = {need for action in actions.ACTIONS.values() for need in action.needs}
    traits = frozenset({*needs, "tasks", "expires", *(f"safe_for {word}" for word in SAFE_FOR)})
    taken = {pair for moves in generation.covering(traits) for pair in roles_and_actions(traits, moves)}
    assert {code for _, code in taken} == set(actions.ACTIONS)
    assert not {(role, action.code) for action in actions.ACTIONS.values() for role in action.roles} - taken


def test_an_action_is_generated_only_if_it_is_promised_and_is_a_known_limit_otherwise():
    lock = lock_of("planted:Correct")
    for safe_for in ((), SAFE_FOR):
        lock = replace(lock, adapter=replace(lock.adapter, safe_for=safe_for))
        promises = {move.action.promise for moves in generation.covering(traits_of(lock)) for move in moves}
        assert ("fork" in promises) == bool(safe_for)
        assert bool(scripts.case(lock, actions.parse("sequence.0acq-0frk")).waiver.claims) != bool(safe_for)


@pytest.mark.slow
@pytest.mark.parametrize(
    "name",
    ["redis-py", "redis-py:WithoutTimeout", "redis-asyncio", "kazoo-semaphore", "kazoo-read-write", "kubernetes"],
)
def test_every_sequence_is_a_valid_scenario(name):
    lock = lock_of(name)
    lock = replace(lock, adapter=replace(lock.adapter, safe_for=SAFE_FOR), cannot_try=name.endswith("Timeout"))
    traits, draws = traits_of(lock), random.Random(1)
    fixed = generation.covering(traits)
    for moves in (*fixed, *(generation.drawn(traits, draws, like) for like in (*fixed[:10], *[()] * 10))):
        case = scripts.case(lock, moves)
        assert actions.parse(case.name) == moves
        assert not list(rule_violations(case.scenario)), case.name


@pytest.mark.parametrize("call", ["acquire", BACKGROUND])
def test_an_added_fault_can_be_replayed_and_follows_its_step_in_a_reduction(call, tmp_path):
    lock, sent = lock_of("redis-py"), Sent(Request("DEL", 1, True, can_fail=True), 1, "m5", call)
    for fault in added_faults.faults(lock, sent):
        recipe = Recipe(actions.parse("sequence.0acq-1acq-1drp-0drp-1acq"), (added_faults.Aim(sent, fault, True),))
        (tmp_path / "repro.yaml").write_text(dump(scenario := recipe.case(lock).scenario))
        assert load(tmp_path / "repro.yaml") == scenario
        slices = [one.name for one in recipe.slices(traits_of(lock)) if one.case(lock)]
        assert slices == [f"sequence.0acq-1acq-0drp-1acq+m4.DEL.{fault.name}"]


def test_only_a_later_fault_of_the_same_client_waits_for_the_end_of_an_added_kill():
    lock, sent = lock_of("redis-py"), Sent(Request("DEL", 1, True), 0, "m3", "release")
    (kill,) = (fault for fault in added_faults.faults(lock, sent) if fault.name == "kill")
    recipe = Recipe(actions.parse("sequence.0new-0acq-0rel-1acq-1kil-0end"), (added_faults.Aim(sent, kill, True),))
    faults = recipe.case(lock).scenario.nemesis
    assert [fault.id for fault in faults if f"{faults[-1].id}.healed" in fault.after] == ["m6"]


def test_a_request_is_new_by_its_line_or_else_by_its_call():
    known, sent = KnownCode(), Sent(Request("EVAL", 1, True), 0, "call", "release", 7)
    known.add([sent])
    assert sent._replace(call="acquire") in known
    assert sent._replace(site=8) not in known
    assert sent._replace(site=0) in known
    assert sent._replace(site=0, call="acquire") not in known


def result_with_bugs(folder, bugs, seed=0, **options):
    """Return the result for a lock that has two holders whenever a role takes an action that is in `bugs`."""
    lock = subject_of(override(for_test("planted:Correct", LockTestSpec(**options)), seed=seed))

    class Executor(scripted_lock.Executor):
        async def run(self, case):
            if bugs & roles_and_actions(traits_of(lock), actions.parse(case.name)):
                self.histories[case.name] = scripted_lock.TWO_HOLDERS
            return await super().run(case)

    test_state = LockTestState()
    asyncio.run(scripted_lock.schedule(lock, Executor(folder, {}, ()), test_state, 4))
    return test_state.summarize(lock, folder, "redis", 1, [], Tolerance()), test_state


@pytest.mark.slow
def test_a_bug_shrinks_to_its_fewest_actions_and_keeps_its_id_under_any_seed(tmp_path):
    bugs, ids = {(role, code) for role in (Role.REFUSED, Role.RELEASED) for code in ("end", "trm")}, set()
    for seed in (0, 1, 2):
        options = {"only": ("none",), "explore": ExploreSpec(60, True)} if seed else {"only": ("sequence",)}
        result, test_state = result_with_bugs(tmp_path / str(seed), bugs, seed, **options)
        (failure,) = result.parts
        ids.add(failure.id)
        (confirmed,) = (run.name for run in test_state.log.runs if run.confirms)
        codes = [move.action.code for move in actions.parse(confirmed)]
        assert codes in (["acq", "acq", "end"], ["acq", "rel", "acq", "end"])  # the fewest for either role
    assert len(ids) == 1


def test_two_bugs_keep_their_own_ids(tmp_path):
    result, _ = result_with_bugs(tmp_path, {(Role.REFUSED, "end"), (Role.HOLDER, "two")}, only=("sequence",))
    assert {part.trigger.situation for part in result.parts} == {"clean-up", "two locks"}


def test_the_end_of_a_test_gives_no_sequence_an_id_of_its_own(tmp_path):
    _, test_state = result_with_bugs(tmp_path, {(Role.REFUSED, "end")}, only=("sequence.0acq-1acq-1end",))
    for moves in ("0acq-0two-1giv-1trm", "0acq-0two-ttl", "0acq-1wai-1cut"):
        case = scripts.case(lock_of("planted:Correct"), actions.parse(actions.PREFIX + moves))
        test_state.log.add_cut_short(scripted_lock.attempt(case, scripted_lock.TWO_HOLDERS, tmp_path / moves))
    shrinking.conclude(test_state.log)
    origins = [cause.origin for run in test_state.log.runs[-3:] for cause in run.causes]
    assert origins == ["clean-up", "action sequences", "action sequences"]


def test_a_search_counts_and_deletes_the_cases_that_pass(tmp_path):
    result, test_state = result_with_bugs(tmp_path, set(), only=("sequence.0acq-0rel-0end",), explore=ExploreSpec(30))
    assert (result.explored, result.failures, result.left_out) == (30, [], {})
    assert "sequence.0acq-0rel-0end" in {case.name for case in result.cases}
    assert len(list((tmp_path / "cases").iterdir())) == len(test_state.log.runs)


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "only", "cause"),
    [
        ("Guarded", "sequence", None),
        ("EvictsUnguarded", "sequence", "a rare path of acquire"),
        ("CleansUpAtExit", "sequence.0acq-0two-1giv-1end-0rel", "clean-up"),
        ("CleansUpAtExitAsync", "sequence.0acq-1acq-1end", "clean-up"),
        ("CleansUpInDestructor", "sequence.0acq-0rel-1acq-0drp", "clean-up"),
    ],
)
def test_real_clients_show_the_bug(name, only, cause, tmp_path):
    result, _ = runner.run(for_test(f"{PID_FILES}:{name}", LockTestSpec(only=(only,))), tmp_path, Console(quiet=True))
    assert [one.trigger.call or one.trigger.situation for one in result.failures] == [cause] * bool(cause)
    assert result.exit_code == bool(cause)
