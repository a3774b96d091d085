"""Cluster cases tell a broken image from a correct one, with only a Compose file and an adapter."""

import contextlib
import json
import os
import shutil
import subprocess
import sys

import pytest
import yaml

from bench import clusters as black_box
from fencepost.campaigns.locktest.clusters import faults, lock_states
from fencepost.campaigns.locktest.clusters.cases import Plan, Planned
from fencepost.campaigns.locktest.clusters.rounds import Placement
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.scenario import dump
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from tests.docker_engine import compose_engine

pytestmark = [pytest.mark.containers, pytest.mark.timeout(900)]

ADAPTER = str(black_box.PROJECT / "lockd_client")
BROKEN = "counter-not-in-snapshot"


def on_both_images(folder, *words):
    """Run a command on the correct and the broken image at once. Return their exit codes and their JSON."""
    with contextlib.ExitStack() as stack:
        started = []
        for mutant in (black_box.CORRECT, BROKEN):
            variables = {**os.environ, "LOCKD_IMAGE": stack.enter_context(black_box.image(compose_engine(), mutant))}
            command = [sys.executable, "-m", "fencepost", *words, "--json", "--quiet", f"--store={folder / mutant}"]
            process = subprocess.Popen(command, cwd=black_box.PROJECT, env=variables, stdout=subprocess.PIPE)
            started.append(stack.enter_context(process))
        outputs = [json.loads(process.communicate()[0]) for process in started]
    return [process.returncode for process in started], outputs


@pytest.mark.slow
@pytest.mark.exhaustive
def test_a_restart_exposes_a_token_counter_that_snapshots_lack(tmp_path, monkeypatch):
    monkeypatch.setenv("LOCKD_IMAGE", "unused")
    subject = subject_of(for_test(ADAPTER, LockTestSpec(lease_ms=2000)))
    case = Plan(subject, subject.base).alone(Planned(faults.RESTART_ALL, None), Placement(lock_states.HELD, True), {})
    (tmp_path / "repro.yaml").write_text(dump(case.scenario))
    codes, (_, broken) = on_both_images(tmp_path, "run", str(tmp_path / "repro.yaml"))
    assert codes == [0, 1]
    assert broken["claims"]["fencing"]["verdict"] == "invalid"


@pytest.mark.slow
@pytest.mark.exhaustive
def test_a_failure_on_the_shared_cluster_gets_a_story(tmp_path):
    codes, (correct, broken) = on_both_images(tmp_path, "test", ADAPTER, "-k", "cluster.restart-all")
    assert codes == [0, 1]
    assert correct["guarantees"]["server restart"]["fencing"] == "held"
    # By chance, a token that is granted twice also releases another client's lock, which breaks further claims.
    parts = [part for failure in broken["failures"] for part in (failure, *failure["also"])]
    (fencing,) = (one for one in parts if one["claim"] == "fencing")
    assert fencing["cases"] == ["cluster.restart-all"]
    assert "fresh clusters" in dict(broken["failures"][0]["rows"])["Story"]


@pytest.mark.slow
@pytest.mark.exhaustive
def test_with_fixed_addresses_the_shared_server_makes_way_for_a_required_fault_and_returns(tmp_path):
    project = yaml.safe_load((black_box.PROJECT / "compose.yaml").read_text())
    project["networks"] = {"default": {"ipam": {"config": [{"subnet": "172.29.78.0/24"}]}}}
    for number, service in enumerate(project["services"].values(), 11):
        service["networks"] = {"default": {"ipv4_address": f"172.29.78.{number}"}}
    (tmp_path / "compose.yaml").write_text(yaml.safe_dump(project))
    shutil.copy(f"{ADAPTER}.py", tmp_path)
    cases = ["cluster.restart-all", "overrun", "cluster.clients-apart"]
    command = [sys.executable, "-m", "fencepost", "test", "lockd_client", "--json", "--quiet"]
    with black_box.image(compose_engine(), black_box.CORRECT) as image:
        variables = {**os.environ, "LOCKD_IMAGE": image}
        only = [f"--only={case}" for case in cases]
        done = subprocess.run([*command, *only], cwd=tmp_path, env=variables, stdout=subprocess.PIPE, check=False)
    result = json.loads(done.stdout)
    ended = {case: (tmp_path / result["folder"] / "cases" / case / "history.jsonl").stat().st_mtime for case in cases}
    assert (done.returncode, sorted(cases, key=ended.get)) == (0, cases)
    assert not any("would start" in note for note in result["notes"])


@pytest.mark.slow
@pytest.mark.timeout(1500)  # up to six runs of two minutes for a long split, and five minutes of reduction
@pytest.mark.parametrize(
    ("service", "bug", "case"), [("backup", "b1", "cluster.deposed-election"), ("quorum", "b3", "cluster.long-split")]
)
@pytest.mark.exhaustive
def test_services_of_other_designs_fail_only_with_their_bug(service, bug, case, tmp_path):
    folder = black_box.PROJECT.with_name("unseen_locks") / "clusters" / service
    command = [sys.executable, "-m", "fencepost", "test", f"{service}_client", "-k", case, f"--store={tmp_path}"]
    codes = [subprocess.call(command, cwd=folder, env={**os.environ, "BUG": one}) for one in ("", bug)]
    assert codes == [0, 1]
