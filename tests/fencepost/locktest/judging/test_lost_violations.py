"""`fencepost test` loses no violation, and does not pass a test that showed nothing.

The real scheduler, checker and aggregation run; only the histories are constructed.
"""

import asyncio
import contextlib
import itertools
import random
from dataclasses import replace
from fnmatch import fnmatchcase
from types import SimpleNamespace
from unittest import mock

import pytest

from checker import Promises
from checker.severity import is_safety
from cluster.systems.base import Outcome
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.libraries.adapter_checks import CheckResult, CheckStatus, _claim_of_refusal
from fencepost.campaigns.locktest.cases.baseline_cases import ACQUIRE
from fencepost.campaigns.locktest.clusters import lock_states, worker
from fencepost.campaigns.locktest.clusters.cases import Plan, Planned, cluster_of
from fencepost.campaigns.locktest.clusters.faults import KILLED
from fencepost.campaigns.locktest.clusters.rounds import Placement
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.findings.accepted import Accepted
from fencepost.results.of_test import judged, merged
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from tests.fencepost.locktest import scripted_lock
from tests.fencepost.locktest.scripted_lock import (
    FINE,
    LATE_RELEASE,
    SLOW,
    TWO_HOLDERS,
    Executor,
    attempt,
    result_of,
    schedule,
)
from tests.sampling import first_quick

SAFETY_ONLY = Tolerance(safety_only=True)
#: Client 0 is told that it has lost a lock that it certainly holds.
WRONG_ANSWER = "0 acquire k1 lease_ms=3000 wait_ms=0\n0 ok\n0 release k1\n0 fail not-held"

#: Two holders of a renewed lock, after a stall that may or may not have ended the first grant. The claim is `unknown`.
DOUBTED = """
5 acquire k7 lease_ms=3000 wait_ms=0
5 ok
@ 3.2
nemesis busy {"ms": 1200}
6 acquire k7 lease_ms=3000 wait_ms=0
6 ok
6 release k7
6 ok
"""
RENEWED = mock.patch.object(scripted_lock, "Promises", return_value=Promises(lease="renewed"))


def told(result):
    return f"exit {result.exit_code}: {result.verdict.upper()}  {result.summary} ({result.tally})"


def library_result(folder, histories, only, executor=Executor, **promises):
    lock, test_state = scripted_lock.subject(only), LockTestState()
    lock = replace(lock, promises=replace(lock.promises, **promises))
    asyncio.run(schedule(lock, executor(folder, histories, ()), test_state))
    return test_state.summarize(lock, folder, "redis", 1, [], Tolerance())


def cluster_lock(only):
    return subject_of(for_test("etcd-lock", LockTestSpec(thorough=True, only=only)))


def cluster_result(folder, only, histories, tolerance=None):
    """Return the result of the cluster cases `only` of a lock on three nodes, whose other cases have all held."""
    lock, numbers = cluster_lock(only), itertools.count()
    test_state = LockTestState()
    test_state.log.protocol[ACQUIRE] = [SimpleNamespace(name="Txn", label="Txn")]

    async def start(*_):
        pass

    async def roles():
        return {"n1": "leader", "n2": "follower", "n3": "follower"}

    @contextlib.asynccontextmanager
    async def started(*_):
        yield SimpleNamespace(start=start, roles=roles, record=None)

    async def execute(case, _):
        text = next((text for name, text in histories.items() if fnmatchcase(case.name, name)), FINE)
        return attempt(case, text, folder / "cases" / str(next(numbers)))

    executor = SimpleNamespace(folder=RunFolder(folder), run=execute)
    with mock.patch.object(worker, "started", started):
        asyncio.run(schedule(lock, executor, test_state, requests=False))
    return test_state.summarize(lock, folder, "etcd", 1, [], tolerance or Tolerance())


def accepting(result):
    return Tolerance(accepted={one.id: Accepted(one.id, "known") for one in result.parts})


def two_holders_in(state):
    """Return a history with two holders on the key that a cluster case uses for this lock state."""
    lock = cluster_lock(())
    keys = Plan(lock, cluster_of(lock)).shared(Planned(KILLED, "leader"), {"n1": "leader"}).script.keys
    return TWO_HOLDERS.replace("k1", next(key for key, use in keys.items() if use == Placement(state, inside=True)))


