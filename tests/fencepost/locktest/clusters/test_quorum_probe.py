"""Only a service that is seen to shrink its quorum is spared the cases that swap majorities."""

import contextlib
import json
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.clusters import quorum_probe, worker
from fencepost.campaigns.locktest.clusters.cases import Plan
from fencepost.campaigns.locktest.clusters.faults import aim_at
from fencepost.campaigns.locktest.judging import confirmation
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.scenario import dump, load
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from tests.fencepost.locktest.scripted_lock import FINE, TWO_HOLDERS, attempt, schedule

pytestmark = pytest.mark.usefixtures("compose_once")

COMPOSE = {"services": {name: {"image": "locks", "expose": [7000]} for name in ("n1", "n2", "n3")}}
ADAPTER = """
class Lock:
    compose = "compose.yaml"
    def __init__(self, server): ...
    def acquire(self, key, lease_s, wait_s): ...
    def release(self, lock): ...
"""
ASK = f'1 acquire k9 step="{quorum_probe.ASK}"'
#: What a client of the minority sees during the faults, and after them.
ANSWERS = {"grants": (f"{ASK}\n1 ok", ""), "waits": (ASK, "1 ok"), "unasked": ("", "")}


def history(case, answer):
    def each_fault(*actions):
        for spec in case.scenario.nemesis:
            for action in actions:
                value = {"fault": spec.id, "action": action, "targets": spec.target, "evidence": "seen"}
                yield f"nemesis {spec.fault} {json.dumps(value)}"

    during, after = ANSWERS[answer]
    return "\n".join([FINE, *each_fault("inject", "injected"), during, *each_fault("heal", "healed"), after])


@pytest.fixture
def run(tmp_path, monkeypatch):
    """Return a function that tests a Compose project, and returns the scenario of each case that ran, and the log."""

    async def nothing(*_):
        return {}

    @contextlib.asynccontextmanager
    async def started(*_):
        yield SimpleNamespace(start=nothing, roles=nothing, record=None)

    async def run(answers, declared=None, only=("cluster.stop.n1", "cluster.lagging.n1", "cluster.power-majority")):
        ran, test_state = {}, LockTestState()

        async def execute(case, _):
            name = case.name.removeprefix("cluster.")
            assert name not in ran
            ran[name] = case.scenario
            answer = answers.get(name, FINE)
            return attempt(case, history(case, answer) if answer in ANSWERS else answer, tmp_path / name)

        subject = subject_of(for_test("lock.py", LockTestSpec(only=only)))
        subject = replace(subject, promises=replace(subject.promises, quorum=declared))
        executor = SimpleNamespace(folder=RunFolder(tmp_path / "test"), run=execute)
        await schedule(subject, executor, test_state, jobs=3, requests=False)
        assert not any(one.attempt.error for one in test_state.log.runs)
        assert not test_state.agenda.open
        return ran, test_state

    monkeypatch.chdir(tmp_path)
    Path("compose.yaml").write_text(json.dumps(COMPOSE))
    Path("lock.py").write_text(ADAPTER)
    monkeypatch.setattr(worker, "started", started)
    monkeypatch.setattr(Plan, "no_disks", None)
    return run


@pytest.mark.parametrize(
    ("answers", "declared", "shrinks"),
    [
        ({"quorum-stop": "grants", "quorum-pause": "waits"}, None, True),
        ({"quorum-stop": "waits"}, None, False),
        ({"quorum-stop": "grants", "quorum-pause": "grants"}, None, False),
        ({"quorum-stop": "grants", "quorum-pause": "unasked"}, None, False),
        ({"quorum-stop": f"{ASK}\n1 ok"}, None, False),  # no node was stopped
        ({}, "fixed", False),
        ({}, "shrinks", True),
    ],
)
async def test_majorities_are_swapped_unless_the_quorum_is_known_to_shrink(run, answers, declared, shrinks):
    ran, test_state = await run(answers, declared)
    swaps = {"lagging.n1", "power-majority.n3"}
    assert set(ran) == {*answers, "stop.n1", *(() if shrinks else swaps)}
    assert any(spec.fault == "partition" for spec in ran["stop.n1"].nemesis) != shrinks
    assert [blocks for *_, blocks in test_state.omissions.not_run] == [False] * len(swaps) * shrinks


async def test_a_stored_case_keeps_what_was_measured(run, tmp_path):
    ran, _ = await run({"quorum-stop": "grants", "quorum-pause": "waits"})
    (tmp_path / "case.yaml").write_text(dump(ran["stop.n1"]))
    assert load(tmp_path / "case.yaml").quorum == "shrinks"


async def test_nothing_is_measured_unless_a_case_swaps_majorities(run):
    ran, _ = await run({}, only=("cluster.pause.n1",))
    assert set(ran) == {"pause.n1"}


@pytest.mark.parametrize(("server", "measured"), [("etcd", False), ("nats", True)])
async def test_a_server_that_elects_its_own_leader_is_not_measured(run, tmp_path, server, measured):
    (tmp_path / "lock.py").write_text(f"{ADAPTER}    server = {server!r}\n")
    ran, _ = await run({"quorum-stop": "waits"}, only=("cluster.rolling-restart",))
    assert ("quorum-stop" in ran, "rolling-restart" in ran) == (measured, True)


async def test_two_holders_during_the_measurement_are_a_failure(run):
    _, test_state = await run({"quorum-stop": TWO_HOLDERS})
    assert [cause.claim for cause in confirmation.confirmed_causes(test_state.log)] == ["mutual-exclusion"]


@pytest.mark.parametrize(("nodes", "left"), [(3, 1), (4, 2), (5, 2)])
def test_the_largest_minority_is_left(nodes, left):
    aim = aim_at("n0", [f"n{number}" for number in range(nodes)])
    assert nodes - len(quorum_probe.LEAVE.specs(aim)) == left
