"""A majority that needs a returning node owes service if its quorum is declared, or has been seen, to be fixed."""

from dataclasses import replace

import pytest

from checker.faults.threats import UNKNOWN_QUORUM
from tests.checker.service.outage_table import PROMISES, Recorder, judged


def swaps(*kinds, stalls=True, settled=False):
    """n3, n2 and n3 again leave in turn, each before the last one returns. The last swap may stall for good."""
    recorder = Recorder()
    recorder.nemesis(0, "phase", name="main", clients=4, nodes=3)
    recorder.nemesis(0, "leader", node="n1", term=1)
    last_s = 10 * len(kinds)
    for place, kind in enumerate(kinds, 1):
        returns_s = 10 * place + (5 if settled else 11)
        recorder.fault(
            kind,
            "n3" if (len(kinds) - place) % 2 == 0 else "n2",
            10 * place,
            last_s + 60 if 10 * place == last_s else returns_s,
        )
    for at_s in range(last_s + 55):
        answers = {"acquire": "info timeout"} if stalls and at_s >= last_s else {}
        recorder.turn(at_s + 0.2, 0, f"a{at_s}", answers)
        if settled and at_s % 10 > 5:
            recorder.turn(at_s + 0.3, 1, f"b{at_s}", answers)
    if stalls:
        recorder.nemesis(last_s + 25, "no-failover", ms=22_000, nodes=["n3"], kind=kinds[-1], after_swap=True)
    recorder.nemesis(last_s + 61, "ready", seconds=0.1)
    recorder.turn(last_s + 62, 0, "last", {})
    return recorder.events()


@pytest.mark.parametrize(
    ("events", "quorum", "expected"),
    [
        (swaps("pause", "kill"), None, UNKNOWN_QUORUM),
        (swaps("pause", "kill"), "fixed", "invalid"),
        (swaps("pause", "kill"), "shrinks", "valid"),
        (swaps("kill", "pause", "kill"), None, "invalid"),
        (swaps("kill", "stop", "kill"), None, UNKNOWN_QUORUM),
        (swaps("kill", "pause", "kill", stalls=False), None, "valid"),
        (swaps("pause", "kill", settled=True), None, "invalid"),
        (swaps("pause", "kill", settled=True), "shrinks", "invalid"),
    ],
    ids=[
        "first",
        "fixed",
        "shrinks",
        "served before",
        "served after a stop",
        "no stall",
        "rejoined",
        "rejoined shrinks",
    ],
)
def test_a_stall_after_a_swap(events, quorum, expected):
    results = judged(events, "search", replace(PROMISES, quorum=quorum))
    doubts = {finding.data["kind"] for result in results.claims.values() for finding in result.findings}
    assert (doubts if results.verdict == "unknown" else {results.verdict}) == {expected}
