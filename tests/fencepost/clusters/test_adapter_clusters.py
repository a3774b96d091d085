"""An adapter describes its containers once, and scenarios, tests and suites are checked against them."""

from __future__ import annotations

import contextlib
import copy
from pathlib import Path

import pytest
import yaml

from checker.promises import EVERYTHING
from cluster.container_spec import LeaderProbe
from cluster.errors import PlaceError
from cluster.places.docker.compose import images, ports, project
from fencepost import scenario as scenarios
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.clusters.cases import Plan
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.commands.adapter_options import adapter_scenario, scenario_or_adapter
from fencepost.runs.analysis import analysis
from fencepost.scenario import ScenarioError, adapters, fault_plan, suite_file
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.rules.validation import rule_violations
from tests.fencepost.clusters.own_adapter import PROJECT, PYTHON, SERVICES, adapter, load, team  # noqa: F401
from tests.fencepost.clusters.team import WORKLOAD


def fault(fields):
    return f"nemesis: [{{{fields}, at: 1s, for: 1s}}]"


@pytest.mark.parametrize("library", ["own", "program.yaml"])
def test_every_command_gets_the_adapters_containers(library):
    Path("program.yaml").write_text("command: 'true'\ncompose: deploy/compose.yaml")
    Path("t.yaml").write_text(f"library: {library}\ntest: standard")
    Path("suite.yaml").write_text(f"scenarios: [{{test: {library}}}, {{scenario: mutex-kills, library: {library}}}]")
    found = [
        load(library=library),
        subject_of(scenarios.load(Path("t.yaml"))).base,
        adapter_scenario(library, LockTestSpec(), None, None),
        scenario_or_adapter(Path(library), None),
        *(entry.load() for entry in suite_file.load(Path("suite.yaml")).entries),
    ]
    assert {(one.place, one.system, one.node_names()) for one in found} == {("docker", "tcp", SERVICES)}


def test_a_run_that_a_suite_derives_is_repeated_from_its_stored_scenario():
    Path("suite.yaml").write_text("scenarios: [{scenario: mutex-kills, library: own}, {fuzz: own}]")
    folder = RunFolder(Path("run"))
    derived = [entry.load() for entry in suite_file.load(Path("suite.yaml")).entries]
    assert {analysis.replay_command(one, folder).split()[-1] for one in derived} == {str(folder.scenario)}
    assert "s.yaml" in analysis.replay_command(load(), folder).split()


def test_the_option_replaces_the_files_and_keeps_the_rest():
    Path("other.yaml").write_text(yaml.safe_dump(PROJECT))
    adapter('compose = {"file": "absent.yaml", "services": ["front"], "port": 81}', 'leader = "/leader"')
    deployment = adapter_scenario("own", LockTestSpec(), None, [Path("other.yaml")]).deployment
    assert (Path(deployment.files[0]).name, deployment.services, deployment.port) == ("other.yaml", ("front",), 81)
    assert deployment.leader == LeaderProbe("/leader")


def test_an_adapter_without_servers_needs_the_option():
    adapter()
    with pytest.raises(UserError, match="--compose"):
        adapter_scenario("own", LockTestSpec(), None, None)
    with pytest.raises(ScenarioError, match="system: found nothing"):
        load()
    assert adapter_scenario("own", LockTestSpec(), None, [Path("deploy/compose.yaml")]).nodes == 3
    assert load("system: lockd").system == "lockd"


def test_an_adapter_may_have_its_own_use_for_the_names():
    adapter('server = "redis"', "leader = True", "nodes = [1]", 'auth = ("a", "b")', "image = object()")
    assert load().deployment is None
    assert load("compose: deploy/compose.yaml").deployment.leader is None


def test_a_scenario_that_names_other_servers_ignores_the_adapters():
    assert load("servers: [127.0.0.1:1]").deployment is None


def test_nodes_are_named_by_service_or_by_position():
    assert load(fault("fault: kill, target: [lock-a, n3]")).nemesis[0].target == ("Lock-a", "lock-c")
    assert load(fault("fault: partition, cuts: [[client-0, n2]]")).nemesis[0].cuts == (("client-0", "lock-b"),)