def test_two_holders_in_a_confirming_run_count(tmp_path):
    histories = {"holder-killed": [SLOW, TWO_HOLDERS, SLOW]}
    result = result_of(tmp_path, histories, tolerance=SAFETY_ONLY, only=("holder-killed",))
    assert result.exit_code != 0, told(result)


def test_two_holders_in_a_confirming_cluster_count(tmp_path):
    histories = {"cluster.kill.leader": SLOW, "*.alone": TWO_HOLDERS}
    result = cluster_result(tmp_path, ("cluster.kill.leader",), histories, SAFETY_ONLY)
    assert result.exit_code != 0, told(result)


def test_unrepeated_holders_name_the_earlier_faults_of_their_cluster(tmp_path):
    only = ("cluster.kill.leader", "cluster.pause.leader")
    result = cluster_result(tmp_path, only, {"cluster.pause.leader": TWO_HOLDERS})
    assert [note for note in result.notes if all(name in note for name in only)]


def test_two_holders_in_the_first_basic_check_count(tmp_path):
    tried = "a second client that does not wait"
    runs = [
        [CheckResult(tried, "got the lock as well", CheckStatus.WRONG, "mutual-exclusion")],
        [CheckResult(tried, "is refused")],
    ]

    class Racy(Executor):
        async def basics(self):
            return runs.pop(0)

    result = library_result(tmp_path, {}, ("try",), Racy)
    assert result.exit_code != 0, told(result)


@pytest.mark.parametrize("breaks_down", [False, True])
def test_a_second_round_in_which_fencepost_fails_confirms_no_late_answer(tmp_path, breaks_down):
    rounds = itertools.count()

    class Late(Executor):
        async def basics(self):
            if next(rounds) and breaks_down:
                raise FileExistsError("the directory of the round")
            return [CheckResult("a released lock", "was refused", CheckStatus.WRONG, "available")]

    result = library_result(tmp_path, {}, ("try",), Late)
    assert (result.exit_code, len(result.failures)) == ((2, 0) if breaks_down else (1, 1)), told(result)


def test_a_waiter_that_raises_is_an_unexpected_exception_and_keeps_its_id(tmp_path):
    def failure(claim):
        class Raising(Executor):
            async def basics(self):
                return [CheckResult("a waiter with a 1 s timeout", "raised RetryError", CheckStatus.WRONG, claim)]

        (found,) = library_result(tmp_path / claim, {}, ("try",), Raising).failures
        return found

    earlier, today = failure("available"), failure(_claim_of_refusal(Outcome("info", {"reason": "raised"})))
    assert today.kind == "unexpected exception"
    assert (earlier.violated, earlier.trigger) in today.former


def test_a_doubted_overlap_is_mentioned_after_a_clean_repeat(tmp_path):
    with RENEWED:
        twice = result_of(tmp_path / "twice", {"overrun": DOUBTED}, only=("overrun",))
        result = result_of(tmp_path / "once", {"overrun": [DOUBTED]}, only=("overrun",))
    assert twice.exit_code == 2
    assert result.exit_code != 0 or result.notes, told(result)


def test_a_tolerated_failure_does_not_excuse_a_missing_verdict_on_safety(tmp_path):
    histories = {"holder-killed": f"{DOUBTED}\n{SLOW}"}
    with RENEWED:
        result = result_of(tmp_path, histories, tolerance=SAFETY_ONLY, only=("holder-killed",))
    assert result.news.startswith("possibly unsafe")
    assert result.exit_code != 0, told(result)


@pytest.mark.parametrize(
    ("lease", "case"),
    [("never", "waiter-killed"), ("never", "acquire.SET.kill")],
)
def test_a_waiver_for_a_stuck_lock_does_not_cover_two_holders(tmp_path, lease, case):
    result = library_result(tmp_path, {case: TWO_HOLDERS}, (case,), lease=lease)
    assert result.exit_code != 0, told(result)


def test_the_summary_mentions_a_safety_violation_in_a_waived_case(tmp_path):
    result = library_result(tmp_path, {"waiter-killed": WRONG_ANSWER}, ("waiter-killed",), lease="never")
    (case,) = (one for one in result.cases if one.name == "waiter-killed")
    assert case.guarantees["answers"] != "held"
    assert "outside" in result.summary or result.exit_code != 0, told(result)


