"""Judges a run's history. Runs, test cases, simulations, `check`, findings and audits all come through here."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from dataclasses import replace

import checker
from checker.check import granted
from checker.claims import asserted, recovery
from checker.history import Event
from checker.minimal_counterexample import OPERATIONS_MAX_FOR_PARTS, with_parts
from checker.promises import ConnectsTo
from cluster import systems
from cluster.registry import UnknownNameError
from cluster.systems.base import roles
from cluster.systems.server import reports_leader
from cluster.wire import log
from fencepost.runs.analysis import grant_writes
from fencepost.runs.analysis.record import Rules
from fencepost.scenario import Scenario, keepers
from nemesis.faults.clients import client_name
from workloads.behaviours import steady

#: The claim that needs evidence from inside the nodes.
AGREEMENT = "agreement"


def rules_of(scenario: Scenario, tokens_span_keys: bool, promises: checker.Promises | None) -> Rules:
    """Return the claims and options for a run of the scenario against a lock with these promises."""
    walks = any(spec.is_walk for spec in scenario.nemesis)
    is_steady = scenario.workload.kind == steady.KIND
    options = checker.Options(
        clock_error=scenario.clock_error,
        tokens_span_keys=tokens_span_keys,
        coverage=scenario.coverage,
        late_s_max=None if scenario.late_ns is None else scenario.late_ns / 1e9,
        leader_changes_max=scenario.leader_changes_max,
        progress_s_max=scenario.progress_ns / 1e9,
        overtaking_s_min=scenario.overtaking_ns / 1e9,
        recovery_s_max=scenario.recovery_ns / 1e9,
        settle=scenario.settle,
        promises=promises and _with_assumptions(promises, scenario),
        nodes=scenario.nodes,
        prefilter=is_steady,  # a search checks thousands of calls between two periods
        outlive=scenario.workload.overrun > 0,
        fails_over=fails_over(scenario.system),
        across_keys=walks or is_steady,
        must_serve=tuple(step.id for step in scenario.workload.steps or () if step.must_serve and step.id),
        plan=checker.Plan(
            clients=keepers.all_clients(scenario),
            scripted=scenario.workload.steps is not None,
            faults=tuple(dict.fromkeys(spec.fault for spec in scenario.nemesis)),
            offers=scenario.workload.asks,
            has_servers=scenario.system != "files",
        ),
    )
    # A walk ends when the service does not come back, which must not look like a run that passed.
    implied = (recovery.CLAIM,) if walks and recovery.CLAIM not in scenario.checks else ()
    expects = any(step.expect for step in scenario.workload.steps or ())
    asserts = (asserted.CLAIM,) if expects and asserted.CLAIM not in scenario.checks else ()
    return Rules((*scenario.checks, *implied, *asserts), options)


def _with_assumptions(promises: checker.Promises, scenario: Scenario) -> checker.Promises:
    return replace(
        promises, connects_to=promises.connects_to or scenario.connects_to, quorum=promises.quorum or scenario.quorum
    )


def fails_over(system: str) -> bool | None:
    """Return whether the system replaces a lost primary; None if that is not known, as of a user's containers."""
    try:
        found = systems.create(system)
    except UnknownNameError:  # a stored run of a plugin that is not installed
        return None
    return True if roles(found) or reports_leader(found) else getattr(found, "fails_over", None)


def with_evidence(rules: Rules, evidence: checker.Evidence | None) -> Rules:
    """Return the rules with the nodes' evidence, if there is any, and the claim `agreement` that it allows."""
    if evidence is None:
        return rules
    return Rules(tuple(dict.fromkeys([*rules.claims, AGREEMENT])), replace(rules.options, evidence=evidence))


def judge(
    history: checker.History | Iterable[Event], rules: Rules, wire: Sequence[log.Record] = (), *, parts: bool = True
) -> checker.Results:
    """Check a history by a run's rules. Raises HistoryError, OptionsError.

    With `parts`, a violation of `linearizable` also gets its smallest invalid sub-history, which changes no verdict.
    """
    if not isinstance(history, checker.History):
        history = checker.History.of(history)
    options = rules.options
    if wire and options.plan is not None and (clients := options.plan.clients):
        options = replace(options, round_trips=_round_trips(wire, clients))
        if options.promises is not None and options.promises.lease in ("renewed", "session"):
            options = replace(options, writes=grant_writes.by_grant(wire, history, clients))
        if (promises := options.promises) is not None and promises.connects_to is None and options.nodes != 1:
            shown = connects_to(wire, history, clients)
            options = replace(options, promises=replace(promises, connects_to=shown))
    results = checker.check(history, rules.claims, options)
    if parts and sum(results.operations.values()) <= OPERATIONS_MAX_FOR_PARTS:
        results = with_parts(results, history, options)
    return results


def connects_to(wire: Sequence[log.Record], history: checker.History, clients: int) -> ConnectsTo | None:
    """Return which servers the recorded requests show the clients to use; None if the record is incomplete.

    It is incomplete if a lock was granted without a request: that client has found a route around its proxies.
    """
    assigned = {client_name(one.process % clients): one.node for one in history.operations}
    requests = [one for one in wire if one.kind == "request" and one.client in assigned]
    if any(one.node != assigned[one.client] for one in requests):
        return "any"
    sent = sorted((one.client, one.time) for one in requests)
    for grant in granted(history):
        client = client_name(grant.process % clients)
        if bisect_left(sent, (client, grant.invoke.time)) == bisect_right(sent, (client, grant.last_time)):
            return None
    return "assigned" if requests and wire[-1].kind != "truncated" else None


def _round_trips(wire: Sequence[log.Record], clients: int) -> dict[int, list[tuple[int, int]]]:
    """Return, by client number, when (ns) each answered request passed the proxy, and when its reply did."""
    numbers = {client_name(number): number for number in range(clients)}
    sent = {one.index: one.time for one in wire if one.kind == "request"}
    trips: dict[int, list[tuple[int, int]]] = {}
    for one in wire:
        if one.kind == "reply" and one.of in sent and one.client in numbers:
            trips.setdefault(numbers[one.client], []).append((sent[one.of], one.time))
    return trips