@pytest.mark.parametrize(
    ("fields", "complaint"),
    [
        ("fault: kill, target: [front, n1]", None),
        ("fault: partition, shape: one, target: [front]", None),
        ("fault: partition, cuts: [[front, n2]]", None),
        ("fault: kill, target: [absent]", "no node absent"),
        ("fault: delay, delay: 1s, target: [front]", "not a node"),
        ("fault: partition, shape: majority-minority, target: [front]", "not a node"),
    ],
)
def test_other_services_can_be_killed_and_partitioned_by_name(fields, complaint):
    with pytest.raises(ScenarioError, match=complaint) if complaint else contextlib.nullcontext():
        load(fault(fields))


@pytest.mark.parametrize(
    ("fields", "complaint"),
    [
        ("fault: stall, cuts: [[n1, db]]", None),
        ("fault: loss, target: [db]", None),
        ("fault: reset, target: one", None),
        ("fault: partition, shape: one-way, target: [db]", None),
        ("fault: kill, target: [db], when: {log: checkpoint, node: db}", None),
        ("fault: stall, cuts: [[db, front]]", "depends_on"),
        ("fault: client-partition, target: [db]", "not a node"),
    ],
)
def test_the_store_of_a_lone_node_takes_its_faults(fields, complaint):
    services = PROJECT["services"] | {"db": {"image": "postgres"}}
    Path("deploy/compose.yaml").write_text(yaml.safe_dump({"services": services}))
    adapter('compose = {"file": "deploy/compose.yaml", "services": ["lock-b"]}')
    with pytest.raises(ScenarioError, match=complaint) if complaint else contextlib.nullcontext():
        load(fault(fields))


def test_every_other_tier_gets_a_kill_and_a_partition_in_the_cluster_cases():
    others = {"etcd1": {"image": "etcd"}, "etcd2": {"image": "etcd"}, "setup": {"image": "tools"}}
    Path("deploy/compose.yaml").write_text(yaml.safe_dump({"services": PROJECT["services"] | others}))
    adapter(f'compose = {{"file": "deploy/compose.yaml", "services": {list(SERVICES)}}}')
    subject = subject_of(adapter_scenario("own", LockTestSpec(), None, []))
    plan = Plan(subject, subject.base)
    planned = {one.name.removeprefix("cluster.service-"): one for one in plan.planned() if ".service-" in one.name}
    assert list(planned) == ["kill.etcd1-etcd2", "cut.etcd1-etcd2", "kill.etcd1", "kill.front", "cut.front"]
    for one in planned.values():
        for case in (plan.shared(one, {}).case, plan.alone(one, plan.placements[0], {})):
            assert list(rule_violations(case.scenario)) == []


def test_a_port_that_cannot_be_inferred_is_a_mistake_in_the_description(monkeypatch):
    monkeypatch.setattr(images, "exposed_ports", lambda *_, **__: ["5432/tcp", "8008/tcp"])
    Path("deploy/compose.yaml").write_text("services: {a: {image: x}}")
    with pytest.raises(ScenarioError, match="5432, 8008"):
        load()


def test_services_whose_names_could_be_mistaken_are_numbered():
    Path("deploy/compose.yaml").write_text("services: {n2: {image: x}, other: {image: x}}")
    assert load().node_names() == ("n1", "n2")


@pytest.mark.parametrize("where", ["fault: kill, target: leader", "fault: partition, shape: isolated-leader"])
def test_a_leader_target_needs_a_probe(where):
    with pytest.raises(ScenarioError, match="`leader` probe"):
        load(fault(where))
    assert load(f"leader: {{command: is-leader, match: 'yes'}}\n{fault(where)}").deployment.leader.match == "yes"
    assert load(f"system: etcd\n{fault(where)}").deployment.leader is None
    with pytest.raises(ScenarioError, match=r"a role \(primary"):
        load(f"system: redis-sentinel\n{fault(where)}")


@pytest.mark.parametrize("probe", ["leader", "{http: /a, command: b}", "{match: a}", "{http: /a, match: '('}", "/a b"])
def test_a_malformed_probe_is_refused(probe):
    with pytest.raises(ScenarioError, match="leader"):
        load(f"leader: {probe}")


@pytest.mark.parametrize("probe", ["", "leader: /leader"])
def test_random_faults_aim_at_the_leader_only_if_it_can_be_found(probe):
    scenario = load(f"nemesis: random\n{probe}")
    drawn = [one for seed in range(5) for one in fault_plan.faults(scenarios.override(scenario, seed=seed))]
    assert len(drawn) >= 50
    assert any(one.needs_leader for one in drawn) == bool(probe)


