"""Which cluster cases run on which cluster, and what counts as their evidence. Histories are constructed."""

import asyncio
import contextlib
import itertools
import json
import random
import tempfile
import time
from dataclasses import replace
from fnmatch import fnmatchcase
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import pytest

from bench import clusters as black_box
from checker import Promises
from checker.history import History
from checker.promises import EVERYTHING
from cluster.errors import PlaceError
from cluster.places.base import SHAPING
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.cases.baseline_cases import ACQUIRE
from fencepost.campaigns.locktest.cases.requirements import Evidence
from fencepost.campaigns.locktest.clusters import disk_faults, faults, restarts, worker
from fencepost.campaigns.locktest.clusters.cases import Plan, Planned
from fencepost.campaigns.locktest.judging import confirmation
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.lock_under_test import subject_of, with_nodes
from fencepost.campaigns.locktest.planning import cluster_plan
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.results.lock_test import State
from fencepost.scenario import fault_plan
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from tests.checker import script
from tests.checker.claims import timed_lines
from tests.fencepost.locktest.scripted_lock import FINE, TWO_HOLDERS, attempt, schedule, subject


def kill(action, kind="kill", id="f1"):
    return f"nemesis {kind} {json.dumps({'fault': id, 'action': action, 'targets': ['n1'], 'evidence': 'seen'})}"


def failover(seconds, lasted_s=None):
    """Return a history in which the other nodes serve `seconds` after a kill, which ends 4 s later or at `lasted_s`."""
    served = f"@ {1 + seconds}\n1 ok\n1 release k9\n1 ok"
    healed = f"@ {1 + (lasted_s or seconds + 4)}\n{kill('heal')}\n{kill('healed')}"
    began = [FINE, "@ 1", kill("inject"), kill("injected"), '1 acquire k9 step="served"']
    return "\n".join([*began, *([served, healed] if lasted_s is None else [healed, served])])


SPARED, INTERRUPTED = failover(0.01), failover(3)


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

    async def run(only, histories, test_state=None, jobs=1, thorough=True, **promises):
        async def execute(case, _):
            await asyncio.sleep(0.1 * (jobs > 1))
            happened.append(case.name.removeprefix("cluster."))
            text = next((text for name, text in histories.items() if fnmatchcase(happened[-1], name)), SPARED)
            text = text(happened[-1]) if callable(text) else text
            return attempt(case, text, tmp_path / str(next(numbers)), Promises(clock=subject.promises.clock))

        subject, test_state = (
            subject_of(for_test("pottery", LockTestSpec(thorough=thorough, only=only))),
            test_state or LockTestState(),
        )
        subject = replace(subject, promises=replace(subject.promises, **promises))
        executor = SimpleNamespace(folder=RunFolder(tmp_path / str(next(numbers))), run=execute)
        await schedule(subject, executor, test_state, jobs=jobs, requests=False)
        return happened, test_state

    monkeypatch.setattr(worker, "started", started)
    monkeypatch.setattr(Plan, "_requirements", lambda *_: ())
    return run


def examples(test_state):
    """Return the run on a fresh cluster, or None, of each confirmed cause."""
    runs = (
        confirmation.confirming_run(test_state.log, cause)
        for cause in confirmation.by_cause(test_state.log)
        if confirmation.is_confirmed(test_state.log, cause)
    )
    return [run and run.name for run in runs]


async def test_cases_share_a_cluster_until_one_fails_and_is_confirmed_alone(run):
    histories = {"kill.n2": TWO_HOLDERS, "kill.held.alone": TWO_HOLDERS, "kill.n3": TWO_HOLDERS}
    happened, test_state = await run(("cluster.kill.n", "cluster.pause.n1"), histories)
    assert happened == ["start", "kill.n1", "pause.n1", "kill.n2", "kill.held.alone", "start", "kill.n3"]
    assert [cause.fault for cause in confirmation.by_cause(test_state.log)] == ["kill"]
    assert examples(test_state) == ["cluster.kill.held.alone"]


async def test_two_holders_are_a_failure_even_if_no_fresh_cluster_repeats_them(run):
    happened, test_state = await run(("cluster.kill.n1",), {"kill.n1": TWO_HOLDERS})
    assert happened[2:] == [*["kill.held.alone"] * 2, "kill.all.alone"]
    assert examples(test_state) == [None]


async def test_so_is_a_node_that_exits(run):
    exited = FINE + '\nnemesis exit {"node": "n1", "says": "n1 exited with code 1"}'
    _, test_state = await run(("cluster.kill.n1",), {"kill.n1": exited})
    assert [cause.claim for cause in confirmation.confirmed_causes(test_state.log)] == ["crashes"]


