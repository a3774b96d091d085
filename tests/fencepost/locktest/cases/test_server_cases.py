"""The cases that restart a user's own single server."""

from dataclasses import replace
from unittest import mock

import pytest

import checker
from checker.history import History
from checker.promise_list import Promise
from fencepost.campaigns.locktest.cases import server_cases
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.scenario import Scenario
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from tests.checker import script


def audited_restarts(tokens):
    """Return the scenarios with a kill that an audit runs even if its suite has compared tokens across one."""
    subject = subject_of(for_test("planted:Correct", LockTestSpec(promises=(Promise.WAITING,))))
    subject = replace(subject, promises=replace(subject.promises, tokens=tokens))
    with mock.patch.object(Scenario, "is_deployed", True):
        return [case.scenario for case in server_cases.cases(subject) if subject.spec.selects(case.name)]


def tokens_grow(scenario, *, from_held_locks):
    """Make the scenario's calls in order, on a server that stores its counter or else recovers it from held locks."""
    lines, held, counter = [], {}, 0
    for step in scenario.workload.steps:
        if from_held_locks and "restart.healed" in step.after:
            counter = max((token for _, token in held.values()), default=0)
        if step.do == "acquire" and step.key not in held:
            counter += 1
            held[step.key] = step.grant, counter
            lines += [f"{step.client} acquire {step.key} lease_ms=3000 wait_ms=0", f"{step.client} ok token={counter}"]
        elif step.do == "release" and step.key in held and held[step.key][0] == step.grant:
            lines += [f"{step.client} release {step.key} token={held.pop(step.key)[1]}", f"{step.client} ok"]
    options = checker.Options(promises=checker.Promises(tokens="per-key"))
    results = checker.check(History.of(script.events("\n".join(lines))), ["fencing"], options)
    return results.claims["fencing"].verdict is checker.Verdict.VALID


@pytest.mark.parametrize("from_held_locks", [False, True])
def test_an_audit_fails_a_server_that_forgets_released_tokens(from_held_locks):
    verdicts = [tokens_grow(scenario, from_held_locks=from_held_locks) for scenario in audited_restarts("per-key")]
    assert all(verdicts) is not from_held_locks


def test_a_lock_without_tokens_is_not_restarted_for_them():
    assert [scenario.name for scenario in audited_restarts("none")] == ["server-restart-lease"]
