"""The real executor's run directories, without servers."""

from unittest import mock

import pytest

from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.libraries.adapter_checks import CheckResult, CheckStatus
from fencepost.campaigns.locktest.running import case_executor
from fencepost.results.bugs.checked_calls import CheckedCall
from fencepost.results.lock_test import State
from tests.fencepost.locktest import scripted_lock

FREE = CheckResult("a free lock", "is acquired", CheckStatus.FINE)
REFUSED = CheckResult("a second client", "is refused", CheckStatus.FINE)
CALLS = (CheckedCall(client=0, do="acquire", start_s=0, end_s=0.1, key="k", lease_s=3),)
RAISED = CheckResult("a second client", "raised", CheckStatus.WRONG, claim="errors", calls=CALLS)


class Executor(case_executor.Executor):
    """Creates directories as the real one does. Its rounds of the basic checks give these answers."""

    def __init__(self, folder, _histories, rounds):
        super().__init__(scripted_lock.subject(), RunFolder(folder), mock.MagicMock())
        self.rounds = list(rounds)

    async def run(self, case):
        return scripted_lock.attempt(case, scripted_lock.FINE, self._new_folder(case.name).path / "run")

    async def basics(self):
        async with self._checks("try"):
            return self.rounds.pop(0)


@pytest.mark.parametrize(("second", "state"), [(REFUSED, State.HELD), (RAISED, State.BROKEN)], ids=["once", "twice"])
def test_the_case_of_the_second_check_does_not_prevent_the_second_round(tmp_path, second, state):
    rounds = [[FREE, RAISED], [FREE, second]]
    with mock.patch.multiple(case_executor, started=mock.MagicMock(), AdapterChecks=mock.Mock()):
        result = scripted_lock.result_of(tmp_path, {}, rounds, only=("basic-checks",), executor=Executor)
    assert {case.name: case.state for case in result.cases}["try.2"] is state