async def test_a_later_case_still_provides_the_short_run(run):
    histories = dict.fromkeys(("kill.n1", "pause.n1", "pause.held.alone"), TWO_HOLDERS)
    _, test_state = await run(("cluster.kill.n1", "cluster.pause.n1"), histories)
    assert examples(test_state) == ["cluster.pause.held.alone"] * 2


@pytest.mark.parametrize(("clock", "failures"), [("monotonic", 2), ("wall", 1)])
async def test_two_holders_after_a_clock_jump_are_another_failure_unless_declared(run, clock, failures):
    (_, jump), _ = timed_lines.fault("clock", "n1", 0, 1, clock="wall", jump=faults.JUMP_NS)
    jumped = f"{jump}\n{TWO_HOLDERS}"
    _, test_state = await run(
        ("cluster.kill.n1", "cluster.clock-forward.n1"), {"clock*": jumped, "*": TWO_HOLDERS}, clock=clock
    )
    assert len(examples(test_state)) == failures


async def test_each_fault_has_a_case_before_any_has_two(run):
    happened, test_state = await run(tuple(f"cluster.{one.name}." for one in faults.FAULTS), {})
    cases = [name.split(".") for name in happened if name != "start" and "-and-" not in name]
    kinds = {fault for fault, *_ in cases}
    assert {fault for fault, *_ in cases[: len(kinds)]} == kinds
    lost = [case[1] for case in cases if case[0] in {one.name for one in faults.FAULTS if one.deposes}]
    assert lost[:3] == ["n1", "n2", "n3"], "a leader that moves would evade one node's turns"
    assert not test_state.agenda.open


async def test_the_cases_that_shape_links_come_first_once_a_failover_is_measured(run):
    happened, _ = await run(("cluster.kill.n1", "cluster.restart-all", "cluster.slow.n1"), {})
    assert happened == ["start", "kill.n1", "slow.n1", "restart-all"]


async def test_a_cluster_whose_clock_was_shifted_gets_no_other_fault(run):
    happened, _ = await run(("cluster.clock-forward.n", "cluster.cut-inbound.n"), {})
    kinds = [name.partition(".")[0] for name in happened]
    assert {after for kind, after in itertools.pairwise(kinds) if kind == "clock-forward"} == {"clock-forward", "start"}


@pytest.mark.parametrize(("lasted_s", "starts"), [(10, 1), (70, 2)])
async def test_an_exempted_overlap_costs_a_cluster_only_after_a_long_fault(run, monkeypatch, lasted_s, starts):
    monkeypatch.setattr(Attempt, "state", State.NOT_PROMISED)
    happened, _ = await run(("cluster.kill.n1", "cluster.slow.n1"), {"kill.n1": failover(lasted_s - 4)})
    assert happened.count("start") == starts


async def test_cases_are_spread_over_several_clusters_and_each_runs_once(run):
    happened, test_state = await run(("cluster.kill.n", "cluster.pause.n", "cluster.slow.n"), {}, jobs=3)
    assert 1 < happened.count("start") <= 3
    assert len(test_state.log.runs) == len(confirmation.representative_runs(test_state.log)) == 9


@pytest.mark.parametrize(("lost_s", "failures"), [(2, 0), (9, 1)])
async def test_a_lengthened_lease_that_ends_early_in_a_stall_may_be_fixed(run, monkeypatch, lost_s, failures):
    monkeypatch.setattr(Plan, "planned", lambda _: [Planned(disk_faults.STALL, "n1")])
    monkeypatch.setattr(Plan, "no_disks", None)
    stall = [kill(action, "disk-stall") for action in ("inject", "injected")]
    lines = ["1 acquire k1 lease_ms=12000\n1 ok\n@ 1", *stall, f"@ {1 + lost_s}\n2 acquire k1 lease_ms=12000\n2 ok"]
    _, test_state = await run((), {"disk-stall.n1": "\n".join(lines)}, lease="renewed")
    assert (test_state.log.runs[0].attempt.violated, len(confirmation.by_cause(test_state.log))) == (
        ("mutual-exclusion",),
        failures,
    )


async def test_a_cut_that_a_balancer_could_have_bridged_is_repeated_once_the_failover_is_known(
    run, monkeypatch, tmp_path
):
    monkeypatch.setattr(cluster_plan, "_uses_own_nodes", lambda _: False)
    earlier = LockTestState()
    earlier.log.add(attempt(ACQUIRE.traced(subject()), FINE, tmp_path / "trace"))
    _, test_state = await run(("cluster.kill.n", "cluster.isolate.n2"), {"kill.n3": failover(40)}, earlier)
    first, second, *_ = (one.attempt.case.scenario for one in test_state.log.runs if "isolate" in one.name)
    asked_s = [
        next(step.at_ns / 1e9 for step in one.workload.steps if step.id == "held-during") for one in (first, second)
    ]
    assert 0 == asked_s[0] < 40 < asked_s[1]


