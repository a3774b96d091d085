"""The order of cases, the progress line, `--for` and `-x`. Histories are constructed."""

import asyncio
import contextlib
import io
import math
import re
from types import SimpleNamespace

import pytest
from rich.console import Console

from fencepost.exits import Exit
from fencepost.locktest import runner, scheduler
from fencepost.locktest.admission import Admission, Slots
from fencepost.locktest.attempt import Attempt
from fencepost.locktest.results.result import State
from fencepost.locktest.tolerance import Tolerance
from fencepost.run_folder import RunFolder
from tests.fencepost.locktest.scripted_lock import SLOW, TWO_HOLDERS, Executor, result_of, subject


@pytest.mark.parametrize(("breadth", "order"), [(1, "abcaab"), (math.inf, "abcaba")])
async def test_the_first_case_of_each_row_goes_ahead(breadth, order):
    slots, started = Slots(1, breadth), []

    async def case(row):
        async with slots.turn(row):
            started.append(row)
            await asyncio.sleep(0)

    await asyncio.gather(*map(case, "aaabbc"))
    assert "".join(started) == order


def test_a_repeat_that_starves_is_run_once_more_when_few_others_run(tmp_path, monkeypatch):
    runs, states = [], {1: State.HELD, 2: State.UNKNOWN, 3: State.HELD}

    class Counting(Executor):
        admission = SimpleNamespace(quiet=lambda: runs.append("quiet") or contextlib.nullcontext())

        async def run(self, case):
            runs.extend(["run"] * (case.name == "contend-free"))
            return await super().run(case)

    def state_of(attempt):
        return states[runs.count("run")] if attempt.case.name == "contend-free" else State.HELD

    monkeypatch.setattr(Attempt, "starved", property(lambda attempt: attempt.case.name == "contend-free"))
    monkeypatch.setattr(Attempt, "state", property(state_of))
    result_of(tmp_path, {}, only=("contend-free",), executor=Counting)
    assert runs == ["run", "run", "quiet", "run"]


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

            admission = Admission()

            def cut_short(self):
                return ()

        @contextlib.asynccontextmanager
        async def nothing(*_, **__):
            yield SimpleNamespace(serving="redis")

        for module, name in ((runner, "started"), (runner, "shared_launcher"), (scheduler, "shared_launcher")):
            monkeypatch.setattr(module, name, nothing)
        monkeypatch.setattr(runner.case_directories, "record_subject", lambda *_: None)
        monkeypatch.setattr(runner, "Executor", lambda *_: Hanging(tmp_path, histories, ()))
        monkeypatch.setattr(runner.terminal, "LIVE_INTERVAL_S", 0.001)
        test = runner._Test(
            subject(("release.", "combined.")), RunFolder(tmp_path), 500, False, exit_first, tolerance or Tolerance()
        )
        monkeypatch.setattr(asyncio, "timeout", lambda delay: limits.append(timeout(delay)) or limits[-1])
        await test.run(console)
        return test._summarize(test._findings), console.file.getvalue(), lines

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
