"""Which disk cases a cluster gets, and what their scripts do. Histories are constructed."""

import contextlib
import itertools
import json
import subprocess
import sys
from dataclasses import replace
from fnmatch import fnmatchcase
from types import SimpleNamespace

import pytest

from cluster.errors import PlaceError
from cluster.places import fuse_mount
from cluster.places.networks import privileges
from fencepost import scenario
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.clusters import disk_faults, lock_states, worker
from fencepost.campaigns.locktest.clusters.cases import Plan, Planned
from fencepost.campaigns.locktest.clusters.power_rounds import PowerRound
from fencepost.campaigns.locktest.judging import confirmation
from fencepost.campaigns.locktest.lock_under_test import subject_of, with_nodes
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.scenario import writer
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from tests.fencepost.locktest.scripted_lock import FINE, SLOW, TWO_HOLDERS, attempt, schedule
from tests.needed import needs

CALLS = {"write wal": 90, "sync wal": 80, "create N.tmp": 2, "write N.tmp": 2, "sync N.tmp": 2, "write pid": 1}


def lock(thorough=False, only=(), **promises):
    subject = subject_of(for_test("etcd-lock", LockTestSpec(thorough=thorough, only=only)))
    return replace(subject, promises=replace(subject.promises, **promises))


def power_cut(history=FINE, calls=CALLS, **more):
    value = {"fault": "power", "targets": ["n1"], "detail": {"calls": {"n1": calls}}, "evidence": "seen", **more}
    actions = ("skipped",) if "reason" in more else ("inject", "injected", "heal", "healed")
    return "\n".join([history, *(f"nemesis power-cut {json.dumps(value | {'action': one})}" for one in actions)])


@pytest.fixture
def run(tmp_path, monkeypatch):
    """Return a function that runs the selected cases on a service of the user's, and lists what happened."""
    happened, numbers, state = [], itertools.count(), SimpleNamespace(mounts=True)

    async def start(equipped, *_):
        on_disk = any(spec.fault in ("power-cut", "disk-stall") for spec in equipped.nemesis)
        if on_disk and not state.mounts:
            raise PlaceError("n1 exited")
        happened.append("mount" if on_disk else "start")

    async def roles():
        return {"n1": "leader", "n2": "follower", "n3": "follower"}

    @contextlib.asynccontextmanager
    async def started(*_):
        yield SimpleNamespace(start=start, roles=roles, record=None)

    async def run(only, histories=(), *, unsupported=None, mounts=True, **promises):
        async def execute(case, _):
            happened.append(name := case.name.removeprefix("cluster."))
            run.totals.append(test_state.agenda.total)
            text = next((text for pattern, text in dict(histories).items() if fnmatchcase(name, pattern)), power_cut())
            return attempt(case, text, tmp_path / str(next(numbers)))

        state.mounts, test_state = mounts, LockTestState()
        monkeypatch.setattr(disk_faults, "unsupported", lambda _: unsupported)
        executor = SimpleNamespace(folder=RunFolder(tmp_path / str(next(numbers))), run=execute)
        await schedule(lock(only=only, **promises), executor, test_state, jobs=1, requests=False)
        return happened, test_state

    run.totals = []
    monkeypatch.setattr(worker, "started", started)
    monkeypatch.setattr("fencepost.campaigns.locktest.clusters.cases.systems.names", lambda: ())
    monkeypatch.setattr(Plan, "_requirements", lambda *_: ())
    monkeypatch.setattr(PowerRound, "requirements", lambda *_: ())
    return run


async def test_each_recorded_kind_of_call_gets_one_case_and_the_log_one_in_each_phase(run):
    happened, _ = await run(("power-catch-up", "power-one"))
    assert {name for name in happened if "before" in name} == {
        *(f"power-catch-up.before-{call}.follower" for call in ("sync-wal", "create-N.tmp", "sync-N.tmp", "write-pid")),
        *(f"power-one.before-sync-wal.{role}" for role in ("leader", "follower")),
    }


async def test_taking_a_snapshot_and_receiving_one_are_each_cut_before_their_renames(run):
    calls = dict.fromkeys(("create N.tmp", "write N.tmp", "sync N.tmp", "rename N.tmp", "unlink old"), 1)
    happened, _ = await run(("power-catch-up", "power-one"), {"*": power_cut(calls={"sync wal": 80, **calls})})
    cuts = [name.rpartition(".")[0] for name in happened if "before" in name and "wal" not in name]
    assert sorted(cuts) == [
        *(f"power-catch-up.before-{call}" for call in ("rename-N.tmp", "sync-N.tmp", "unlink-old")),
        *(f"power-one.before-{call}" for call in ("rename-N.tmp", "unlink-old")),
    ]


async def test_the_total_does_not_grow_when_recorded_calls_get_their_cases(run):
    happened, test_state = await run(("power",))
    assert any(".before-" in name for name in happened)
    assert run.totals == sorted(run.totals, reverse=True)
    assert test_state.agenda.total == len(confirmation.representative_runs(test_state.log))


async def test_one_cut_can_be_selected_by_its_name(run):
    happened, _ = await run(("cluster.power-catch-up.before-create-N.tmp.follower",))
    assert happened == ["mount", "power-catch-up.follower", "power-catch-up.before-create-N.tmp.follower"]