def test_accepting_a_lost_grant_at_failover_does_not_accept_one_at_a_restart(tmp_path):
    only, held = ("cluster.lagging.leader", "cluster.restart-all"), two_holders_in(lock_states.HELD)
    known = cluster_result(tmp_path / "before", only, {"cluster.lagging.*": held})
    assert known.exit_code == 1
    result = cluster_result(tmp_path / "after", only, {"cluster.restart-all*": held}, accepting(known))
    assert result.exit_code != 0, told(result)


def test_a_state_that_extends_another_needs_no_second_id_for_its_bug(tmp_path):
    only = ("cluster.kill.leader",)
    held, queued = map(two_holders_in, (lock_states.HELD, lock_states.QUEUED))
    known = accepting(cluster_result(tmp_path / "before", only, {"*": held}))
    assert (
        cluster_result(tmp_path / "both", only, {only[0]: f"{queued}\n{held}", "*.alone": held}, known).exit_code == 0
    )
    assert cluster_result(tmp_path / "alone", only, {only[0]: queued, "*.alone": held}, known).exit_code == 1


def test_an_accepted_lock_state_does_not_hide_another_in_the_same_run(tmp_path):
    only = ("cluster.kill.leader",)
    held, waited = map(two_holders_in, (lock_states.HELD, lock_states.WAITED_FOR))
    known = cluster_result(tmp_path / "before", only, {"*": held})
    alone = cluster_result(tmp_path / "alone", only, {"*": waited}, accepting(known))
    assert alone.exit_code == 1
    result = cluster_result(tmp_path / "after", only, {"*": f"{held}\n{waited}"}, accepting(known))
    assert result.exit_code != 0, told(result)


def test_a_tolerated_problem_on_the_leader_does_not_skip_the_follower(tmp_path):
    histories = {"cluster.pause.follower": TWO_HOLDERS, "cluster.pause.*": SLOW}
    result = cluster_result(tmp_path, ("cluster.pause.leader", "cluster.pause.follower"), histories, SAFETY_ONLY)
    assert result.exit_code != 0, told(result)


def test_a_test_whose_cluster_faults_all_missed_is_incomplete(tmp_path):
    def unmet(self):
        return None if self.case.name == "cluster.no-fault" else "a partition fault did not take effect"

    with mock.patch.object(Attempt, "unmet", property(unmet)):
        result = cluster_result(tmp_path, ("cluster.no-fault", "cluster.kill.", "cluster.isolate."), {})
    assert result.exit_code != 0, told(result)


def test_a_test_without_a_verdict_on_safety_is_not_valid(tmp_path):
    with mock.patch.object(Attempt, "unmet", "a kill fault did not take effect"):
        result = cluster_result(tmp_path, ("cluster.kill.",), {})
    assert result.exit_code != 0, told(result)


def test_a_row_is_not_held_if_the_failover_of_its_leader_did_not_happen(tmp_path):
    def unmet(self):
        return "the other nodes did not answer" if self.case.name.endswith("leader") else None

    with mock.patch.object(Attempt, "unmet", property(unmet)):
        result = cluster_result(tmp_path, ("cluster.no-fault", "cluster.kill."), {})
    assert (result.exit_code, result.guarantees["failover"]["mutual-exclusion"]) == (3, "not exercised")


CASES = ("overrun", "holder-killed", "waiter-killed", "contend-free", "nested", "release.DEL.hold-request")
UNSAFE = (TWO_HOLDERS, LATE_RELEASE, WRONG_ANSWER, f"{TWO_HOLDERS}\n{WRONG_ANSWER.replace('k1', 'k2')}")


