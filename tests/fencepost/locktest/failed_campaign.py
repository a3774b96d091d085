"""A constructed test whose bugs need stories."""

import dataclasses
import math
from types import SimpleNamespace
from unittest import mock

import msgspec

from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.bug_stories import BugStories
from fencepost.campaigns.replays.reduction.stored import Reduction
from fencepost.results.entries import bug_entry
from fencepost.results.lock_test import Failure
from fencepost.results.stored_results import results_of
from fencepost.runs.analysis.outcome import Outcome
from fencepost.scenario import read
from tests.fencepost.suites.made_up_runs import Story

SCENARIO = """
name: load
place: local
nodes: 3
time_limit: 5s
workload: {kind: mutex, clients: 3, keys: 1, rate: 10/s, lease: 2s, hold: 10ms}
"""
CLAIM = "mutual-exclusion"


class Result(msgspec.Struct):
    failures: list[Failure]

    @property
    def parts(self):
        return [part for failure in self.failures for part in failure.parts]


def outcome(store, story, name):
    entry = story.run(store, name=name)
    folder = RunFolder(entry.folder)
    folder.repro.write_text(SCENARIO.replace("load", name, 1))
    bug_entry.write(folder.path, [bug_entry.BugEntry(CLAIM, "", when=name)])
    return Outcome(read(folder.repro), folder, results_of(entry.results))


class FailedTest:
    """A test with two bugs in one run."""

    def __init__(self, folder, search=None, **scenario):
        self.run = outcome(folder, Story().overlap(1), "original")
        self.run = dataclasses.replace(self.run, scenario=dataclasses.replace(self.run.scenario, **scenario))
        self.place = self.run.folder.path.relative_to(folder).as_posix()
        self.result = Result([Failure(CLAIM, None, "original", "", (), self.place, id=id) for id in "ab"])
        self.stories = BugStories(SimpleNamespace(spec=SimpleNamespace(search=search, promises=())), RunFolder(folder))
        self.interrupts, self.said = SimpleNamespace(first=None), []

    def wanted(self, known=()):
        attempt = SimpleNamespace(outcome=self.run, relative_to=lambda _: self.place)
        return self.stories.wanted(self.result, SimpleNamespace(runs=[SimpleNamespace(attempt=attempt)]), known)

    def reduced(self, effect, until=math.inf):
        with mock.patch.object(Reduction, "of", autospec=True, side_effect=effect) as self.reductions:
            self.stories.find(self.wanted(), until, self.interrupts, self.said.append)
        return self.stories.applied_to(self.result)
