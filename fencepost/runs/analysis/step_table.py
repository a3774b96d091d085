"""Shows what a script's steps and faults did, in the order in which it happened."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from checker import History, Promises, story
from checker.claims import waits
from checker.history import Event, Operation
from checker.operations import LOST, is_answered, is_shared
from checker.verdict import linked_clients, name_fault
from cluster.wire.log import Record
from fencepost.results.diagnosis.clusters.cluster import Cluster
from fencepost.results.diagnosis.exchanges import Exchanges
from fencepost.results.entries import log_lines
from fencepost.scenario import story_order
from workloads.step_results import ERROR, GRANTED

#: A generated script may have hundreds of steps. Its end shows how it went.
ROWS_MAX = 40
ERROR_CHARACTERS_MAX = 40


def lines(events: Sequence[Event], promises: Promises | None = None, wire: Sequence[Record] = ()) -> list[str]:
    """Return the table of the last round that happened, or else of the last one; nothing without a script."""
    rounds = story.rounds(events)
    if not rounds:
        return []
    round = next((round for round in reversed(rounds) if round.happened is not False), rounds[-1])
    if any(map(waits.is_unmet_need, rounds[-1].events)):  # an outage has ended the story
        round = rounds[-1]
    rows = list(_rows(round, Cluster(History.of(events), promises), wire))
    heading = [f"round {round.number} of {len(rounds)}:"] if len(rounds) > 1 else []
    if len(rows) > ROWS_MAX:
        heading.append(f"after {len(rows) - ROWS_MAX} earlier steps and faults:")
    rows = rows[-ROWS_MAX:]
    name_width = max((len(name) for _, name, _, _ in rows), default=0)
    width = max((len(what) for _, _, what, result in rows if result), default=0)
    return heading + [
        f"{time_ns / 1e9:5.1f} s  {name:<{name_width}}  {what:<{width}}  {result}".rstrip()
        for time_ns, name, what, result in rows
    ]


def _rows(round: story.Round, cluster: Cluster, wire: Sequence[Record]) -> Iterator[tuple[int, str, str, str]]:
    by_end = {call.completion.index: call for call in cluster.history.operations if call.completion}
    exchanges = Exchanges(cluster.history, wire, cluster.timeline.clients or 1)
    values = [(event, event.value or {}) for event in round.events]
    labels = {value["node"]: f"{value['role']} ({value['node']})" for event, value in values if event.f == story.ROLE}
    for event, value in values:
        if event.f == story.STEP:
            call = by_end.get(value.get("call", -1))
            node = value["node"] if call is None else _answering_node(call, value, cluster, exchanges)
            shared = call is not None and is_shared(call)
            named, client = labels.get(node, node), value.get("client")
            if node is None and call is not None and (given := cluster.contact(call)):
                client = f"{client} of {labels.get(given, given)}"
            what = story_order.action(value["do"], client, value.get("key", ""), named, shared=shared)
            yield event.time, value["name"], what, _result(value, call.completion if call else None)
        elif (name := round.names.get(value.get("fault", ""))) and (what := _fault(event.f, value, labels)):
            yield event.time, name, what, ""


def _answering_node(call: Operation, step: Mapping[str, Any], cluster: Cluster, exchanges: Exchanges) -> str | None:
    """Return the node that got a call; None if there is only one, or if the run does not show which did.

    A step records the node that its client was only given, unless its connection was `observed`.
    """
    recorded: str | None = step["node"]
    if cluster.size < 2:
        return None
    if asked := {request.node for request in exchanges.writes(call) or exchanges.lock_requests(call)}:
        return asked.pop() if len(asked) == 1 else None
    if cluster.pinned or recorded != call.node or (step.get("observed") and not cluster.roams):
        return recorded
    # The client may have chosen another node. Only the one that decided the call can be known, and not for a check.
    return cluster.server(call) if is_answered(call) and call.f != LOST and cluster.roams else None


def _fault(kind: str, value: Mapping[str, Any], labels: Mapping[str, str]) -> str:
    targets = ", ".join(labels.get(target, target) for target in value.get("targets", ()))
    preposition = "between" if value.get("detail", {}).get("shape") == "cuts" else "of"
    cuts = [(labels.get(source, source), labels.get(to, to)) for source, to in value.get("detail", {}).get("cuts", ())]
    begun = name_fault(kind, (), cuts) if linked_clients(cuts) else f"{kind} {preposition} {targets}"
    words = {"inject": begun, "heal": f"{kind} ends", "skipped": f"{kind} took no effect"}
    return words.get(value["action"], "")


def _result(step: Mapping[str, Any], call: Event | None) -> str:
    result = step["result"] if "client" in step else ""
    if step["do"] == "die" and result == ERROR:  # as intended
        result = ""
    if call is not None and result == GRANTED and (token := (call.value or {}).get("token")) is not None:
        result = f"{result}, token {token}"
    elif call is not None and result == ERROR:
        error = " ".join((call.error or "no answer").split())
        result = f"{result}: {log_lines.shortened(error, ERROR_CHARACTERS_MAX)}"
    return f"{result}  <- wrong" if "wrong" in step else result
