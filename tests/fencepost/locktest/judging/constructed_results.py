"""Results of lock tests whose runs have constructed histories, so that no server or container starts."""

import asyncio
import contextlib
import itertools
import json
import tempfile
from collections import Counter
from dataclasses import replace
from fnmatch import fnmatchcase
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import pytest

from checker.history import History
from cluster.wire.log import WireLog
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.cases import requirements
from fencepost.campaigns.locktest.cases.baseline_cases import ACQUIRE
from fencepost.campaigns.locktest.clusters import worker
from fencepost.campaigns.locktest.clusters.cases import Plan
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.judging.run_log import RunLog
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.runs.analysis import judging
from fencepost.runs.analysis.outcome import Outcome
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from tests.checker import script
from tests.fencepost.locktest.scripted_lock import recording, schedule
from tests.fencepost.locktest.stories import (
    ADAPTER,
    CLUSTER,
    COMPOSE,
    ROLES,
    Story,
    text_of,
    turn,
)


class Executor:
    """`stories` maps patterns of case names to a story, or to a list with one per run. The first match wins."""

    def __init__(self, lock, folder, stories):
        self.promises, self.folder, self.stories = lock.promises, RunFolder(folder), stories
        self.numbers, self.runs = itertools.count(), Counter()

    async def basics(self):
        while "try" in self.stories and not all(self.runs[name] for name in self.stories.keys() - {"try"}):
            await asyncio.sleep(0)
        return self.stories.get("try", [])

    async def run(self, case, record=None):
        await asyncio.sleep(0)
        story = next((one for pattern, one in self.stories.items() if fnmatchcase(case.name, pattern)), Story())
        if isinstance(story, list):
            story = story[min(self.runs[case.name], len(story) - 1)]
        self.runs[case.name] += 1
        folder, events = RunFolder(self.folder.cases / str(next(self.numbers))), script.events(text_of(case, story))
        folder.path.mkdir(parents=True)
        wire, now = WireLog(), 0
        wire.open(folder.wire, lambda: now)
        for event in (one for one in events if one.type == "invoke" and case.scenario.workload.wire):
            now, route = event.time + 1, (f"client-{event.process}", event.node, 1)
            wire.add("reply", route, "OK", wire.add("request", route, "SET" if event.f == "acquire" else "DEL").index)
        wire.close()
        history = History.of(events)
        results = judging.judge(history, judging.rules_of(case.scenario, False, self.promises))
        case = replace(case, requires=(requirements.all_faults_took_effect, lambda _: story.unmet))
        outcome = Outcome(case.scenario, folder, results, story.failure)
        return recording(self.promises, Attempt(case, outcome, history, 0))


def adapter(place, promises):
    folder = Path(tempfile.mkdtemp())
    (folder / "compose.yaml").write_text(json.dumps(COMPOSE))
    (folder / "lock.py").write_text(ADAPTER.format(place=place, promises=promises))
    return str(folder / "lock.py")


def result(place, work, test_state, stories, only, tolerance, promises):
    lock = subject_of(for_test(adapter(place, promises), LockTestSpec(only=only)))
    folder = Path(tempfile.mkdtemp())
    asyncio.run(work(lock, Executor(lock, folder, stories), test_state))
    return test_state.summarize(lock, folder, "probe", 1, [], tolerance or Tolerance())


def on_redis(stories, only, tolerance=None, jobs=1, **promises):
    """Return the result of the request cases `only` of a lock on one Redis."""
    work = partial(schedule, jobs=jobs)
    return result('server = "redis"', work, LockTestState(RunLog(forks=True)), stories, only, tolerance, promises)


def on_cluster(stories, only=(), tolerance=None, faults=None, **promises):
    """Return the result of the cluster cases of a Compose project with three nodes and a leader probe.

    `faults` shortens the plan without `-k`.
    """
    whole = Plan.planned

    async def start(*_):
        pass

    async def roles():
        return ROLES

    @contextlib.asynccontextmanager
    async def started(*_):
        yield SimpleNamespace(start=start, roles=roles, record=None)

    def planned(plan):
        return [one for one in whole(plan) if faults is None or one.fault.name in faults]

    async def work(lock, executor, test_state):
        with (
            mock.patch.object(worker, "started", started),
            mock.patch.object(Plan, "no_disks", None),
            mock.patch.object(Plan, "planned", planned),
        ):
            await schedule(lock, executor, test_state, requests=False)

    test_state = LockTestState()
    test_state.log.protocol[ACQUIRE] = [SimpleNamespace(name="POST", label="POST")]
    only = ("cluster.no-fault", *only) if only else ()
    return result(CLUSTER, work, test_state, stories, only, tolerance, promises)


def turn_with_token(client, token):
    return turn(client, "k3").replace(f"{client} ok", f"{client} ok {token}", 1)


@pytest.fixture
def tokens(monkeypatch):
    """Give every grant that has no token a growing one."""
    plain = text_of

    def numbered(case, story):
        lines, calls, held = [], {}, {}
        for number, line in enumerate(plain(case, story).splitlines()):
            match line.split():
                case [client, "acquire", key, *_]:
                    calls[client] = key
                case [client, "release", key]:
                    calls[client] = None
                    line += f" {held[client, key]}"
                case [client, "ok", *token] if calls[client]:
                    held[client, calls[client]] = token[0] if token else number
                    line = f"{client} ok {held[client, calls[client]]}"
            lines.append(line)
        return "\n".join(lines)

    monkeypatch.setitem(globals(), "text_of", numbered)
    monkeypatch.setitem(globals(), "ADAPTER", ADAPTER + "    def token(self, lock): ...\n")
