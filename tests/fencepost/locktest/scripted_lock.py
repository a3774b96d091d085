"""Runs the real scheduler and checker on the real cases, with a constructed history in place of each run."""

import asyncio
import contextlib
import itertools
from dataclasses import replace
from fnmatch import fnmatchcase
from types import SimpleNamespace
from unittest import mock

import checker
from checker import Options, Promises
from checker.history import History
from cluster.wire.log import WireLog
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.judging.run_log import RunLog
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.campaigns.locktest.planning import request_plan, scheduler
from fencepost.campaigns.locktest.planning.scheduler import Scheduler
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.campaigns.locktest.running.load import Load
from fencepost.runs.analysis.outcome import Outcome
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from tests.checker import script

CLAIMS = ("mutual-exclusion", "answers", "available", "timely")
ACQUIRE = "acquire k1 lease_ms=3000 wait_ms=0"
FINE = f"0 {ACQUIRE}\n0 ok\n1 {ACQUIRE}\n1 fail held\n0 release k1\n0 ok\n1 {ACQUIRE}\n1 ok\n1 release k1\n1 ok"
TWO_HOLDERS = f"0 {ACQUIRE}\n0 ok\n1 {ACQUIRE}\n1 ok\n0 release k1\n0 ok\n1 release k1\n1 ok"
#: Client 0 releases its expired grant, which frees the lock of client 1.
LATE_RELEASE = f"0 {ACQUIRE}\n0 ok\n@ 4\n1 {ACQUIRE}\n1 ok\n0 release k1\n0 ok\n2 {ACQUIRE}\n2 ok"
SLOW = (
    f"{FINE}\n1 {ACQUIRE.replace('3000', '30000')}\n1 ok\n0 acquire k1 lease_ms=3000 wait_ms=1000\n@ 20\n0 info gave up"
)
LABELS = {"acquire": "SET", "release": "DEL"}


def attempt(case, text, path, promises=None, **outcome):
    """Return a run of `case` with the history `text`, in which each call sends one request, and faults take effect."""
    folder, events = RunFolder(path), script.events(text)
    path.mkdir(parents=True)
    wire, now = WireLog(), 0
    wire.open(folder.wire, lambda: now)
    for event in events:
        if event.type == "invoke":
            now, route = event.time + 1, (f"client-{event.process}", "n1", 1)
            for label in LABELS[event.f].split():
                wire.add("reply", route, "OK", wire.add("request", route, label).index)
    wire.close()
    history = History.of(events)
    promises = promises or Promises()
    results = checker.check(history, [one for one in CLAIMS if one in case.scenario.checks], Options(promises=promises))
    results = checker.Results(results.claims, results.operations, {"faults": len(case.scenario.nemesis)}, 0)
    case = replace(case, requires=())  # the history is not that of the case's steps
    return recording(promises, Attempt(case, Outcome(case.scenario, folder, results, **outcome), history, 0))


def recording(promises, run):
    """Return the run as if it had recorded these promises. Without a record, they are parsed from its scenario."""
    vars(run)["promises"] = promises
    return run


class Executor:
    """`histories` maps patterns of case names to a history, or to a list with one per run. The first match wins."""

    def __init__(self, folder, histories, basics):
        self.folder, self.histories, self.answers = folder, histories, basics
        self.numbers = itertools.count()

    async def run(self, case):
        await asyncio.sleep(0)
        text = next((text for pattern, text in self.histories.items() if fnmatchcase(case.name, pattern)), FINE)
        if isinstance(text, list):
            text = text.pop(0) if text else FINE
        return attempt(case, text, self.folder / "cases" / str(next(self.numbers)))

    async def basics(self):
        for _ in range(5):
            await asyncio.sleep(0)
        return list(self.answers)


def subject(only=()):
    return subject_of(for_test("planted:Correct", LockTestSpec(only=only)))


class FixedLoad(Load):
    """Has room for `jobs` cases, whatever the machine does."""

    def __init__(self, jobs):
        super().__init__()
        self.jobs = jobs

    def has_room(self, running, *_, **__):
        return running < self.jobs

    has_room_for_cluster = has_room


async def schedule(lock, executor, test_state, jobs=1, *, requests=True, stop_server=None):
    """Run the scheduler with a stand-in for its executor. Without `requests`, only the cluster cases run."""
    executor.load = FixedLoad(jobs)
    with contextlib.ExitStack() as stack:
        for module in (scheduler, request_plan):
            stack.enter_context(mock.patch.object(module, "shared_launcher", return_value=contextlib.nullcontext()))
        if not requests:
            nothing = SimpleNamespace(jobs={}, works=True, advance=lambda _: None)
            stack.enter_context(mock.patch.object(scheduler, "RequestPlan", return_value=nothing))
            stack.enter_context(mock.patch.object(Scheduler, "_check_basics", mock.AsyncMock()))
            test_state.agenda.complete = True
        await Scheduler(lock, executor, test_state, jobs).run(stop_server)


def result_of(folder, histories, basics=(), tolerance=None, only=(), executor=Executor, **options):
    lock, test_state = subject(only), LockTestState(RunLog(**options))
    asyncio.run(schedule(lock, executor(folder, histories, basics), test_state))
    return test_state.summarize(lock, folder, "redis", 1, [], tolerance or Tolerance())
