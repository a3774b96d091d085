"""A client library on servers on hosts, from the scenario to the verdict. `test_fault_contract` covers containers."""

import json

import pytest

from tests import ssh_hosts
from tests.fencepost.typed_apart import fencepost

SCENARIO = """
library: etcd-lock
nodes: 3
time_limit: 20s
workload: {kind: mutex, clients: 3, keys: 2, rate: 20/s, lease: 3s, hold: 100ms..300ms, wait: 500ms, timeout: 3s}
nemesis:
  - {fault: partition, shape: one, at: 2s, for: 3s}
  - {fault: kill, target: one, at: 8s, for: 2s}
checks: [mutual-exclusion, fencing]
coverage: {kills: 1, partitions: 1}
"""


@pytest.mark.slow
@pytest.mark.containers
@pytest.mark.timeout(1200)
@pytest.mark.exhaustive
def test_the_lock_of_etcd_holds_over_ssh(tmp_path):
    with ssh_hosts.lab(tmp_path / "lab", 3, servers=True) as lab:
        hosts = lab.hosts_file(tmp_path / "hosts.yaml")
        (tmp_path / "etcd.yaml").write_text(f"{SCENARIO}place: ssh\nhosts: {hosts}\n")
        ran = fencepost("run", "etcd.yaml", "--json", cwd=tmp_path)
    assert ran.returncode == 0, ran.stderr
    assert json.loads(ran.stdout)["claims"]["fencing"]["numbers"]["grants"] > 0
