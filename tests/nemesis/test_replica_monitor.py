"""Readings of replicas, from the probe to the verdict of `agreement`."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

import checker
from checker import Verdict
from checker.history import Event
from cluster.systems.base import NodeUnreachable, ReplicaState
from nemesis import replica_monitor
from nemesis.replica_monitor import ReplicaMonitor


class Logs:
    """A system whose nodes have each applied the letters of a string. An address is a node's name."""

    def __init__(self):
        self.logs = {}

    async def replica_state(self, address, timeout):
        if address not in self.logs:
            raise NodeUnreachable("refused")
        return ReplicaState(len(self.logs[address]), self.logs[address])


class VersionedLogs(Logs):
    async def replica_state_at(self, address, position, timeout):
        if position < 2:
            raise NodeUnreachable("compacted")
        return ReplicaState(position, self.logs[address][:position])


class Shards(Logs):
    async def replica_state(self, address, timeout):
        return (await super().replica_state(address, timeout))._replace(group=address)


class CatchingUp(Logs):
    async def replica_state(self, address, timeout):
        state = await super().replica_state(address, timeout)
        self.logs[address] = self.logs[address].ljust(2, "x")
        return state


async def judged(system, *rounds, recovery_s=0):
    events = [Event(0, 0, "nemesis", "info", "phase", value={"name": "main"})]

    def record(*fields, value):
        events.append(Event(len(events), len(events), *fields, value=value))

    place = SimpleNamespace(system=system, nodes=("n1", "n2", "n3"), address=str)
    monitor = ReplicaMonitor(place, record)
    for logs in rounds:
        system.logs = dict(zip(place.nodes, logs.split(), strict=False))
        await monitor.read_settled(place.nodes, recovery_s)
    return checker.check(events, ["fencing"], checker.Options(plan=checker.Plan(clients=1)))


@pytest.mark.parametrize(
    ("system", "rounds", "verdict", "positions"),
    [
        (Logs, ["ab ab a"], Verdict.VALID, []),
        (Logs, ["ab ab ax"], Verdict.INVALID, [2]),
        (Logs, ["ab ax", "abc axc abc"], Verdict.INVALID, [2]),
        (Logs, ["ab ax", "abc abc", "abcd abcx"], Verdict.INVALID, [2, 4]),
        (Logs, ["ab ab ab", "xy xy xy"], Verdict.VALID, []),  # the whole cluster has started again
        (Logs, ["abc ax a"], Verdict.NOT_JUDGED, []),
        (Logs, ["ab", "ab"], Verdict.NOT_JUDGED, []),
        (Logs, [""], Verdict.NOT_JUDGED, []),
        (VersionedLogs, ["abc ax a"], Verdict.INVALID, [2]),
        (VersionedLogs, ["abc ab a"], Verdict.VALID, []),
        (VersionedLogs, ["abc x"], Verdict.NOT_JUDGED, []),
        (Shards, ["a b c"], Verdict.NOT_JUDGED, []),
    ],
)
async def test_nodes_at_one_position_must_have_one_digest(system, rounds, verdict, positions, monkeypatch):
    monkeypatch.setattr(replica_monitor, "CATCH_UP_S", 0)
    results = await judged(system(), *rounds)
    agreement = results.claims["agreement"]
    assert agreement.verdict is verdict
    assert [finding.data["position"] for finding in agreement.findings] == positions
    assert any("replicas" in warning for warning in results.warnings) == (verdict is Verdict.NOT_JUDGED)


async def test_a_settled_reading_waits_for_a_node_that_lags(monkeypatch):
    monkeypatch.setattr(replica_monitor, "CATCH_UP_S", float("inf"))
    assert "agreement" in (await judged(CatchingUp(), "ab ab a")).violated


async def test_a_system_without_a_probe_gets_no_claim():
    assert "agreement" not in (await judged(SimpleNamespace(), "a b c")).claims


@pytest.mark.parametrize(
    ("system", "rounds", "verdict"),
    [
        (Logs, ["a a a", "ab ab a"], Verdict.UNKNOWN),
        (VersionedLogs, ["abc abc ab"], Verdict.UNKNOWN),
        (CatchingUp, ["a a a", "axy axy a"], Verdict.VALID),
        (Logs, ["a a a", "ab a a"], Verdict.VALID),  # a leader may count ahead
        (Logs, ["ab ab a"], Verdict.VALID),  # its positions may count something else
    ],
)
async def test_a_node_that_stays_behind_is_a_doubt(system, rounds, verdict, monkeypatch):
    monkeypatch.setattr(replica_monitor, "CATCH_UP_S", 0)
    assert (await judged(system(), *rounds, recovery_s=0.01)).claims["agreement"].verdict is verdict
