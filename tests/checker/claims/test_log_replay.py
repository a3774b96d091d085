"""The committed log, judged by the rules of a lock."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from checker import Applied, Event, Evidence, Options, Proposal, Verdict, check
from checker.committed_log import EXPIRED, EXPIRED_NOTHING, RELEASED
from checker.verdict import ClaimResult
from tests.checker.logged import logged

MS = 1_000_000


def entry(index: int, command: str, result: str, at: int, *, life: int = 1) -> Applied:
    """`Grant a 500`, `Release a` or `Expire a 1`, at a time in ms."""
    verb, key, *number = command.split()
    token = int(result.split()[1]) if result.startswith("Granted") else None
    lease = int(number[0]) if verb == "Grant" else None
    expires = int(number[0]) if verb == "Expire" else None
    return Applied(life, index, command, result, key, token, 1, at * MS, lease, expires)


def judged(
    log: Sequence[Applied],
    *,
    late_s_max: float | None = None,
    fault: tuple[int, int] | None = None,
    breaks: bool = False,
    rate: float = 2,
    target: str = "n1",
) -> ClaimResult:
    """Beside the log, the history has one acquire at 100 ms, which is entry 1."""
    events = [Event(0, 100 * MS, 0, "invoke", "acquire", "a", {"lease_ms": 500, "wait_ms": 0})]
    events.append(Event(1, 120 * MS, 0, "ok", "acquire", "a", {"token": 1}))
    for at, action in zip(fault or (), ("injected", "healed"), strict=False):
        value = {"fault": "f1", "action": action, "targets": [target], "evidence": "seen"}
        value |= {"breaks": ["clock_error"], "detail": {"clock": "lease", "rate": rate}} if breaks else {}
        events.append(Event(len(events), at * MS, "nemesis", "info", "clock", None, value))
    evidence = Evidence({"n1": log}, (), [Proposal(1, 1, 0)])
    options = Options(evidence=evidence, clock_error=0.01, late_s_max=late_s_max)
    return check(events, ["agreement"], options).claims["agreement"]


FIRST = entry(1, "Grant a 500", "Granted 1", 110)


@pytest.mark.parametrize(
    "after",
    [
        [entry(2, "Release a", "Released", 200), entry(3, "Grant a 500", "Granted 2", 210)],
        [entry(2, "Expire a 1", "Expired", 611), entry(3, "Grant a 500", "Granted 2", 612)],
        [entry(2, "Grant a 500", "GrantRejected", 200), entry(3, "Release a", "Released", 300)],
        [entry(2, "Release a", "Released", 200), entry(3, "Expire a 1", "Expired nothing", 611)],
        [entry(2, "Release a", "Released", 200), entry(3, "Release a", "NotFound", 211)],
        # What a hole may hide.
        [entry(3, "Grant a 500", "Granted 2", 210), entry(4, "Release a", "Released", 230)],
        [entry(3, "Release a", "NotFound", 210)],
    ],
)
def test_a_log_that_keeps_the_rules_is_valid(after: list[Applied]) -> None:
    result = judged([FIRST, *after])
    assert (result.verdict, result.findings) == (Verdict.VALID, ())


@pytest.mark.parametrize(
    ("kind", "after", "words"),
    [
        ("granted-while-held", [entry(2, "Grant a 500", "Granted 2", 200)], "token 2 was granted while token 1 held"),
        ("expired-another", [entry(2, "Expire a 7", "Expired", 700)], "lease of token 7 expired, but token 1 lost"),
        ("expired-early", [entry(2, "Expire a 1", "Expired", 400)], "expired 0.195 s earlier than its lease of 500 ms"),
        ("not-expired", [entry(2, "Expire a 1", "Expired nothing", 700)], "kept holding"),
        ("not-found-while-held", [entry(2, "Release a", "NotFound", 200)], "while token 1 held the key"),
        ("refused-while-free", [entry(2, "Grant b 500", "GrantRejected", 200)], "while the key was free"),
        ("released-while-free", [entry(2, "Release b", "Released", 200)], "while the key was free"),
        ("expired-while-free", [entry(2, "Expire b 9", "Expired", 200)], "while the key was free"),
    ],
)  # fmt: skip
def test_an_entry_that_breaks_a_rule_is_told_with_its_time_and_the_nodes_life(
    kind: str, after: list[Applied], words: str
) -> None:
    result = judged([FIRST, *after], fault=(150, 900))
    assert result.verdict is Verdict.INVALID
    (finding,) = result.findings
    assert finding.data["kind"] == kind
    headline, *lines = finding.message.splitlines()
    assert words in headline
    assert f"applied by n1 in incarnation 1, by {(after[0].at or 0) / 1e9:.3f} s" in finding.message
    assert (finding.faults != ()) == any("faults active: clock of n1 (f1" in line for line in lines)


def test_a_lease_does_not_begin_before_the_key_is_free() -> None:
    """The waiter asked at 100 ms; the holder before it gave the key back at 300 ms at the earliest."""
    events = [
        Event(0, 50 * MS, 1, "invoke", "acquire", "a", {"lease_ms": 5000, "wait_ms": 0}),
        Event(1, 60 * MS, 1, "ok", "acquire", "a", {"token": 1}),
        Event(2, 100 * MS, 2, "invoke", "acquire", "a", {"lease_ms": 500, "wait_ms": 900}),
        Event(3, 300 * MS, 1, "invoke", "release", "a", {"token": 1}),
        Event(4, 310 * MS, 1, "ok", "release", "a"),
        Event(5, 320 * MS, 2, "ok", "acquire", "a", {"token": 2}),
    ]
    log = [entry(1, "Grant a 5000", "Granted 1", 55), entry(2, "Release a", "Released", 305)]
    log += [entry(3, "Grant a 500", "Granted 2", 306), entry(4, "Expire a 2", "Expired", 700)]
    proposals = [Proposal(1, 1, 0), Proposal(2, 1, 3), Proposal(3, 1, 2)]
    result = check(events, ["agreement"], Options(evidence=Evidence({"n1": log}, (), proposals)))
    assert result.claims["agreement"].findings[0].data["kind"] == "expired-early"


def test_a_late_expiry_is_one_where_it_is_bounded_and_no_fault_was_active() -> None:
    log = [FIRST, entry(2, "Expire a 1", "Expired", 2_700)]
    assert judged(log).verdict is Verdict.VALID
    assert judged(log, late_s_max=3).verdict is Verdict.VALID
    assert judged(log, late_s_max=2, fault=(500, 900)).verdict is Verdict.VALID
    result = judged(log, late_s_max=2)
    assert result.findings[0].data["kind"] == "expired-late"


def test_a_clock_that_broke_its_bound_excuses_an_early_expiry() -> None:
    log = [FIRST, entry(2, "Expire a 1", "Expired", 400)]
    assert judged(log, fault=(150, 900), breaks=True).verdict is Verdict.VALID
    assert judged(log, fault=(150, 900), breaks=True, rate=0.1).verdict is Verdict.INVALID, "it ran slow"
    assert judged(log, fault=(150, 380), breaks=True, rate=0.1).verdict is Verdict.VALID, "it was set right"


def test_logs_of_a_correct_service_keep_the_rules() -> None:
    for seed in range(300):
        one = logged(seed)
        result = check(one.events, ["agreement"], Options(evidence=one.evidence)).claims["agreement"]
        assert result.verdict is Verdict.VALID, (seed, result.findings)


@pytest.mark.parametrize(("target", "verdict"), [("n1", Verdict.VALID), ("client-5", Verdict.INVALID)])
def test_only_a_servers_fault_explains_a_late_expiry(target, verdict):
    log = [FIRST, entry(2, "Expire a 1", EXPIRED, 9000)]
    assert judged(log, late_s_max=1, fault=(200, 300), target=target).verdict is verdict


@pytest.mark.parametrize(
    ("command", "result"), [("Release a", RELEASED), ("Expire a 7", EXPIRED), ("Expire a 1", EXPIRED_NOTHING)]
)
def test_a_keys_state_is_unknown_after_a_hole_in_the_log(command, result):
    assert judged([FIRST, entry(3, command, result, 200)]).verdict is Verdict.VALID


@pytest.mark.parametrize(("token", "verdict"), [(1, Verdict.INVALID), (7, Verdict.VALID)])
def test_only_the_expiry_of_another_token_may_end_nothing(token, verdict):
    assert judged([FIRST, entry(2, f"Expire a {token}", EXPIRED_NOTHING, 900)]).verdict is verdict


def test_a_slow_clock_that_is_never_put_right_ends_no_lease_early():
    log = [FIRST, entry(2, "Expire a 1", EXPIRED, 300)]
    assert judged(log, fault=(200,), breaks=True, rate=0.5).verdict is Verdict.INVALID


def test_a_probe_of_the_replicas_does_not_replace_their_logs():
    probe = Event(0, 0, "nemesis", "info", "replicas", None, {"readings": []})
    evidence = Evidence({"n1": [FIRST, entry(2, "Grant a 500", "Granted 2", 120)]}, ())
    assert check([probe], ["agreement"], Options(evidence=evidence)).violated
