"""Which cases a service with a store gets, and what its verdict needs. Histories are constructed."""

from unittest import mock

import pytest

from cluster.places.docker.compose import node_disks
from fencepost.campaigns.locktest.clusters import faults
from fencepost.campaigns.locktest.clusters.cases import Plan, Planned, with_store_or_peers
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.campaigns.locktest.planning.time_limit import TimeLeft
from fencepost.gates.audit import additions
from fencepost.scenario import override, promise_cases
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from tests.fencepost.locktest.judging.constructed_results import adapter, on_cluster
from tests.fencepost.locktest.stories import COMPOSE, ROLES, Story, without_docker  # noqa: F401

CRASH, POWER, CUT = "cluster.store-crash.db", "cluster.store-power.db", "cluster.service-cut.db"
FAULTS = ("no-fault", "kill", "isolate", "store-crash.db", "store-power.db", "service-cut.db")


@pytest.fixture(autouse=True)
def with_data(monkeypatch):
    nodes = {
        name: {**service, "depends_on": {"db": {"condition": "service_started"}}}
        for name, service in COMPOSE["services"].items()
    }
    monkeypatch.setitem(COMPOSE, "services", {**nodes, "db": {"image": "postgres", "expose": ["5432"]}})
    monkeypatch.setattr(node_disks, "with_data", found := mock.Mock(return_value=("db",)))
    return found


def scenario(nodes=ROLES, renew="lock", **promises):
    compose = {"file": "compose.yaml", "port": 8000, "services": list(nodes)}
    place = f"compose = {compose}\n    def renew(self, {renew}): ..."
    return for_test(adapter(place, promises), LockTestSpec())


def plan_of(test):
    lock = subject_of(test)
    return Plan(lock, with_store_or_peers(lock))


def names(test):
    return [planned.name for planned in plan_of(test).planned()]


def test_the_crashes_of_the_store_follow_the_first_failover():
    done = on_cluster({}, faults=FAULTS)
    ran = [case.name for case in sorted(done.cases, key=lambda case: int(case.folder.rpartition("/")[2]))]
    assert (done.exit_code, ran[2:6]) == (0, [CRASH, POWER, "cluster.isolate.leader", CUT])


@pytest.mark.parametrize(("case", "code"), [(CRASH, 3), (POWER, 3), (CUT, 0)])
def test_a_verdict_needs_them(case, code):
    with mock.patch.object(TimeLeft, "_fits", lambda _, job: job.name != case):
        assert on_cluster({}, faults=(*FAULTS[:2], case.removeprefix("cluster."))).exit_code == code


def test_a_crash_that_missed_its_situation_is_a_gap():
    assert on_cluster({CRASH: Story(unmet="the lease had ended")}, faults=FAULTS[::3]).exit_code == 3


def test_a_store_without_a_volume_is_named_and_the_nodes_keep_their_power_cut(with_data):
    with_data.return_value = tuple(ROLES)
    done = on_cluster({}, faults=("store-power.db", "power-all"))
    assert (done.exit_code, [case.name for case in done.cases]) == (0, ["cluster.power-all"])
    assert any("db has no volume" in note for note in done.notes)


@pytest.mark.parametrize(("pattern", "code"), [("store-power", 3), ("store-p", 0)])
def test_asking_only_for_an_impossible_power_cut_is_no_pass(with_data, pattern, code):
    with_data.return_value = tuple(ROLES)
    assert on_cluster({}, (pattern, "late-release")).exit_code == code


def test_disk_faults_go_where_the_data_is():
    assert {planned.fault.store for planned in plan_of(scenario()).on_disks()} == {("db",)}


@pytest.mark.parametrize(
    ("promises", "dropped"),
    [
        ({"fsync": "deferred"}, [POWER]),
        ({"clock": "wall"}, ["cluster.store-clock.db"]),
        ({"survives": ["minority"]}, [CRASH, POWER]),
    ],
)
def test_what_is_not_promised_is_not_demanded(promises, dropped):
    kept = names(scenario(**promises))
    assert [name for name in names(scenario()) if name.endswith(".db") and name not in kept] == dropped


def test_a_single_node_gets_only_the_faults_of_its_store():
    planned = names(scenario(["n1"]))
    assert {CRASH, POWER, CUT} <= set(planned)
    assert [name for name in planned if not name.endswith(".db")] == ["cluster.many-locks"]


@pytest.mark.parametrize(("nodes", "count"), [(ROLES, 4), (["n1"], 3)])
def test_an_audit_has_a_case_for_each_promise_about_the_store(nodes, count):
    test = scenario(nodes)
    promised = [promise for promise in additions.promised(test) if promise.key.startswith("store-")]
    planned = names(test)
    assert sum(any(promise_cases.covers([promise], name) for name in planned) for promise in promised) == count
    assert all(map(LockTestSpec(promises=(promised[-1],)).selects, (CRASH, POWER)))


def test_a_renewal_asks_for_another_lease_only_if_the_adapter_can():
    def leases_ms(test):
        steps = plan_of(test).shared(Planned(faults.RESTART_ALL, None), {}).script.steps
        return [dict(step.value)["lease_ms"] for step in steps if step.id in ("lengthened-own", "lengthened-extend")]

    first, renewed = leases_ms(scenario(renew="lock, lease_s"))
    assert (renewed > 5 * first, leases_ms(scenario())) == (True, [])


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [ROLES, ["n1"]])
def test_each_case_and_its_replay_is_a_valid_scenario(nodes):
    plan = plan_of(scenario(nodes))
    for planned in plan.planned():
        if planned.fault.name.startswith(("store-", "takeover-", "many-")):
            assert override(plan.shared(planned, {}).case.scenario).nemesis
            assert override(plan.alone(planned, None, {}).scenario).nemesis
