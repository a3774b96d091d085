"""Cluster cases record no requests, so earlier cases show which servers the clients use."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from checker import History, Promises
from cluster.wire.log import WireLog
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.running.servers_used import CLIENTS_MIN, ServersUsed
from fencepost.runs.analysis.judging import rules_of
from fencepost.scenario import load
from fencepost.scenario.writer import dump_repro
from tests.checker import script


@pytest.mark.parametrize(
    ("used", "nodes", "declared", "expected"),
    [
        (["n1"] * CLIENTS_MIN, 3, None, "assigned"),
        (["n1"] * (CLIENTS_MIN - 1), 3, None, None),
        (["n1"] * CLIENTS_MIN, 1, None, None),
        (["n2", *["n1"] * CLIENTS_MIN], 3, None, "any"),
        (["n1"] * CLIENTS_MIN, 3, "any", "any"),
    ],
)
def test_what_the_requests_show(used, nodes, declared, expected, tmp_path):
    servers, folder = ServersUsed(), RunFolder(tmp_path)
    scenario = SimpleNamespace(nodes=nodes, workload=SimpleNamespace(clients=2))
    for node in used:
        (wire := WireLog()).open(folder.wire, lambda: 1)
        wire.add("request", ("client-1", node, 1), "SET")
        wire.close()
        servers.learn(scenario, folder, History.of(script.events("1 acquire a\n1 ok")))
    repro = tmp_path / "repro.yaml"
    workload = "{kind: mutex, clients: 2, keys: 1, rate: 1/s, lease: 1s, hold: 0s}"
    repro.write_text(f"{{name: case, time_limit: 9s, workload: {workload}}}")
    repro.write_text(dump_repro(replace(load(repro), connects_to=servers.shown)))
    assert rules_of(load(repro), False, Promises(connects_to=declared)).options.promises.connects_to == expected
