"""Runs the real searcher on periods whose histories are constructed."""

import asyncio
import contextlib
import itertools
import json
import tempfile
import time
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import msgspec

from checker.history import History
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.clusters import worker
from fencepost.campaigns.locktest.clusters.cases import Plan
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.campaigns.locktest.periods import bug_details, periods
from fencepost.campaigns.locktest.periods.searcher import Searcher
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.runs.analysis import judging
from fencepost.runs.analysis.outcome import Outcome
from fencepost.scenario.lock_test import LockTestSpec, SearchSpec
from fencepost.scenario.reader import for_test
from nemesis.spec import FaultSpec
from tests.checker import script
from tests.fencepost.locktest import stories
from tests.fencepost.locktest.stories import Story

LOAD = "".join(stories.turn(number % 3, f"s{number}") for number in range(30))
KINDS = ["kill", "power-cut", "partition", "pause"]


class Executor:
    """Runs one cluster at a time. `story` gets the number of each period and its kinds of fault."""

    def __init__(self, promises, story, load, first_token):
        self.promises, self.story, self.calls, self.first_token = promises, story, load, first_token
        self.folder, self.periods = RunFolder(Path(tempfile.mkdtemp())), []
        self.load = SimpleNamespace(has_room_for_search=lambda running, _: not running, wait=asyncio.wait)

    def cancelled(self, **_):
        return ()

    async def run(self, case, record, **_):
        kinds = [kind for spec in case.scenario.nemesis for kind in spec.named_kinds]
        number = len(self.periods)
        self.periods.append(case.name)
        await asyncio.sleep(0)  # other clusters run meanwhile
        story = self.story(number, kinds) or Story()
        walked = replace(case.scenario, nemesis=tuple(FaultSpec(kind, ("n1",)) for kind in kinds))
        text = stories.text_of(replace(case, scenario=walked), replace(story, before=self.calls + story.before))
        events = [*(changed(one, time=0) for one in record.keywords["earlier"]), *self.with_tokens(text, number)]
        history = History.of(changed(one, index=index) for index, one in enumerate(events))
        folder = RunFolder(self.folder.cases / str(number))
        folder.path.mkdir(parents=True)
        results = judging.judge(history, judging.rules_of(case.scenario, False, self.promises))
        return Attempt(case, Outcome(case.scenario, folder, results, story.failure), history, 25)

    def with_tokens(self, text, number):
        tokens, held = itertools.count(self.first_token(number)), {}
        for one in script.events(text):
            if (one.f, one.type) == ("acquire", "ok"):
                held[one.process, one.key] = next(tokens)
            named = (one.f, one.type) in (("acquire", "ok"), ("release", "invoke"))
            yield changed(one, value={"token": held[one.process, one.key]}) if named else one


changed = msgspec.structs.replace


def adapter(*, renews=False, asks=False, lease="ends"):
    folder = Path(tempfile.mkdtemp())
    (folder / "compose.yaml").write_text(json.dumps(stories.COMPOSE))
    source = stories.ADAPTER.format(place=stories.CLUSTER, promises={"tokens": "per-key", "lease": lease})
    source += "    def renew(self, lock, lease_s): ...\n" * renews
    source += "    def held(self, lock): ...\n" * asks
    (folder / "lock.py").write_text(source + "    def token(self, lock): ...\n")
    return str(folder / "lock.py")


def search(
    story=lambda *_: None,
    *,
    room=None,
    seed=0,
    load=LOAD,
    first_token=lambda number: 1 + 1000 * number,
    start=None,
    lease="ends",
    **spec,
):
    """Return the result of a search, and the names of its periods."""

    @contextlib.asynccontextmanager
    async def started(*_):
        yield SimpleNamespace(start=mock.AsyncMock(side_effect=start), record=mock.Mock())

    with (
        mock.patch.object(worker, "started", started),
        mock.patch.object(Plan, "no_disks", None),
        mock.patch.object(periods, "usable_kinds", return_value=KINDS),
    ):
        test = LockTestSpec(search=SearchSpec(**{"periods": 8, **spec}))
        scenario = replace(for_test(adapter(lease=lease), test), seed=seed)
        lock, test_state = subject_of(scenario), LockTestState()
        executor = Executor(lock.promises, story, load, first_token)
        vars(executor.load).update(room(executor.periods) if room else {})
        searcher = Searcher(lock, executor, test_state, time.monotonic())
        asyncio.run(searcher.run())
        ended = searcher.conclude(hurried=False)
        result = test_state.summarize(lock, executor.folder.path, "n1", 1, ended, Tolerance())
        return bug_details.detailed(result, searcher, scenario), executor.periods
