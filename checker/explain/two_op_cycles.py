"""Cycles for the two-operation findings of `fencing`, `mutual-exclusion` and `leases`."""

from __future__ import annotations

from typing import Any

from checker.explain.linearizability_cycles import Edge, Node
from checker.operations import Operation


def duplicate_token(one: Operation, other: Operation) -> list[dict[str, Any]]:
    """Return the cycle for two grants of one token: each would have to precede the other."""
    first, second = Node("end", one.index), Node("end", other.index)
    because = f"both acquired token {one.token}, which can happen only once"
    rests_on = (one.index, other.index)
    return _plain(Edge(first, second, because, rests_on, "once"), Edge(second, first, because, rests_on, "once"))


def out_of_order(first: Operation, second: Operation) -> list[dict[str, Any]]:
    """Return the precedence cycle for two grants: `first` ended before `second` began, but has the larger token."""
    larger, smaller = Node("enter", first.token or 0), Node("enter", second.token or 0)
    end, begin = Node("end", first.index), Node("invoke", second.index)
    before = f"[{first.index}] had ended when [{second.index}] began"
    rule = "tokens" if first.key == second.key else "grants"
    return _plain(
        Edge(smaller, larger, f"token {second.token} is smaller than {first.token}", (), rule),
        Edge(larger, end, f"[{first.index}] was granted {first.token}", (first.index,), "effect"),
        Edge(end, begin, before, (first.index, second.index), "order"),
        Edge(begin, smaller, f"[{second.index}] asked for {second.token}", (second.index,), "effect"),
    )


def too_early(grant: Operation, observation: Operation, shown_before: Operation | None = None) -> list[dict[str, Any]]:
    """Return the precedence cycle for a grant that ended before its lease could expire.

    `observation` is the operation that shows the grant had ended. `shown_before`, if given, is an operation that
    returned a smaller token; the lease cannot have begun before that operation was invoked.
    """
    token = grant.token or 0
    enter, left, end = Node("enter", token), Node("exit", token), Node("end", observation.index)
    rests_on = (grant.index, observation.index)
    if observation.outcome == "ok" and observation.token is not None:
        later = Node("enter", observation.token)
        ended = [
            Edge(left, later, f"token {token} is smaller than {observation.token}", (), "tokens"),
            Edge(later, end, f"[{observation.index}] shows {observation.token}", (observation.index,), "effect"),
        ]
    else:
        granted, begin = Node("end", grant.index), Node("invoke", observation.index)
        since = (
            Edge(enter, granted, f"[{grant.index}] was granted {token}", (grant.index,), "effect"),
            Edge(granted, begin, f"[{grant.index}] had ended when [{observation.index}] began", rests_on, "order"),
        )
        ended = [Edge(left, end, f"[{observation.index}] saw that the grant had ended", rests_on, "leave", since)]
    first, shown = grant, [Edge(Node("invoke", grant.index), enter, f"[{grant.index}] asked", (grant.index,), "effect")]
    if shown_before is not None and shown_before.invoke.time > grant.invoke.time:
        first, earlier = shown_before, shown_before.token or 0
        before = Node("enter" if shown_before.f == "acquire" else "exit", earlier)
        shown = [
            Edge(Node("invoke", first.index), before, f"[{first.index}] shows {earlier}", (first.index,), "effect"),
            Edge(before, enter, f"token {earlier} is smaller than {token}", (), "tokens"),
        ]
    because = f"token {token} had ended before {end.describe()}, and its lease must have expired"
    cited = tuple(sorted({grant.index, observation.index, first.index}))
    return _plain(Edge(enter, Node("invoke", first.index), because, cited, "lease", tuple(ended)), *shown)


def _plain(*edges: Edge) -> list[dict[str, Any]]:
    return [edge.to_dict() for edge in edges]
