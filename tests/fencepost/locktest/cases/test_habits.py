"""No verdict comes from the testbed's own habits. The locks are those of `subtle_locks/habits.py`."""

import functools

import pytest

import checker
from checker import Options, Promises
from checker.history import History
from fencepost.campaigns.locktest.cases import requirements, server_cases
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.campaigns.locktest.sequences import actions, scripts
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from tests.checker import script
from tests.fencepost.locktest.replay import replayed
from workloads import script_thread_mapping

OLD_CLIENT = "server-restart-old-client"
#: By recording: the case that finds its bug, and the claim.
BUGS = {
    "GrowingLease": ("renewals", "available"),
    "LoadsScriptOnce": (OLD_CLIENT, "available"),
    "ReturnsObjects": ("reuse", "available"),
    "ChecksThenJoins": ("acquire.HLEN.pause", "mutual-exclusion"),
    "ExitHook": ("sequence.0acq-1wai-0rel-ttl-0acq-1end-0rel-1acq", "mutual-exclusion"),
}


def states(result):
    return {case.name: case.state for case in result.cases}


@pytest.mark.slow
@pytest.mark.parametrize("name", BUGS)
def test_no_habit_hides_a_bug(name, result_of):
    case, claim = BUGS[name]
    result = result_of(name)
    assert (result.exit_code, [(one.claim, one.cases) for one in result.failures]) == (1, [(claim, (case,))])
    assert not [limit for limit in result.limits if case in limit.cases]


def test_a_correct_lock_with_a_small_pool_holds(tmp_path):
    cases = "contend-free", "renewals", OLD_CLIENT
    result = replayed("Pooled", tmp_path, only=cases)
    assert (result.exit_code, {states(result)[case] for case in cases}) == (0, {"held"})


@pytest.mark.slow
def test_reuse_is_not_tested_only_if_the_adapter_builds_a_new_object_each_time(result_of, tmp_path):
    result = replayed("Pooled", tmp_path, only=("reuse",))
    assert (states(result)["reuse"], len(result.not_tested)) == ("not exercised", 1)
    assert not result_of("ReturnsObjects").not_tested
    assert not result_of("GrowingLease").not_tested  # it returns only names and numbers


@pytest.mark.slow
def test_a_holder_that_declares_its_exit_passes(result_of):
    result = result_of("FailStop")
    (limit,) = (limit for limit in result.limits if limit.claims == ("crashes",))
    assert (result.exit_code, {"holder-cut-off", "holder-reset"} <= set(limit.cases)) == (0, True)


@pytest.mark.parametrize(
    ("name", "case"), [("CountsGrants", "acquire.SET.pause"), ("ChecksThenJoins", "acquire.EXEC.pause")]
)
def test_a_pause_after_the_grant_still_excuses_two_holders(name, case, tmp_path):
    result = replayed(name, tmp_path, only=(case,))
    assert (result.exit_code, states(result)[case]) == (0, "not promised")


@functools.cache
def lock():
    return subject_of(for_test("redis-py", LockTestSpec()))


def sequence(moves):
    return scripts.case(lock(), actions.parse(actions.PREFIX + moves))


def waiting_for(case, signal):
    return {step.client for step in case.scenario.workload.steps if signal in step.after}


def test_only_its_own_steps_wait_for_the_replacement_of_a_client():
    assert waiting_for(sequence("0acq-1end-0rel-1acq"), "m2.healed") == {1}
    assert waiting_for(sequence("0acq-1new-0rel"), "m2.healed") == {2}  # the witness, since the start may do damage


@pytest.mark.parametrize(
    ("renewal", "asked_s", "answer", "factor"),
    [
        ("", 1, "fail held", None),
        ("", 1, "ok", None),  # for the checker to judge
        ("", 3.6, "ok", 3),
        ("", 14, "ok", 10),
        ("@ 2\n0 renew k1 grant=1\n0 ok", 3.6, "ok", None),
    ],
)
def test_a_witness_that_comes_after_the_lease_shows_nothing(renewal, asked_s, answer, factor, tmp_path):
    ask = 'acquire k1 lease_ms=3000 step="{}"'.format
    text = f"0 {ask('m1')}\n0 ok grant=1\n{renewal}\n@ {asked_s}\n2 {ask('m3-witness')}\n2 {answer}"
    evidence = requirements.Evidence(History.of(script.events(text)), checker.Results({}, {}, {}, 0), tmp_path)
    reasons = (requirement(evidence) for requirement in sequence("0acq-1new-0rel").requires)
    assert [reason.factor for reason in reasons if isinstance(reason, requirements.Late)] == [factor] * bool(factor)


def test_a_lock_is_demanded_after_many_renewals_before_its_holder_releases_it():
    steps = sequence("0acq-0rep-ttl-0rel").scenario.workload.steps
    ids = [step.id for step in steps]
    assert steps[ids.index("m3-free")].retry_ns > 5e9
    assert ids.index("m3-free") < ids.index("m4")


def test_releases_that_keep_raising_after_a_restart_are_tried_until_the_checker_decides():
    (case,) = (case.fallback for case in server_cases.cases(lock()) if case.name == OLD_CLIENT)
    text = "0 acquire k1 lease_ms=3000\n0 ok grant=0\n0 release k1 grant=0\n0 ok\n"
    now_s = 0
    for grant, step in enumerate(step for step in case.scenario.workload.steps if step.id.startswith("turn-")):
        now_s += step.at_ns / 1e9
        text += f"@ {now_s}\n{grant} acquire k1 lease_ms=3000\n{grant} ok grant={grant + 1}\n"
        text += f"{grant} release k1 grant={grant + 1}\n{grant} info raised NoScriptError\n"
    events = script.events('nemesis phase {"name": "main", "clients": 1}\n' + text)
    options = Options(promises=Promises(), recovery_s_max=case.scenario.recovery_ns / 1e9)
    assert checker.check(events, ["available"], options).violated == ("available",)


@pytest.mark.parametrize(
    ("moves", "kept"),
    [("0acq-0rel-0acq-0rel", set()), ("0acq-0rel-1acq-0drp", {"warm-up", "release-warm-up", "m1", "m2"})],
)
def test_a_released_object_is_kept_only_for_a_later_step(moves, kept):
    steps = script_thread_mapping.assign(sequence(moves).scenario.workload, has_objects=True)
    assert {step.id for step in steps if dict(step.value).get("keeps")} == kept