async def test_a_failure_names_the_call_and_the_file(run):
    _, test_state = await run(("power-catch-up",), {"*before-create*": power_cut(TWO_HOLDERS)})
    assert {cause.fault for cause in confirmation.by_cause(test_state.log)} == {"power-catch-up.before-create-N.tmp"}
    assert all("create N.tmp" in one.attempt.case.title for one in test_state.log.runs if one.causes)


async def test_single_calls_are_tried_even_where_a_plain_power_cut_fails(run):
    happened, test_state = await run(("power-catch-up",), {"*": power_cut(TWO_HOLDERS)})
    assert disk_faults.ADVICE in test_state.omissions.notes
    assert "power-catch-up.before-sync-wal.follower" in happened


async def test_deferred_syncs_are_not_suggested_for_a_lock_that_is_only_unavailable(run):
    _, test_state = await run(("power-all",), {"*": power_cut(SLOW)})
    assert [cause.safety for cause in confirmation.by_cause(test_state.log)] == [False]
    assert disk_faults.ADVICE not in test_state.omissions.notes


async def test_a_lock_that_declares_deferred_syncs_may_be_lost(run):
    cut = power_cut(targets=["n1", "n2", "n3"])
    happened, test_state = await run(("power",), {"*": f"{cut}\n{TWO_HOLDERS}"}, fsync="deferred")
    assert (happened, confirmation.by_cause(test_state.log)) == (["mount", "power-all"], {})


async def test_only_disk_cases_make_a_cluster_use_faulty_disks(run):
    happened, _ = await run(("restart-all", "power-all"))
    assert happened == ["start", "restart-all", "mount", "power-all"]


@pytest.mark.parametrize(
    ("obstacle", "reason"),
    [
        ({"unsupported": "fusermount3 is missing"}, "fusermount3 is missing"),
        ({"mounts": False}, "n1 exited"),
        ({"histories": {"power-all": power_cut(reason="n1 wrote nothing to the faulty disk")}}, "write nothing"),
    ],
)
async def test_disks_that_cannot_be_tested_are_noted_with_the_reason(run, obstacle, reason):
    happened, test_state = await run(("restart-all", "power"), **obstacle)
    assert "restart-all" in happened
    assert not [name for name in happened if name.startswith(("power-one", "power-catch-up"))]
    assert [note for note in test_state.omissions.notes if "disks were not tested" in note and reason in note]
    assert not test_state.agenda.open


async def test_data_outside_the_disk_is_named_and_no_other_case_makes_up_for_it(run):
    _, test_state = await run(("power",), {"*": power_cut(reason="n1 wrote to /srv, outside the faulty disk")})
    assert any("/srv" in note for note in test_state.omissions.notes)
    assert {
        (one.case.essential, one.case.optional)
        for one in (run.attempt for run in confirmation.representative_runs(test_state.log))
    } == {(True, False)}
    assert not test_state.agenda.open


def test_a_thorough_test_adds_later_occurrences_and_errors():
    variants = disk_faults.cuts_before(disk_faults.ONE, "sync wal", 80, 5000, thorough=True)
    assert [(one.outage.nth, one.outage.fails) for one in variants] == [(1, False), (2, False), (3, False), (1, True)]


@pytest.mark.parametrize("nodes", [3, 4, 5])
@pytest.mark.parametrize("call", [None, "rename N.tmp"])
@pytest.mark.parametrize("fault", [disk_faults.ONE, disk_faults.CATCH_UP], ids=lambda one: one.name)
def test_the_last_majority_shares_only_the_target_with_the_one_that_took_the_writes(tmp_path, fault, call, nodes):
    subject = lock()
    plan = Plan(subject, with_nodes(subject.base, nodes))
    fault = next(disk_faults.cuts_before(fault, call, 1, 5000, thorough=False)) if call else fault
    built = plan.shared(Planned(fault, "follower"), {**dict.fromkeys(plan.nodes, "follower"), "n3": "leader"}).case
    cuts = {spec.id: spec.cuts for spec in built.scenario.nemesis}
    wrote, answers = ({one for one in plan.nodes if ("n1", one) not in cuts[id]} for id in ("lag", "isolation"))
    assert min(len(wrote), len(answers)) > nodes / 2
    assert "n3" in wrote - answers
    assert len(wrote & answers) == 2 - nodes % 2
    if disk_faults.unsupported(plan.base) is None:
        (tmp_path / "repro.yaml").write_text(writer.dump(built.scenario))
        assert len(scenario.load(tmp_path / "repro.yaml").nemesis) == len(cuts)


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.timeout(600)
@needs(fuse_mount.unsupported(hosts=True) or privileges.unsupported())
@pytest.mark.parametrize(("library", "loses"), [("etcd-lock", False), ("nats-kv", True)])
def test_shipped_servers_lose_locks_in_a_power_failure_only_as_documented(library, loses, tmp_path):
    command = [sys.executable, "-m", "fencepost", "test", library, "-k", "cluster.power", "--json", "--quiet"]
    result = json.loads(subprocess.run([*command, f"--store={tmp_path}"], stdout=subprocess.PIPE, check=False).stdout)
    assert ("power failure" in [one["reason"] for one in result["limits"]]) == loses
    # A NATS 2.9 cluster can grant two concurrent acquires, with or without a fault. No known limit covers that.
    states = {one["trigger"]["situation"] for entry in result["failures"] for one in (entry, *entry["also"])}
    assert all(loses and state.startswith(lock_states.CONTENDED.title) for state in states)
    assert result["exit_code"] == bool(states)
    assert loses or result["guarantees"]["power failure"]["mutual-exclusion"] == "held"
