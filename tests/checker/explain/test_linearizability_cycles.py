"""Cycles: closed, of few operations, each edge true of the history; and their pictures."""

from __future__ import annotations

import re
import xml.etree.ElementTree as ElementTree
from collections.abc import Sequence
from itertools import pairwise
from typing import Any

import msgspec
import networkx as nx
import pytest

import checker
from checker import Finding
from checker.claims import linearizable
from checker.explain import linearizability_cycles, svg_drawing
from checker.explain.linearizability_cycles import Edge
from checker.history import OPEN, History
from checker.lock import dense_tokens as without_gaps
from checker.lock import sweep
from checker.operations import Operation
from checker.verifier import cycles, reference_sweep
from checker.verifier.cycles import NEVER, InvalidEdgeError, Key, Point, Step, Time
from checker.verifier.time_model import Clock, leases
from tests.checker import exhaustive, script
from tests.checker.compare import history_of, timed_history_of
from tests.checker.scripts import SCRIPTS

SAMPLE = 800
FITTING = 30


def findings(events: list[Any]) -> tuple[Finding, ...]:
    return checker.check(events, ["linearizable"]).claims["linearizable"].findings


@pytest.mark.parametrize(
    "name", [name for name, text in SCRIPTS.items() if not exhaustive.linearizable(script.events(text))]
)
def test_every_kind_of_violation_has_a_cycle(name: str) -> None:
    (finding,) = findings(script.events(SCRIPTS[name]))
    cycle = finding.data["cycle"]
    for edge, following in pairwise([*cycle, cycle[0]]):
        assert edge["after"] == following["before"]
    assert len({operation for edge in cycle for operation in edge["operations"]}) <= 8


def test_cycles_are_contradictions() -> None:
    """Every edge is checked against the history by itself, with nothing of how it was found."""
    found = counted = 0
    for number in range(SAMPLE):
        events = history_of(41, number, operations=12 if number % 3 else 40)
        if not events:
            continue
        for operations in History.of(events).by_key.values():
            reason = sweep.decide(operations)
            if reason is None:
                continue
            cycle = linearizability_cycles.cycle_of(
                reason, [operation for operation, _ in linearizable.cited_operations(reason)]
            )
            assert cycle
            found += 1
            counted += any(edge.rule == "counted" for edge in cycle)
            for edge, following in pairwise([*cycle, *cycle[:1]]):
                assert edge.after == following.before
            for edge in cycle:
                if edge.rule != "counted":
                    assert _holds(edge, {operation.index: operation for operation in operations}), (number, edge)
            assert len({operation for edge in cycle for operation in edge.operations}) <= 8
            steps = msgspec.convert([edge.step() for edge in cycle], list[Step])
            lock = reference_sweep.Lock(operations)
            cycles.verify(operations, lock.tokens, steps, lambda lock=lock: reference_sweep.count({"": lock})[""])
    assert found > 4 * counted > 0


def counted(operations: Sequence[Operation], time: Time | None = None, *, dense: bool = False) -> Key:
    leases = {} if time is None else {token: found[0].granted_by for token, found in time.leases.items()}
    lock = reference_sweep.Lock(operations, dense=dense, leases=leases)
    return Key(operations, lock.tokens, lambda: reference_sweep.count({"": lock})[""], time=time)


@pytest.mark.slow
def test_what_the_verifier_takes_for_true_of_a_history_that_fits_is_no_contradiction() -> None:
    """All edges that it accepts together, whoever might write them, have no cycle."""
    accepted = 0
    for number in range(FITTING):
        events = history_of(43, number, operations=8)
        if not events:
            continue
        for operations in History.of(events).by_key.values():
            for dense, decide in ((False, sweep.decide), (True, without_gaps.decide)):
                if decide(operations) is None:
                    true = _all_true(operations, counted(operations, dense=dense))
                    assert nx.is_directed_acyclic_graph(true), (number, dense)
                    accepted += true.number_of_edges()
    assert accepted > 20 * FITTING


@pytest.mark.slow
def test_neither_is_what_it_takes_for_true_of_leases_that_were_kept() -> None:
    lasted = 0
    for number in range(FITTING):
        events, clock_error = timed_history_of(44, number, operations=6)
        if events and exhaustive.linearizable(events, clock_error=clock_error):
            clock = Clock(events)
            operations = clock.numbered(History.of(events).by_key["a"])
            time = Time(clock, leases(operations, clock, clock_error))
            true = _all_true(operations, counted(operations, time), range(events[-1].time + 2))
            assert nx.is_directed_acyclic_graph(true), number
            lasted += sum(true.edges[edge]["step"].rule == "lease" for edge in true.edges)
    assert lasted > FITTING