async def test_a_node_without_which_the_others_never_serve_is_essential_and_waited_for_twice(run):
    _, test_state = await run(("cluster.kill.n",), {"kill.n1": failover(130, lasted_s=125)}, survives=())
    assert not any(one.attempt.case.essential for one in test_state.log.runs)
    _, test_state = await run(("cluster.kill.n",), {"kill.n[12]": failover(130, lasted_s=125)}, survives=("failover",))
    assert [one.attempt.case.essential for one in test_state.log.runs] == [True, True, False]
    waits_s = [one.attempt.case.scenario.nemesis[-1].for_ns / 1e9 for one in test_state.log.runs]
    assert waits_s[0] == waits_s[1] > 120 > 30 > waits_s[2]


async def test_a_case_that_cannot_finish_in_time_is_left_out_and_shorter_ones_run(run):
    test_state = LockTestState()
    test_state.agenda.deadline_s = time.monotonic() + 60
    happened, _ = await run(("cluster.long-split", "cluster.pause.n1"), {}, test_state)
    assert (happened, list(test_state.agenda.open)) == (["start", "pause.n1"], ["cluster.long-split"])


@pytest.mark.parametrize(("limit_s", "first"), [(130, "restart-all"), (10_000, "long-split")])
async def test_if_time_is_short_the_case_with_the_most_elections_a_second_goes_first(run, limit_s, first):
    test_state = LockTestState()
    test_state.agenda.deadline_s = time.monotonic() + limit_s
    only = "cluster.long-split", "cluster.restart-all", "cluster.clients-apart", "cluster.cut-inbound.n"
    happened, _ = await run(only, {}, test_state)
    assert happened[1] == first


@pytest.mark.parametrize(("hit", "noted"), [((), False), (("kill.n3",), True), (("kill.n3", "isolate.n1"), False)])
async def test_a_fault_that_an_unknown_leader_evaded_is_named_and_not_repeated(run, hit, noted):
    only = "cluster.kill.n", "cluster.isolate.n"
    _, test_state = await run(only, dict.fromkeys(hit, INTERRUPTED), survives=("failover",))
    assert (len(test_state.log.runs), any("isolate" in note for note in test_state.omissions.notes)) == (6, noted)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
async def test_nearly_every_fault_hits_an_unknown_leader_that_moves_away_from_it(run, seed):
    draw, leaders, hit = random.Random(seed), ["n2"], set()
    kinds = "kill", "isolate", "lagging", "pause", "split", "cut-inbound", "cut-outbound"

    def history(name):
        fault, node = name.split(".")
        if node != leaders[-1]:
            return SPARED
        hit.add(fault)
        leaders.append(draw.choice(sorted({"n1", "n2", "n3"} - {node})))
        return INTERRUPTED

    await run(tuple(f"cluster.{kind}.n" for kind in kinds), {"*": history})
    assert len(hit) >= len(kinds) - 1


async def test_a_slow_service_with_a_failure_still_gets_every_case(run, monkeypatch):
    order = faults.KILLED, faults.ISOLATE, restarts.STOP, restarts.ROLLING
    monkeypatch.setattr(Plan, "planned", lambda _: [Planned(fault, node) for fault in order for node in ("n1", "n2")])
    _, test_state = await run(
        (), {"kill.*": failover(20), "isolate.*": TWO_HOLDERS}, thorough=False, survives=EVERYTHING
    )
    assert len({one.name for one in test_state.log.runs if one.confirms is None}) == 8


@pytest.mark.parametrize("most", [0, 1, 2])
async def test_the_cases_run_on_as_many_clusters_as_will_start_or_are_listed(run, monkeypatch, most):
    started, alive = worker.started, []

    @contextlib.asynccontextmanager
    async def few(*_):
        if len(alive) >= most:
            raise PlaceError("the subnet is in use")
        async with started() as cluster:
            alive.append(cluster)
            yield cluster
            alive.pop()

    monkeypatch.setattr(worker, "started", few)
    _, test_state = await run(("cluster.kill.n", "cluster.pause.n"), {}, jobs=3)
    errors = [bool(one.attempt.error) for one in test_state.log.runs]
    assert (errors, len(test_state.omissions.not_run), alive) == (([False] * 6, 0, []) if most else ([True], 6, []))


