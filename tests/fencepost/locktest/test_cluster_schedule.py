"""Which cluster cases run on which cluster, and what counts as their evidence. Histories are constructed."""

import contextlib
import itertools
import json
import math
from dataclasses import replace
from fnmatch import fnmatchcase
from pathlib import Path
from types import SimpleNamespace

import pytest

from checker.history import History
from cluster.errors import PlaceError
from fencepost.locktest.case_executor import Attempt
from fencepost.locktest.cases.baseline_cases import ACQUIRE
from fencepost.locktest.cases.requirements import Evidence
from fencepost.locktest.clusters import faults, schedule
from fencepost.locktest.clusters.cases import Plan, Planned
from fencepost.locktest.clusters.rounds import FAILOVER_S
from fencepost.locktest.lock_under_test import subject_of, with_nodes
from fencepost.locktest.run_log import Findings
from fencepost.run_folder import RunFolder
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from tests.checker import script
from tests.fencepost.locktest.scripted_lock import FINE, TWO_HOLDERS, attempt, subject

INTERRUPTED = f'{FINE}\n1 acquire k9 step="served"\n@ 3\n1 ok\n1 release k9\n1 ok'


@pytest.fixture
def run(tmp_path, monkeypatch):
    """Return a function that runs the cases `only` of a lock without a known leader, and lists what happened."""
    happened, numbers = [], itertools.count()

    async def start(*_):
        happened.append("start")

    async def roles():
        return {}

    @contextlib.asynccontextmanager
    async def started(*_):
        yield SimpleNamespace(start=start, roles=roles, record=None)

    async def run(only, histories, findings=None, **promises):
        async def execute(case, _):
            happened.append(case.name.removeprefix("cluster."))
            text = next((text for name, text in histories.items() if fnmatchcase(happened[-1], name)), FINE)
            return attempt(case, text, tmp_path / str(next(numbers)))

        subject, findings = (
            subject_of(for_test("pottery", LockTestSpec(thorough=True, only=only))),
            findings or Findings(),
        )
        subject = replace(subject, promises=replace(subject.promises, **promises))
        await schedule.run(subject, SimpleNamespace(folder=RunFolder(tmp_path), run=execute), findings, lambda _: True)
        return happened, findings

    monkeypatch.setattr(schedule.worker, "started", started)
    monkeypatch.setattr(Plan, "_requirements", lambda *_: ())
    return run


def examples(findings):
    """Return the run on a fresh cluster, or None, of each confirmed cause."""
    runs = (findings.confirmation(cause) for cause in findings.by_cause() if findings.is_confirmed(cause))
    return [run and run.name for run in runs]


async def test_cases_share_a_cluster_until_one_fails_and_is_confirmed_alone(run):
    histories = {"kill.n2": TWO_HOLDERS, "kill.held.alone": TWO_HOLDERS, "pause.n1": TWO_HOLDERS}
    happened, findings = await run(("cluster.kill.n", "cluster.pause.n1"), histories)
    assert happened == ["start", "kill.n1", "kill.n2", "kill.held.alone", "start", "kill.n3", "pause.n1"]
    assert [cause.fault for cause in findings.by_cause()] == ["kill", "pause"]
    assert examples(findings) == ["cluster.kill.held.alone"] * 2


async def test_two_holders_are_a_failure_even_if_no_fresh_cluster_repeats_them(run):
    happened, findings = await run(("cluster.kill.n1",), {"kill.n1": TWO_HOLDERS})
    assert happened[2:] == [*["kill.held.alone"] * 3, "kill.all.alone"]
    assert examples(findings) == [None]


async def test_a_later_case_still_provides_the_short_run(run):
    histories = dict.fromkeys(("kill.n1", "pause.n1", "pause.held.alone"), TWO_HOLDERS)
    _, findings = await run(("cluster.kill.n1", "cluster.pause.n1"), histories)
    assert examples(findings) == ["cluster.pause.held.alone"] * 2


async def test_unrepeated_holders_stay_in_doubt_if_forked_clients_have_misbehaved_before(run, tmp_path):
    earlier = Findings()
    earlier.add(attempt(ACQUIRE.traced(subject()), TWO_HOLDERS, tmp_path / "earlier"))
    _, findings = await run(("cluster.kill.n1",), {"kill.n1": TWO_HOLDERS}, earlier)
    assert (len(findings.by_cause()), examples(findings)) == (2, [])


@pytest.mark.parametrize(("clock", "failures"), [("monotonic", 2), ("wall", 1)])
async def test_two_holders_after_a_clock_jump_are_another_failure_unless_declared(run, clock, failures):
    _, findings = await run(("cluster.kill.n1", "cluster.clock-forward.n1"), {"*": TWO_HOLDERS}, clock=clock)
    assert len(examples(findings)) == failures


@pytest.mark.parametrize(
    ("interrupting", "repeated"),
    [
        ((), []),  # there is no leader
        (("kill.n3", "isolate.n1"), []),
        (("kill.n3", "isolate.n2.pass2"), ["isolate.n1.pass2", "isolate.n2.pass2"]),
    ],
)
async def test_a_fault_that_the_leader_evaded_is_repeated(run, interrupting, repeated):
    happened, _ = await run(("cluster.kill.n", "cluster.isolate.n"), dict.fromkeys(interrupting, INTERRUPTED))
    assert happened[7:] == repeated


