"""Runs the command `fuzz` on a Compose cluster that never starts. Each period records a constructed history."""

import contextlib
import json
import tempfile
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

from fencepost.campaigns.locktest import campaign, runner
from fencepost.campaigns.locktest.clusters import worker
from fencepost.campaigns.locktest.clusters.cases import Plan
from fencepost.campaigns.locktest.periods import modes, periods
from fencepost.campaigns.locktest.running import case_directories
from fencepost.campaigns.locktest.running.case_executor import Executor
from fencepost.campaigns.locktest.running.load import Load
from nemesis.spec import FaultSpec
from tests.checker import script
from tests.fencepost import typed
from tests.fencepost.locktest import stories

LOAD = "".join(stories.turn(number % 3, f"s{number}") for number in range(30))


def fuzz(adapter, story, *options, kinds=("kill", "power-cut"), text_of=stories.text_of):
    """Return the output of `fuzz --json`. `story` gets a period's kinds of fault, and returns what happens in it."""

    async def record(scenario, folder, **_):
        drawn = [kind for spec in scenario.nemesis for kind in spec.named_kinds]
        walked = replace(scenario, nemesis=tuple(FaultSpec(kind, ("n1",)) for kind in drawn))
        happens = story(drawn)
        case = SimpleNamespace(name="cluster.drawn", scenario=walked)
        typed.written(folder.history, script.events(text_of(case, replace(happens, before=LOAD + happens.before))))
        return happens.failure

    @contextlib.asynccontextmanager
    async def started(*_):
        yield SimpleNamespace(start=mock.AsyncMock(), record=record)

    with searching(started, kinds):
        done = typed.fencepost("fuzz", adapter, *options, "--json", "--store", Path(tempfile.mkdtemp()))
    assert done.stdout, done.stderr
    document = json.loads(done.stdout)
    assert "search      cluster search" in done.stderr
    assert document["exit_code"] == done.returncode
    return document


@contextlib.contextmanager
def searching(started, kinds):
    """Let any command search a cluster with these kinds of fault. `started` replaces `worker.started`."""
    service = mock.Mock(notices=[], system=mock.Mock(tokens_span_keys=False))
    with (
        mock.patch.object(runner, "_prepare", return_value=None),
        mock.patch.object(campaign, "Service", return_value=service),
        mock.patch.object(case_directories, "record_subject", lambda _, folder, __: folder.code.mkdir()),
        mock.patch.object(worker, "started", started),
        mock.patch.object(Plan, "no_disks", None),
        mock.patch.object(periods, "usable_kinds", return_value=list(kinds)),
        mock.patch.object(modes, "is_costly", return_value=False),  # the first cluster gets every kind
        mock.patch.object(Load, "has_room_for_search", lambda _, running, *__: not running),
        mock.patch.object(Executor, "coverage", return_value=[]),
        mock.patch.object(case_directories, "write_reports"),
    ):
        yield
