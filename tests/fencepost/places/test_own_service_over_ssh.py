"""Tests, suites and audits of a service that is installed on SSH hosts."""

import json
import shlex
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from cluster.places import leftovers
from cluster.places.base import SHAPING, Capability
from cluster.places.ssh import cleanup_records
from fencepost.basics.exits import Exit
from fencepost.campaigns.fuzzing import dispatch
from fencepost.campaigns.locktest.clusters.cases import Plan, cluster_of
from fencepost.campaigns.locktest.judging.omissions import Omissions
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.campaigns.locktest.planning import machine_gaps
from fencepost.gates.suites.entry_runner import collect
from fencepost.runs.host_turn import NO_PROXY
from fencepost.scenario import load
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from tests import ssh_hosts
from tests.fencepost import typed
from tests.fencepost.places.hosted_lock import ADAPTER, SECONDS, run
from tests.fencepost.started import finish, history_has, start
from tests.patience import until

LOAD = "workload: {kind: mutex, clients: 2, keys: 1, rate: 20/s, lease: 1s, hold: 5ms}\n"
SYSTEM = """
from cluster.systems.base import NodeCounts
from cluster.systems.server import Server

class Single(Server):
    name, program, node_counts = "kv", "/opt/kv/serve", NodeCounts(1)
    hello, welcome = b"PING\\r\\n", b"+PONG"

    def launch(self, node):
        return self.command("--port", node.listen.port, "--dir", node.data, "--protected-mode", "no")

class Replicated(Single):
    node_counts = NodeCounts(5, least=3)
    tells_addresses = True
"""
#: Release 1 forgets its locks in a crash.
SERVE = '#!/bin/sh\n[ "$1" = --version ] && echo kv {} && exit\nexec redis-server "$@" {}\n'
RELEASES = SERVE.format(1, ""), SERVE.format(2, "--appendonly yes --appendfsync always")


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("hosted_system.py").write_text(SYSTEM)
    Path("lock.py").write_text(ADAPTER)
    Path("lab.yaml").write_text("hosts: [192.0.2.1, 192.0.2.2, 192.0.2.3]")
    Path("s.yaml").write_text(f"nodes: 3\ntime_limit: 3s\n{LOAD}")
    monkeypatch.setattr(sys, "path", [*sys.path])
    yield
    sys.modules.pop("hosted_system", None)


@pytest.fixture(scope="module")
def shared_lab(tmp_path_factory):
    with ssh_hosts.lab(tmp_path_factory.mktemp("hosts"), 3) as made:
        yield made


@pytest.fixture
def lab(shared_lab):
    shared_lab.hosts_file(Path("lab.yaml"))
    yield shared_lab
    assert (shared_lab.all_left(), cleanup_records.find()) == ([], [])


def install(lab, release):
    Path("serve").write_text(release)
    lab.run(0, f"mkdir -p /opt/kv; printf %s {shlex.quote(release)} >/opt/kv/serve; chmod 755 /opt/kv/serve")


def test_a_cluster_on_hosts_gets_the_cases_and_the_search_of_a_users_own_service():
    scenario = for_test("lock", LockTestSpec(), system="hosted_system:Replicated", hosts="lab.yaml")
    assert (scenario.place, scenario.nodes) == ("ssh", 3)
    assert dispatch.engine_of(scenario) is dispatch.Engine.CLUSTER_SEARCH

    def planned(unavailable):
        subject = subject_of(replace(scenario, unavailable=unavailable))
        machine_gaps.record(subject, plan := Plan(subject, cluster_of(subject)), omissions := Omissions())
        return {one.fault.row for one in plan.planned()}, omissions.unsupported

    (with_root, always_left_out), (without, left_out) = planned({}), planned({Capability.CUT_LINKS: "no root"})
    assert with_root > without
    assert left_out >= with_root - without
    assert always_left_out == planned(dict.fromkeys(SHAPING, NO_PROXY))[1] == set(), "no audit could pass"

    subject = subject_of(replace(scenario, unavailable=dict.fromkeys(SHAPING, NO_PROXY)))
    machine_gaps.record(subject, plan := Plan(subject, cluster_of(subject)), omissions := Omissions())
    partly = {row for row, (reason, _) in omissions.impossible.items() if "only some" in reason}
    assert partly == omissions.impossible.keys() & {one.fault.row for one in plan.planned()} != set()


@pytest.mark.parametrize(
    ("setting", "fault", "expected"),
    [
        ("systemd_unit = 'kv@1.service'", "kill", Exit.VALID),
        ("run_as = 'kv'", "delay, delay: 9ms", Exit.VALID),
        ("systemd_unit = 'kv'", "delay, delay: 9ms", Exit.BAD_INPUT),
        ("systemd_unit = '*'", "kill", Exit.BAD_INPUT),
        ("systemd_unit = run_as = 'kv'", "kill", Exit.BAD_INPUT),
        ("release_files = '/etc/kv'", "kill", Exit.BAD_INPUT),
        ("port_numbers = {'main': '80'}", "kill", Exit.BAD_INPUT),
    ],
)
def test_an_installation_is_validated_before_any_host_is_touched(setting, fault, expected):
    Path("hosted_system.py").write_text(f"{SYSTEM}    {setting}\n")
    head = "library: lock\nsystem: hosted_system:Replicated\nplace: ssh\nhosts: lab.yaml\n"
    faults = f"nemesis: [{{fault: {fault}, target: n1, at: 1s, for: 1s}}]"
    Path("t.yaml").write_text(head + Path("s.yaml").read_text() + faults)
    done = typed.fencepost("validate", "t.yaml")
    assert done.returncode == expected, done


