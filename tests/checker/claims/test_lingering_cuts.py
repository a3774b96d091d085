"""A call that begins after a long cut, whose messages TCP has yet to repeat."""

import pytest

from tests.checker.claims.timed_lines import LEADER, SESSION, USED, acquire, apart, check, fault, final, release


def verdicts(*, node="n1", cut_s=80, began_s=110, took_s=60, more=()):
    """The cut heals at 100 s, and then a call through n1 hangs."""
    others = " ".join(sorted({"n1", "n2", "n3"} - {node}))
    lines = [LEADER, *USED, *fault("partition", node, 100 - cut_s, 100, cuts=apart(node, others)), *more]
    lines += acquire(began_s, 1, f"info no answer within {took_s} s", took=took_s)
    lines += final(400) + acquire(401, 2) + release(402, 2)
    return [check(claim, lines, 3, **SESSION).claims[claim].verdict for claim in ("available", "timely")]


@pytest.mark.parametrize(("began_s", "took_s"), [(110, 60), (185, 20)])
def test_a_hang_at_a_node_that_may_not_have_rejoined_has_no_verdict(began_s, took_s):
    assert verdicts(began_s=began_s, took_s=took_s) == ["unknown", "valid"]


@pytest.mark.parametrize(
    "change",
    [{"node": "n3"}, {"cut_s": 5}, {"began_s": 215}, {"took_s": 150}, {"more": acquire(105, 1) + release(106, 1)}],
    ids=["another node", "short cut", "after the bound", "beyond the bound", "node has served"],
)
def test_any_other_hang_is_a_violation(change):
    assert verdicts(**change) == ["invalid", "invalid"]