@pytest.mark.parametrize("interrupting", ["lagging.*", "kill.n1"])
async def test_a_service_without_a_leader_gets_one_pass(run, interrupting):
    only = tuple(f"cluster.{fault}.n" for fault in ("kill", "isolate", "pause", "lagging"))
    happened, _ = await run(only, {interrupting: INTERRUPTED})
    assert len(happened[1:]) == 3 * len(only)


async def test_a_cluster_that_does_not_start_is_tried_once(run, monkeypatch):
    async def refuse(_):
        raise PlaceError("no image")

    monkeypatch.setattr(schedule._Schedule, "_start", refuse)
    happened, _ = await run(("cluster.kill.n",), {})
    assert happened == ["kill.n1"]


@pytest.mark.parametrize(
    ("seconds", "patience_s"),
    [
        ((0.1, 0.1), schedule.FAILOVER_S_MIN),
        ((0.1, 3.2), 7),
        ((11, 0.1), FAILOVER_S),
        ((math.inf, 0.1), FAILOVER_S),  # the other nodes did not serve
        ((0.1,), FAILOVER_S),  # the kill is yet to come
    ],
)
def test_later_faults_wait_twice_as_long_as_the_slowest_failover(seconds, patience_s):
    selected = [Planned(fault, "n1") for fault in (faults.ISOLATE, faults.KILLED, faults.DEAF)]
    failovers = dict(zip(selected, seconds, strict=False))
    assert schedule.patience_s(failovers, selected) == patience_s
    assert schedule.patience_s(failovers, selected[1:]) == FAILOVER_S


async def test_a_fault_that_lacks_evidence_twice_is_not_repeated_on_other_nodes(run, monkeypatch):
    monkeypatch.setattr(Attempt, "unmet", "no failover")
    happened, _ = await run(("cluster.kill.n", "cluster.split.n1"), {})
    assert happened[1:] == ["kill.n1", "kill.n1", "kill.n2", "kill.n3", "split.n1", "split.n1"]


def kill(action, kind="kill", id="f1"):
    return f"nemesis {kind} {json.dumps({'fault': id, 'action': action, 'targets': ['n1'], 'evidence': 'seen'})}"


def asks(step, copies, outcome, process=1):
    names = [f"held{copy if copy > 1 else ''}-{step}" for copy in range(1, copies + 1)]
    return "\n".join(f'{process} acquire k{n} step="{name}"\n{process} {outcome}' for n, name in enumerate(names, 1))


@pytest.mark.parametrize(
    ("library", "during", "after", "reached"),
    [
        ("mongodb", [asks("during", 1, "fail held")], "fail held", True),
        ("mongodb", [asks("during", 1, "info raised Timeout")], "fail held", False),  # no failover
        ("mongodb", [asks("during", 1, "fail held")], "info raised Timeout", False),
        ("mongodb", [asks("during", 1, "fail held")], "ok", False),  # the lease was over
        ("redis-cluster", [asks("during", 8, "fail held")], "fail held", False),  # all keys are on other shards
        (
            "redis-cluster",
            [asks("during", 1, "info raised Down", 2), asks("during", 8, "fail held")],
            "fail held",
            True,
        ),
        (
            "redis-cluster",
            [asks("during", 8, "fail held"), asks("during", 1, "info raised Down", 2)],
            "fail held",
            False,
        ),
    ],
)
def test_a_failover_counts_only_if_the_held_keys_were_served_without_the_target(library, during, after, reached):
    subject = subject_of(for_test(library, LockTestSpec()))
    plan = Plan(subject, with_nodes(subject.base, 6 if library == "redis-cluster" else 3))
    case = plan.shared(Planned(faults.LAGGING, plan.roles[0]), {"n1": plan.roles[0]}).case
    lines = [asks("own", 1, "ok", 0), kill("inject"), kill("injected"), *during, kill("heal"), kill("healed")]
    history = History.of(script.events("\n".join([*lines, asks("after", 1, after)])))
    assert (case.unmet(Evidence(history, None, Path())) is None) is reached


@pytest.mark.parametrize("caught_up", [False, True])
def test_a_lag_counts_only_if_it_lasts_until_the_kill(caught_up):
    subject = subject_of(for_test("mongodb", LockTestSpec()))
    case = Plan(subject, with_nodes(subject.base, 3)).shared(Planned(faults.LAGGING, "leader"), {"n1": "leader"}).case
    begins, ends = (
        [kill(one, "partition", "f0") for one in both] for both in (("inject", "injected"), ("heal", "healed"))
    )
    killed = [kill("inject"), kill("injected")]
    lines = [*begins, asks("own", 1, "ok", 0), *([*ends, *killed] if caught_up else [*killed, *ends])]
    lines += [asks("during", 1, "fail held"), kill("heal"), kill("healed"), asks("after", 1, "fail held")]
    history = History.of(script.events("\n".join(lines)))
    assert (case.unmet(Evidence(history, None, Path())) is None) is not caught_up


@pytest.mark.parametrize("together", [True, False])
def test_the_case_without_a_fault_counts_only_if_its_clients_raced(together):
    subject = subject_of(for_test("mongodb", LockTestSpec()))
    case = Plan(subject, with_nodes(subject.base, 3)).shared(Planned(faults.NONE, None), {}).case
    first, second = (f'{n} acquire k9 step="raced-race1-{n}"' for n in (1, 2))
    race = [first, second, "1 ok", "2 fail held"] if together else [first, "1 ok", second, "2 fail held"]
    history = History.of(script.events("\n".join([asks("own", 1, "ok", 0), *race, asks("after", 1, "fail held")])))
    assert (case.unmet(Evidence(history, None, Path())) is None) is together