def test_hosts_move_the_entries_of_a_suite_that_name_no_other_place():
    entries = "s.yaml, {test: lock}, {fuzz: lock}, {scenario: s.yaml, place: sim}, {scenario: s.yaml, place: local}"
    Path("night.yaml").write_text(f"scenarios: [{entries}]")
    moved = [one.load() for one in collect([Path("night.yaml")], hosts=Path("lab.yaml"))]
    assert [one.place for one in moved] == ["ssh", "ssh", "ssh", "sim", "local"]


def test_a_test_on_hosts_is_not_taken_for_a_hosts_file():
    Path("t.yaml").write_text("library: lock\nplace: ssh\nhosts: lab.yaml\ntest: {for: 1m}\n")
    assert typed.fencepost("validate", "t.yaml").returncode == Exit.VALID


def test_a_stored_run_finds_its_hosts_file_in_another_checkout():
    (stored := Path("store/x/1")).joinpath("code/library").mkdir(parents=True)
    recorded = {"library": {"folder": "/gone"}, "locations": {"library": {"cwd": "."}}}
    (stored / "versions.json").write_text(json.dumps(recorded))
    (stored / "repro.yaml").write_text(f"place: ssh\nhosts: /gone/lab.yaml\n{Path('s.yaml').read_text()}")
    assert load(stored / "repro.yaml").hosts == str(Path("lab.yaml").absolute())


@pytest.mark.parametrize("options", ["--place ssh", "--place docker --hosts lab.yaml", "--hosts absent.yaml"])
@pytest.mark.parametrize("command", ["try lock", "test lock", "fuzz lock --for 1m", "suite s.yaml"])
def test_wrong_hosts_are_bad_input(command, options):
    assert typed.fencepost(*command.split(), *options.split()).returncode == Exit.BAD_INPUT


@pytest.mark.slow
@pytest.mark.containers
def test_a_test_finds_the_bug_of_the_installed_release_and_names_that(lab):
    install(lab, RELEASES[0])
    code, output, errors = run("test", "lock:Promising", "--hosts", "lab.yaml", "-k", "server-restart", "-x", "--json")
    assert code == Exit.VIOLATED, errors
    subject = json.loads(Path(json.loads(output)["folder"], "versions.json").read_text())["subject"]
    assert (subject["name"], subject["version"]) == ("kv", "1")


@pytest.mark.slow
@pytest.mark.containers
def test_an_audit_is_tied_only_to_the_installed_release(lab):
    Path("own.yaml").write_text(f"library: lock\ntime_limit: 3s\n{LOAD}")
    install(lab, RELEASES[1])
    Path("other").write_text(RELEASES[0])
    for subject, expected in (("serve", 0), ("other", 1)):
        run("audit", "own.yaml", "--hosts", "lab.yaml", "--subject", subject, "--out", f"{subject}.audit")
        assert run("audit", "verify", f"{subject}.audit", "--subject", subject)[0] == expected


@pytest.mark.slow
@pytest.mark.containers
@pytest.mark.usefixtures("lab")
def test_runs_on_the_same_hosts_take_turns():
    options = "--place", "ssh", "--hosts", "lab.yaml"
    runs = [start("run", "s.yaml", *options, cwd=Path.cwd(), long_budgets=True) for _ in range(2)]
    ends = [finish(one, SECONDS) for one in runs]
    assert [code for code, *_ in ends] == [Exit.VALID] * 2, ends


@pytest.mark.slow
@pytest.mark.containers
def test_a_lost_host_ends_its_run_and_frees_the_others(lab):
    fault = "nemesis: [{fault: partition, shape: isolated-leader, at: 1s, for: 10m}]"
    Path("s.yaml").write_text(f"place: ssh\nhosts: lab.yaml\nnodes: 3\ntime_limit: 11m\n{LOAD}{fault}")
    process = start("run", "s.yaml", "--json", cwd=Path.cwd())
    until(lambda: history_has(Path.cwd(), '"partition"', '"injected"'), "the partition", SECONDS)
    lab.containers[2].kill()
    try:
        code, output, _ = finish(process, SECONDS)
        failure = json.loads(output)["run"]["failure"]
        assert (code, lab.hosts[2].address in failure, "did not stop" in failure) == (Exit.HARNESS, True, False)
        assert lab.left(0) == lab.left(1) == []
    finally:
        lab.containers[2].start()
        lab.await_sshd(2)
        for left in cleanup_records.find():
            cleanup_records.remove(left)


def test_heal_cleans_the_hosts_of_a_tests_clusters(monkeypatch):
    (test := Path("store/x/1").absolute()).mkdir(parents=True)
    (test / "harness.log").touch()
    removed = []
    folders = test / "clusters" / "1", test / "cases" / "kill", test.with_name("2")
    found = [leftovers.Leftover("ssh", "a", None, one, lambda one=one: removed.append(one) or []) for one in folders]
    monkeypatch.setattr(leftovers, "find", lambda _: (found, None))
    assert (typed.fencepost("heal", test).returncode, removed) == (Exit.VALID, list(folders[:2]))