def _all_true(operations: Sequence[Operation], key: Key, times: Sequence[int] = ()) -> nx.DiGraph[Point]:
    events: list[Point] = [(what, one.invoke.index) for one in operations for what in ("invoke", "end")]
    events += [("time", time) for time in times]
    tokens = {o.token for o in operations if o.outcome == "ok" and o.token is not None} | {-5, 1000}
    moments: list[Point] = [(what, token) for token in tokens for what in ("enter", "exit")] + [NEVER]
    graph: nx.DiGraph[Point] = nx.DiGraph()

    def take(step: Step) -> bool:
        if graph.has_edge(step.before, step.after):
            return False
        try:
            key.check(step)
        except InvalidEdgeError:
            return False
        graph.add_edge(step.before, step.after, step=step)
        return True

    def path(before: Point, after: Point) -> tuple[Step, ...]:
        if not (graph.has_node(before) and graph.has_node(after) and nx.has_path(graph, before, after)):
            return ()
        points = nx.shortest_path(graph, before, after)
        return tuple(graph.edges[one, other]["step"] for one, other in pairwise(points))

    def follow() -> bool:
        """What rests on other edges."""
        found = False
        for operation in operations:
            index = operation.invoke.index
            for since in [(), *filter(None, (path(entered, ("invoke", index)) for entered in moments))]:
                for left in moments:
                    found |= take(Step(left, ("end", index), "leave", since))
        for token in tokens if times else ():
            for since in filter(None, (path(("exit", token), event) for event in events)):
                for after in events:
                    found |= take(Step(("enter", token), after, "lease", since))
        return found

    points = [*events, *moments]
    for rules in (("order", "tokens", "effect", "once", "nobody", "last"), ("counted",)):
        for before in points:
            for after in points:
                for rule in rules:
                    take(Step(before, after, rule))
        while follow():
            pass
    return graph


TWO = "1 acquire a\n1 ok 1\n1 release a 1\n1 ok\n2 acquire a\n2 ok 2\n3 inspect a\n3 ok 2"


@pytest.mark.parametrize(
    ("steps", "words"),
    [
        ([], "a cycle must have 1 to"),
        ([Step(("invoke", 0), ("end", 0), "order")], "proof ends at end 0, not at invoke 0"),
        (
            [Step(("invoke", 0), ("end", 0), "order"), Step(("invoke", 2), ("invoke", 0), "order")],
            "an edge ends at end 0, but the next starts at invoke 2",
        ),
        ([Step(("end", 2), ("end", 2), "once")], "end 2 need not come before end 2 by the rule 'once'"),
        ([Step(("exit", 1), ("exit", 1), "tokens")], "need not come before"),
        ([Step(("end", 0), ("end", 0), "guess")], "unknown rule 'guess'"),
        ([Step(("end", 7), ("end", 7), "order")], "end 7 is not the end of an operation of the key"),
        ([Step(("end", 1), ("end", 1), "once")], "end 1 is not the end of an operation of the key"),
        ([Step(("enter", 9), ("enter", 9), "counted")], "the history has no evidence about enter 9"),
        ([Step(NEVER, NEVER, "last", (Step(NEVER, NEVER, "last"),))], "cannot have supporting edges"),
    ],
)
def test_a_broken_cycle_is_refused(steps: list[Step], words: str) -> None:
    (operations,) = History.of(script.events(TWO)).by_key.values()
    with pytest.raises(InvalidEdgeError, match=re.escape(words)):
        cycles.verify(
            operations, [1, 2], steps, lambda: reference_sweep.count({"": reference_sweep.Lock(operations)})[""]
        )


def _holds(edge: Edge, by_index: dict[int, Operation]) -> bool:
    """Whether one node must come before the other, by the operations that the edge rests on."""
    before, after, on = edge.before, edge.after, [by_index[index] for index in edge.operations]
    tokens = {o.token for o in by_index.values() if o.outcome == "ok" and o.token is not None}
    match before.what, after.what:
        case "invoke", "end":
            return before.of == after.of
        case "end", "invoke":
            return by_index[before.of].end < after.of
        case "end", "end":
            one, other = on
            return one.token == other.token and one.f == other.f and one.outcome == other.outcome == "ok"
        case "enter", "exit":
            return before.of == after.of and before.of in tokens
        case "exit", "enter":
            return before.of < after.of and not [t for t in tokens if before.of < t < after.of]
        case "invoke", ("enter" | "exit"):
            operation = by_index[before.of]
            return (
                operation.token == after.of
                and operation.outcome == "ok"
                and (operation.f == "acquire") == (after.what == "enter")
            )
        case "end", "enter":
            # Nobody had asked.
            acquires = [o for o in by_index.values() if o.f == "acquire"]
            mine = [o for o in acquires if o.outcome == "info" or (o.outcome == "ok" and o.token == after.of)]
            return all(o.index > by_index[before.of].end for o in mine)
        case (("exit" | "end"), "exit"):
            return after.of == OPEN
        case (("enter" | "exit"), "end"):
            shown = by_index[after.of]
            if shown.outcome == "ok" and shown.token == before.of:
                return True
            # Forced: it was open only after the state had been entered.
            return shown in on and (shown.outcome == "fail" or shown.token is None)
    return False


def test_a_picture_shows_every_operation_and_every_edge() -> None:
    (finding,) = findings(script.events(SCRIPTS["refused-while-free"]))
    picture = svg_drawing.draw(finding)
    root = ElementTree.fromstring(picture)
    texts = [text.text or "" for text in root.iter("{http://www.w3.org/2000/svg}text")]
    for operation in finding.operations:
        assert any(f"[{operation.index}]" in text for text in texts)
    for edge in finding.data["cycle"]:
        assert any(edge["because"] in text for text in texts)
    assert not re.search(r"(href|src|url\((?!#))", picture)


def test_a_picture_is_safe_for_any_name() -> None:
    events = script.events("1 acquire <script>&\n1 ok 1\n2 acquire <script>&\n2 ok 1")
    (finding,) = findings(events)
    assert "<script>" not in svg_drawing.draw(finding)
    ElementTree.fromstring(svg_drawing.draw(finding))
    ElementTree.fromstring(svg_drawing.draw(Finding("recovery", checker.Verdict.INVALID, "late")))
