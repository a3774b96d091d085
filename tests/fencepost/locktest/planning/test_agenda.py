"""The order of cases, the progress line, `--for` and `-x`. Histories are constructed."""

import asyncio
import contextlib
import io
import re
from types import SimpleNamespace

import pytest
from rich.console import Console

from fencepost.basics.exits import Exit
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest import campaign, runner
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.campaigns.locktest.planning import request_plan
from tests.fencepost.locktest.scripted_lock import SLOW, TWO_HOLDERS, Executor, FixedLoad, subject


@pytest.fixture
def whole_test(tmp_path, monkeypatch):
    """Return a function that runs a test whose last cases wait for a failure to be shown.

    It returns the result, the output and the progress lines.
    """

    async def run(histories, *, exit_first=False, timed=False, tolerance=None):
        lines, limits, timeout, console = [], [], asyncio.timeout, Console(file=io.StringIO(), width=200)

        class Hanging(Executor):
            async def run(self, case):
                lines.append(test.progress.line())
                if case.name.startswith("combined.") and "kill" in case.name:
                    while not test.progress.bugs:
                        await asyncio.sleep(0.01)
                    if timed and not limits[0].expired():
                        limits[0].reschedule(0)
                    if timed or exit_first:
                        await asyncio.Event().wait()
                return await super().run(case)

            load = FixedLoad(500)

            def cut_short(self):
                return ()

        @contextlib.asynccontextmanager
        async def nothing(*_, **__):
            yield SimpleNamespace(serving="redis")

        for module, name in ((campaign, "started"), (runner, "shared_launcher"), (request_plan, "shared_launcher")):
            monkeypatch.setattr(module, name, nothing)
        monkeypatch.setattr(campaign.case_directories, "record_subject", lambda *_: None)
        monkeypatch.setattr(campaign, "CountingExecutor", lambda *_: Hanging(tmp_path, histories, ()))
        monkeypatch.setattr(runner.summary, "LIVE_INTERVAL_S", 0.001)
        cases = campaign.Campaign(subject(("release.", "combined.")), RunFolder(tmp_path), jobs=500)
        checkpoints = runner.Checkpoints(cases.subject.base, cases.folder)
        test = runner._Test(cases, tolerance or Tolerance(), checkpoints, exit_first=exit_first)
        monkeypatch.setattr(asyncio, "timeout", lambda delay: limits.append(timeout(delay)) or limits[-1])
        await test.run(console)
        return test._summarize(cases.state), console.file.getvalue(), lines

    return run


async def test_a_failure_is_shown_at_once_while_the_total_stays_the_same(whole_test):
    result, output, lines = await whole_test({"release.DEL.hold-request": TWO_HOLDERS})
    assert len(re.findall("FAIL ", output)) == len(result.failures) == 1
    assert len({total for line in lines for total in re.findall(r"\d/(\d+)", line)}) == 1
    assert not result.left_out


async def test_x_stops_at_the_first_failure(whole_test):
    result, _, _ = await whole_test({"release.DEL.hold-request": TWO_HOLDERS}, exit_first=True)
    assert (result.exit_code, bool(result.left_out)) == (Exit.VIOLATED, True)


async def test_a_time_limit_names_what_it_left_out_and_x_passes_a_tolerated_failure(whole_test):
    histories, tolerance = {"release.DEL.hold-request": SLOW}, Tolerance(safety_only=True)
    result, _, _ = await whole_test(histories, timed=True, exit_first=True, tolerance=tolerance)
    left_out = {name for names in result.left_out.values() for name in names}
    assert (len(result.failures), result.problems, bool(left_out)) == (1, [], True)
    assert left_out.isdisjoint(case.name for case in result.cases)