def leads(node):
    return f"nemesis leader {json.dumps({'node': node, 'term': 1})}"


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
    lines = [leads("n1"), asks("own", 1, "ok", 0), kill("inject"), kill("injected"), leads("n2"), *during]
    lines += [kill("heal"), kill("healed")]
    history = History.of(script.events("\n".join([*lines, asks("after", 1, after)])))
    assert (case.unmet(Evidence(history, None, Path())) is None) is reached


@pytest.mark.parametrize(
    ("successor", "lease_s", "reached"),
    [
        ("n1", 70, False),  # a balancer fetched the refusal from the isolated leader
        ("n2", 15, False),
        ("n2", 70, True),
    ],
)
def test_a_leader_must_be_replaced_while_the_leases_last(successor, lease_s, reached):
    subject = subject_of(for_test("mongodb", LockTestSpec()))
    case = Plan(subject, with_nodes(subject.base, 3)).shared(Planned(faults.ISOLATE, "leader"), {"n1": "leader"}).case
    lines = [
        leads("n1"),
        asks("own", 1, "ok", 0).replace("step", "lease_ms=99000 step"),
        kill("inject"),
        kill("injected"),
    ]
    lines += [f'2 acquire k2 lease_ms={lease_s * 1000} step="granted-own"\n2 ok', "@ 42", leads(successor)]
    lines += [asks("during", 1, "fail held"), kill("heal"), kill("healed"), asks("after", 1, "fail held")]
    history = History.of(script.events("\n".join(lines)))
    assert case.essential
    assert (case.unmet(Evidence(history, None, Path())) is None) is reached


def test_cuts_that_depose_a_leader_heal_promptly_and_others_stay_silent():
    aim = faults.aim_at("n1", ("n1", "n2", "n3"))
    cuts = (one for one in faults.FAULTS if any(spec.fault == "partition" for spec in one.specs(aim)))
    prompt = {one.name: dict(one.specs(aim)[0].options).get("resume") == "prompt" for one in cuts}
    assert prompt == {"isolate": True, "split": True, "long-split": False, "cut-inbound": False, "cut-outbound": False}


@pytest.mark.parametrize("caught_up", [False, True])
def test_a_lag_counts_only_if_it_lasts_until_the_kill(caught_up):
    subject = subject_of(for_test("mongodb", LockTestSpec()))
    case = Plan(subject, with_nodes(subject.base, 3)).shared(Planned(faults.LAGGING, "leader"), {"n1": "leader"}).case
    begins, ends = (
        [kill(one, "partition", "f0") for one in both] for both in (("inject", "injected"), ("heal", "healed"))
    )
    killed = [kill("inject"), kill("injected")]
    lines = [*begins, asks("own", 1, "ok", 0), *([*ends, *killed] if caught_up else [*killed, *ends])]
    lines += [leads("n2"), asks("during", 1, "fail held"), kill("heal"), kill("healed"), asks("after", 1, "fail held")]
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


@pytest.mark.slow
async def test_only_the_clusters_that_delay_or_reset_links_relay_their_traffic(tmp_path, monkeypatch):
    relaying, unequipped = [], []

    @contextlib.asynccontextmanager
    async def started(*_):
        equipment = set()

        async def start(scenario, *_):
            equipment.update(fault_plan.needs(scenario))
            relaying.append(bool(equipment & SHAPING))

        yield SimpleNamespace(start=start, roles=mock.AsyncMock(return_value={}), record=equipment)

    async def execute(case, equipment):
        unequipped.extend(fault_plan.needs(case.scenario) - equipment)
        while len(relaying) < 2:
            await asyncio.sleep(0.01)
        return attempt(case, SPARED, Path(tempfile.mkdtemp(dir=tmp_path)))

    monkeypatch.setattr(worker, "started", started)
    monkeypatch.setattr(Plan, "_requirements", lambda *_: ())
    monkeypatch.setenv("LOCKD_IMAGE", "unused")
    spec = LockTestSpec(only=("cluster.no-fault", "cluster.kill.", "cluster.slow.", "cluster.reset."))
    lock, test_state = subject_of(for_test(str(black_box.PROJECT / "lockd_client"), spec)), LockTestState()
    await schedule(lock, SimpleNamespace(folder=RunFolder(tmp_path), run=execute), test_state, jobs=2, requests=False)
    assert (relaying[0], any(relaying), unequipped) == (False, True, [])
    assert {"cluster.slow.lock3", "cluster.reset.lock3"} <= {run.name for run in test_state.log.runs}