@pytest.mark.parametrize(
    "faults", [fault("fault: clock, target: one, jump: +1m"), fault("fault: random, kinds: clock")]
)
def test_the_default_clock_is_the_one_that_can_be_shifted(faults):
    assert [one.given()["clock"] for one in fault_plan.faults(load(faults))] == ["wall"]
    assert [one.given()["clock"] for one in fault_plan.faults(load(f"place: local\nsystem: lockd\n{faults}"))] == [
        "lease"
    ]


def test_a_shipped_scenario_keeps_the_faults_that_the_cluster_can_take():
    adapter()
    Path("suite.yaml").write_text(
        "scenarios: [{scenario: mutex-partitions, library: own, compose: deploy/compose.yaml}]"
    )
    scenario = suite_file.load(Path("suite.yaml")).entries[0].load()
    assert [one.shape for one in scenario.nemesis] == ["one", "one-way", "majority-minority"]
    assert len(scenario.adjusted) == 3
    assert "linearizable" not in scenario.checks


def test_a_shipped_scenario_without_any_possible_fault_is_refused():
    Path("disks.yaml").write_text(f"time_limit: 9s\n{WORKLOAD}{fault('fault: disk-wipe, target: one')}")
    Path("suite.yaml").write_text("scenarios: [{scenario: disks.yaml, library: own}]")
    with pytest.raises(ScenarioError, match="disk-wipe"):
        suite_file.load(Path("suite.yaml")).entries[0].load()


@pytest.mark.parametrize(
    ("promises", "fields", "survives", "declared_by", "wall_clock_limit"),
    [
        ({}, "", EVERYTHING, "the default for a cluster", None),
        ({"survives": ["restart"]}, "", ("restart",), "the adapter own", None),
        ({"clock": "wall"}, "", EVERYTHING, "the default for a cluster", "the adapter own"),
        ({}, "system: redis", ("restart",), "the system redis", "the system redis"),
        ({"survives": EVERYTHING, "clock": "monotonic"}, "system: redis", EVERYTHING, "the adapter own", None),
        ({}, "system: mongodb", EVERYTHING, "the default for a cluster", "the system mongodb"),
        ({}, "image: x", ("restart",), *["the default for a single server"] * 2),
        ({}, "image: x\nsystem: etcd", ("restart",), "the default for a single server", None),
    ],
)
def test_the_first_declaration_decides_what_a_lock_survives(promises, fields, survives, declared_by, wall_clock_limit):
    adapter('compose = "deploy/compose.yaml"', f"promises = {promises!r}")
    scenario = load(fields)
    found = adapters.promises(scenario)
    assert (found.survives, found.declared_by) == (survives, declared_by)
    assert adapters.wall_clock_limit(scenario) == wall_clock_limit


def services(**images):
    return {"services": {name: {"image": image} for name, image in images.items()}}


@pytest.mark.parametrize(
    ("document", "nodes"),
    [
        (services(a="lock", b="lock", balancer="haproxy", db="postgres"), ("a", "b")),
        (services(a="lock", db="postgres"), None),
        (services(a="lock", b="lock", e1="store", e2="store"), None),
        ({"services": services(e1="store", e2="store")["services"] | {n: {"build": {}} for n in "ab"}}, ("a", "b")),
    ],
)
def test_the_replicated_service_is_the_cluster_unless_that_is_ambiguous(document, nodes):
    if nodes is None:
        with pytest.raises(PlaceError, match="`services`"):
            project.node_services(document, (), "tcp")
    else:
        assert project.node_services(document, (), "tcp") == nodes


def test_replicas_become_nodes_that_share_the_services_name():
    document = copy.deepcopy(services(lock="lock", front="nginx"))
    document["services"]["lock"]["deploy"] = {"replicas": 2}
    document["services"]["front"]["depends_on"] = {"lock": {"condition": "service_started"}}
    Path("deploy/compose.yaml").write_text(yaml.safe_dump(document))
    assert load("compose: {file: deploy/compose.yaml, services: [lock:81]}").deployment.services == (
        "lock-1:81",
        "lock-2:81",
    )
    resolved = project.load(load().deployment)["services"]
    assert list(resolved["front"]["depends_on"]) == ["lock-1", "lock-2"]
    assert resolved["lock-2"]["networks"]["default"]["aliases"] == ["lock", "deploy-lock-2", "deploy_lock_2"]


def test_the_published_port_is_the_clients():
    assert ports.infer({"ports": ["81:8080"], "expose": [7000]}, (), None) == 8080
