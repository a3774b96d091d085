"""The claims `progress` and `order`, on histories made by hand."""

from __future__ import annotations

from typing import Any

import pytest

from checker import Event, Promises, Verdict, check
from tests.checker.claims.node_calls import Script, silent


def test_a_majority_that_serves_nobody_is_a_violation() -> None:
    result = silent(["n1", "n2", "n3"]).check("progress")
    assert result.verdict is Verdict.INVALID
    assert "for 13.400 s no client was served, although n1, n2, n3 were alive" in result.findings[0].message
    assert silent(["n1", "n2", "n3"]).check("progress", progress_s_max=14).verdict is Verdict.VALID


def test_a_leader_that_is_heard_and_hears_nobody_leaves_a_majority() -> None:
    script = silent(["n1", "n2", "n3"])
    script.fault("partition", 0.6, 19, ["n1"], [["n2", "n1"], ["n3", "n1"]])
    result = script.check("progress")
    assert result.verdict is Verdict.INVALID
    assert "though n2, n3 were alive" in result.findings[0].message
    assert "faults active: partition of n1" in result.findings[0].message


@pytest.mark.parametrize(
    ("asked", "faults"),
    [
        (["n1"], []),  # the others were not asked
        (["n1", "n2", "n3"], [("kill", ["n1", "n2"], ())]),
        (["n1", "n2", "n3"], [("partition", ["n1"], [["n1", "n2"], ["n2", "n3"], ["n3", "n1"]])]),
        (["n1", "n2", "n3"], [("disk-slow", ["n1"], ())]),
        (["n1", "n2", "n3"], [("client-pause", ["client-1"], ())]),
        (["n1", "n2", "n3"], [("client-partition", ["n1", "n2"], ())]),
    ],
)
def test_nothing_is_demanded_without_a_majority_that_is_asked(asked: list[str], faults: list[Any]) -> None:
    script = silent(asked)
    for kind, targets, cuts in faults:
        script.fault(kind, 0.6, 19, targets, cuts)
    assert script.check("progress").verdict is Verdict.VALID


@pytest.mark.parametrize(("clock", "verdict"), [("monotonic", Verdict.INVALID), ("wall", Verdict.VALID)])
def test_a_wall_clock_jump_excuses_only_a_lock_that_follows_that_clock(clock: Any, verdict: Verdict) -> None:
    script = silent(["n1", "n2", "n3"])
    script.fault("clock", 7, 8, ["n2"], clock="wall", jump=-5 * 10**9)
    assert script.check("progress", promises=Promises(clock=clock)).verdict is verdict


def test_each_change_of_the_faults_gives_time_anew_and_an_answer_ends_the_silence() -> None:
    script = silent(["n1", "n2", "n3"])
    script.fault("kill", 7, 7.5, ["n1"])
    assert script.check("progress").verdict is Verdict.VALID
    script = silent(["n1", "n2", "n3"])
    script.call("n2", "acquire", 7, 7.1, "fail", "held")
    assert script.check("progress").verdict is Verdict.VALID


def test_who_waits_for_a_lock_that_is_held_is_not_ignored() -> None:
    script = Script()
    for node in ("n1", "n2", "n3"):
        script.call(node, "acquire", 1, 15, "fail", "timeout", wait_s=14)
        script.call(node, "acquire", 1, 15.5, "info", "timeout", wait_s=14)
    assert script.check("progress").verdict is Verdict.VALID


@pytest.mark.parametrize("kind", ["partition", "kill", "pause"])
@pytest.mark.parametrize(
    ("quorum", "second", "rejoins", "violated"),
    [
        (None, "n2", False, True),
        ("fixed", "n2", False, True),
        ("shrinks", "n2", False, False),
        ("shrinks", "n2", True, True),
        ("shrinks", "n3", False, True),  # the group has not changed
        ("shrinks", None, False, True),  # all nodes are back
    ],
)
def test_only_a_shrinking_quorum_may_stall_and_only_for_a_node_that_has_not_rejoined(
    kind: str, quorum: Any, second: str | None, rejoins: bool, violated: bool
) -> None:
    nodes = ["n1", "n2", "n3"]
    script = silent(nodes, 4, 18)
    for node, start, end in [("n3", 1, 2), *([(second, 3, 19)] if second else [])]:
        cuts = [[node, other] for other in nodes if other != node and kind == "partition"]
        script.fault(kind, start, end, [node], cuts)
    script.call("n3" if rejoins else "n1", "acquire", 2.2, 2.4, "ok")
    result = script.check("progress", promises=Promises(quorum=quorum), nodes=3)
    assert (result.verdict is Verdict.INVALID) == violated
    assert bool(result.exempted) != violated


# ---- order


def queue(first: tuple[float, float, str, int | None], second: tuple[float, float, int]) -> Script:
    script = Script()
    start, end, type, token = first
    script.call("n1", "acquire", start, end, type, None if type == "ok" else "timeout", token=token, wait_s=end - start)
    script.call("n2", "acquire", second[0], second[1], "ok", token=second[2], wait_s=9)
    return script


@pytest.mark.parametrize(
    ("first", "second", "verdict"),
    [
        ((1, 6, "ok", 3), (3, 4, 2), Verdict.INVALID),
        ((1, 6, "ok", 3), (1.9, 4, 2), Verdict.VALID),  # sent at about the same time
        ((1, 6, "ok", 2), (3, 7, 3), Verdict.VALID),
        ((1, 6, "fail", None), (3, 4, 2), Verdict.INVALID),
        ((1, 6, "fail", None), (3, 6.1, 2), Verdict.VALID),  # the first had gone
        ((1, 6, "info", None), (3, 4, 2), Verdict.VALID),  # nobody knows where it went
    ],
)
def test_who_waits_is_not_overtaken(first: Any, second: Any, verdict: Verdict) -> None:
    result = queue(first, second).check("order")
    assert result.verdict is verdict
    if verdict is Verdict.INVALID:
        assert "a waiter was overtaken by one that asked 2.000 s later" in result.findings[0].message


def test_a_queue_may_be_lost_with_its_leader_or_by_a_fault() -> None:
    script = queue((1, 6, "ok", 3), (3, 4, 2))
    script.leader(0.5, "n1", 1)
    script.leader(2, "n2", 2)
    assert script.check("order").verdict is Verdict.VALID
    script = queue((1, 6, "ok", 3), (3, 4, 2))
    script.fault("partition", 2, 2.5, ["n1"], [["n1", "n2"]])
    assert script.check("order").verdict is Verdict.VALID


def test_a_fault_that_was_begun_and_skipped_excuses_as_well() -> None:
    for claim, script in (("order", queue((1, 6, "ok", 3), (3, 4, 2))), ("progress", silent(["n1", "n2", "n3"]))):
        assert script.check(claim).verdict is Verdict.INVALID
        script.fault("kill", 2, 13, ["n1", "n2"], outcome="skipped")
        assert script.check(claim).verdict is not Verdict.INVALID


def test_order_is_judged_only_where_it_is_promised() -> None:
    script = queue((1, 6, "ok", 3), (3, 4, 2))
    events = [Event(0, 0, 1, "invoke", "inspect", "k")]
    assert check(events, ["order"]).claims["order"].verdict is Verdict.NOT_PROMISED
    assert script.check("order").verdict is Verdict.INVALID
