"""The fault-free cases through each node of your own cluster.

A follower may answer differently from the leader, and the tested client of every other case uses the first node. So the
cases without a fault are repeated with their clients moved on by one node at a time. That reaches the leader and the
followers whichever node won the election, without a `leader` probe. `each-node` runs even if `-k` does not select it.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from cluster import systems
from cluster.systems.base import client_nodes
from fencepost.campaigns.locktest.cases.baseline_cases import NO_FAULT
from fencepost.campaigns.locktest.cases.case_scenario import RECONNECT_S, Case, Script
from fencepost.campaigns.locktest.lock_under_test import LockUnderTest

EACH_NODE = "each-node"
EACH_NODE_TITLE = "a client of each node checks and renews locks that it has just acquired"
#: A follower lags behind its own reply only now and then.
FRESH_GRANTS = 8


def each_node(subject: LockUnderTest) -> Iterator[Case]:
    """Yield the case that asks every node about fresh grants, if there are several nodes and a holder can ask."""
    nodes = _nodes(subject)
    if len(nodes) < 2 or not asks_about_grants(subject):
        return
    script = Script(subject, warm=False)
    for turn in range(FRESH_GRANTS * len(nodes)):
        grant, client = f"grant-{turn + 1}", turn % len(nodes)
        script.hold(grant, client, f"a client of {nodes[client]}", retry_s=RECONNECT_S + script.expiry_s)
        script.give_back(grant)
    # The traces have this event, and show the same bugs if the first node happens to follow.
    yield script.case(EACH_NODE, NO_FAULT, EACH_NODE_TITLE, event=NO_FAULT)


def asks_about_grants(subject: LockUnderTest) -> bool:
    """Return whether the holder of an exclusive lock can check or renew it. An election has a callback instead."""
    exclusive = subject.promises.permits == 1 and subject.adapter.form != "election"
    return exclusive and (subject.can("held") or subject.can("renew"))


def moved(subject: LockUnderTest, cases: Iterable[Case]) -> Iterator[Case]:
    """Yield each fault-free case once more for every node but the first. A bug in a copy has the ID of its original."""
    nodes = _nodes(subject)
    for case in cases if nodes else ():
        # A case without forks is about the process of one particular client.
        if case.row == NO_FAULT and case.forks and not case.scenario.nemesis:
            yield from (_moved(case, nodes, shift) for shift in range(1, len(nodes)))


def _moved(case: Case, nodes: Sequence[str], shift: int) -> Case:
    workload = case.scenario.workload
    seats = len(nodes) * math.ceil(workload.clients / len(nodes))
    steps = tuple(replace(step, client=(step.client + shift) % seats) for step in workload.steps or ())
    workload = replace(workload, steps=steps, clients=1 + max(step.client for step in steps))
    scenario = replace(case.scenario, name=f"{case.name}.via-{nodes[shift]}", workload=workload)
    title = f"{case.title}, through {nodes[shift]}"
    return replace(case, scenario=scenario, title=title, event=case.event or case.name, then=(), fallback=None)


def _nodes(subject: LockUnderTest) -> Sequence[str]:
    """Return the nodes that clients use in turn. A shipped server has none, since `cluster.no-fault` covers it."""
    base = subject.base
    return client_nodes(systems.create(base.system), base.node_names()) if base.is_deployed else ()
