"""The order of cases, the rerun budget, and what a test does after a surprise. Histories are constructed."""

import asyncio
import math
from dataclasses import replace

import pytest

from fencepost.basics.exits import Exit
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.libraries.adapter_checks import CheckResult, CheckStatus
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.judging.run_log import RunLog
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.campaigns.locktest.planning.next_cases import RERUNS_MAX, Job, next_cases
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.findings.accepted import Accepted
from tests.fencepost.locktest.scripted_lock import (
    FINE,
    SLOW,
    TWO_HOLDERS,
    Executor,
    attempt,
    result_of,
    schedule,
    subject,
)


@pytest.mark.parametrize(("spare_s", "order"), [(math.inf, "a9 b3 c1 a5 a4 b2"), (60, "a4 b2 c1 a5 b3 a9")])
def test_each_kind_of_fault_comes_early_and_long_cases_first_unless_time_is_limited(spare_s, order):
    planned = [Job(name, None, name[0], int(name[1])) for name in ("a4", "a5", "a9", "b2", "b3", "c1")]
    assert [job.name for job in next_cases(planned, [], [], RunLog(), spare_s)] == order.split()


async def test_the_case_of_an_open_finding_goes_first(tmp_path):
    lock, test_state = subject(("holder-",)), LockTestState()
    await schedule(
        replace(lock, spec=replace(lock.spec, first=("holder-reset",))), Executor(tmp_path, {}, ()), test_state
    )
    assert next(run.name for run in test_state.log.runs if "holder-" in run.name) == "holder-reset"


def test_a_machine_that_stays_busy_gets_few_repeats(tmp_path, monkeypatch):
    monkeypatch.setattr(Attempt, "starved", True)
    assert len(result_of(tmp_path, {}, only=("acquire.SET",)).reruns) == RERUNS_MAX


def test_many_cases_with_one_cause_share_its_reruns(tmp_path):
    class Shy(Executor):
        async def run(self, case):
            text = SLOW if case.name.startswith("client-clock") and not case.alone else FINE
            return attempt(case, text, self.folder / str(next(self.numbers)))

    assert len(result_of(tmp_path, {}, only=("client-clock",), executor=Shy).reruns) == RERUNS_MAX


def test_the_cases_behind_an_accepted_failure_of_a_trace_still_run(tmp_path):
    histories, only = {"release": TWO_HOLDERS}, ("release.DEL.",)
    known = {one.id: Accepted(one.id, "known") for one in result_of(tmp_path / "1", histories, only=only).parts}
    result = result_of(tmp_path / "2", histories, (), Tolerance(accepted=known), only)
    assert (result.exit_code, bool(result.left_out)) == (Exit.VALID, False)


def test_an_exception_costs_one_case_and_its_traceback_is_logged(tmp_path, caplog):
    class Failing(Executor):
        def __init__(self, folder, *arguments):
            self.folder, self.working = RunFolder(folder), Executor(folder, *arguments)

        async def run(self, case):
            if case.name == "acquire.SET.kill":
                raise ExceptionGroup("unhandled errors in a TaskGroup", [KeyError("client-7")])
            return await self.working.run(case)

    result = result_of(tmp_path, {}, only=("acquire.SET",), executor=Failing)
    (lost,) = (one for one in result.cases if one.state != "held")
    assert (result.exit_code, result.left_out, "client-7" in lost.reason) == (Exit.HARNESS, {}, True)
    assert "Traceback" in caplog.text


def test_after_a_contradicted_promise_the_cases_run_under_the_observed_behaviour(tmp_path):
    checks = set(subject().base.checks)

    class Renewing(Executor):
        promises = None

        async def run(self, case):
            await asyncio.sleep(0)
            assert set(case.scenario.checks) <= checks
            texts = {"overrun": SLOW} if self.promises is None else {"release.DEL.kill": TWO_HOLDERS}
            return attempt(case, texts.get(case.name, FINE), self.folder / str(next(self.numbers)))

    wrong = CheckResult("an unreleased lock", "stays", CheckStatus.WRONG, "available", "lease", "renewed")
    result = result_of(tmp_path, {}, [wrong], only=("try", "overrun", "release.DEL.kill"), executor=Renewing)
    assert ({one.cases for one in result.parts}, result.left_out) == ({("try.1",), ("release.DEL.kill",)}, {})