@pytest.mark.parametrize("seed", first_quick(range(8), 2))
def test_no_safety_violation_in_any_run_ends_as_a_pass(tmp_path, seed):
    """Draw each run's history, the promises and the options. Accept some of the failures of a first, equal test."""
    draw, seen = random.Random(seed), []
    weights = [6, 2, 1, *[draw.choice((0.2, 1))] * len(UNSAFE)]
    runs = {name: draw.choices((FINE, SLOW, DOUBTED, *UNSAFE), weights, k=5) for name in (*CASES, "beside-others")}
    wrong = CheckResult("a second client", "got it too", CheckStatus.WRONG, "mutual-exclusion")
    rounds = draw.choices((wrong, CheckResult(wrong.tried, "is refused")), (1, 6), k=2)
    lock = scripted_lock.subject((*draw.sample(CASES, 2), "try"))
    lock = replace(lock, promises=replace(lock.promises, lease=draw.choice(("ends", "never"))))

    class Watched(Executor):
        async def run(self, case):
            seen.append(done := await super().run(case))
            return done

        async def basics(self):
            self.answers = (*self.answers, rounds[len(self.answers)])
            return self.answers[-1:]

    test_state, executor = LockTestState(), Watched(tmp_path, runs, ())
    asyncio.run(schedule(lock, executor, test_state))
    strict = test_state.summarize(lock, tmp_path, "redis", 1, [], Tolerance())
    assert len(strict.runs) == len(seen) + 1
    assert merged(strict, []).exit_code == strict.exit_code
    assert (judged(strict).verdict == "valid") == strict.passed
    failures = [*strict.parts, *strict.unconfirmed]
    unsafe = [one for one in seen if any(map(is_safety, set(one.violated) - one.case.waiver.claims))]
    disturbed = {one.name for one in strict.reruns if one.disturbed}
    for count in range(len(failures) + 1):
        known = draw.sample(failures, count)
        tolerance = Tolerance(draw.random() < 0.5, {one.id: Accepted(one.id, "known") for one in known})
        result = test_state.summarize(lock, tmp_path, "redis", 1, [], tolerance)
        accepted_runs = {run.attempt.outcome.folder for run in test_state.log.runs if _is_accepted(run, known)}
        uncovered = [
            one for one in unsafe if one.outcome.folder not in accepted_runs and one.case.name not in disturbed
        ]
        unchecked = wrong in executor.answers and not any("try.1" in one.cases for one in known)
        if uncovered or (unchecked and not disturbed):
            assert result.exit_code != 0, told(result)
        elif any(any(map(is_safety, one.violated)) for one in seen):
            assert result.failures or result.unconfirmed or [*result.caveats], told(result)


def _is_accepted(run, known):
    """Return whether each safety violation of a run has the claim and the blamed request of an accepted failure."""
    accepted = {(one.claim, one.trigger.call or one.trigger.situation.removeprefix("no fault: ")) for one in known}
    unsafe = [(cause.claim, cause.origin) for cause in run.causes if cause.safety]
    return bool(unsafe) and accepted.issuperset(unsafe)


@pytest.mark.parametrize("cut", ["case", "second round"])
def test_a_test_whose_time_ended_before_its_evidence_does_not_pass(tmp_path, cut):
    lock, test_state = scripted_lock.subject(("overrun",)), LockTestState()
    asyncio.run(schedule(lock, Executor(tmp_path, {}, ()), test_state))
    if cut == "case":
        (run,) = (one for one in test_state.log.runs if one.name == "overrun")
        test_state.log.remove([run])
        test_state.agenda.open[run.name] = run.attempt.case
    else:
        test_state.log.add_basics([CheckResult("a waiter", "is never served", CheckStatus.WRONG)])
    assert test_state.summarize(lock, tmp_path, "redis", 1, [], Tolerance()).exit_code in (2, 3)


@pytest.mark.parametrize(
    ("event", "columns"),
    [
        ("", {}),
        ('nemesis logs-read {"lines": 3}', {"logs": "held"}),
        ('nemesis logged {"node": "n1", "text": "BUG", "message": "BUG"}', {"logs": "broken"}),
        ('nemesis exit {"node": "n1", "says": "n1 exited with code 1"}', {"crashes": "broken"}),
    ],
)
def test_a_check_that_only_the_history_implies_has_a_column(tmp_path, event, columns):
    result = library_result(tmp_path, {"holder-killed": f"{FINE}\n{event}"}, ("holder-killed",))
    row = result.guarantees["client killed"]
    assert {claim: row[claim] for claim in ("logs", "crashes") if claim in result.claims} == columns
