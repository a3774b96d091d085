"""All keys together, dense tokens and leases: against the exhaustive search (see `compare`), by scripts, in words."""

from __future__ import annotations

import random
from pathlib import Path
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

import checker
from checker import verifier
from checker.certificates.write import seal
from checker.columns import claims as column_claims
from checker.explain.finding_messages import FindingBuilder
from checker.history import Event, History
from checker.lock import cross_grant_constraints as together
from checker.lock import dense_tokens
from checker.lock.lease_constraints import TimedOperations
from checker.operations import OPEN
from checker.timeline import Timeline
from checker.verdict import ClaimResult, Verdict
from checker.verifier import Promises
from tests.checker import exhaustive, generate, script
from tests.checker.compare import compare, history_of, leases_accept, timed_history_of, together_accepts
from tests.checker.filed import columns_of
from tests.checker.proofs import certified, write
from tests.checker.samples import sizes
from tests.checker.scripts import EITHER_WAY
from tests.checker.together import TOGETHER
from tests.sampling import first_quick

SAMPLE = 150

SPANNING = checker.Options(tokens_span_keys=True)


def judge(events: list[Event]) -> ClaimResult:
    return checker.check(events, ["linearizable"], checker.Options(tokens_span_keys=True)).claims["linearizable"]


@pytest.mark.parametrize("name", TOGETHER)
def test_what_keys_can_only_do_alone(name: str) -> None:
    text, words = TOGETHER[name]
    events = script.events(text)
    assert exhaustive.linearizable(events)
    assert not exhaustive.linearizable(events, joint=True)
    assert checker.check(events, ["linearizable"]).verdict is Verdict.VALID
    result = judge(events)
    assert [finding.message for finding in result.findings] == [words]
    assert result.numbers == {"keys": 2, "violations": 1}


def test_two_grants_in_the_wrong_order_are_a_cycle() -> None:
    (finding,) = judge(script.events(TOGETHER["a larger token was granted first"][0])).findings
    cycle = finding.data["cycle"]
    assert [edge["before"] for edge in cycle] == ["enter 1", "enter 2", "end of [0]", "invoke of [2]"]
    assert [edge["after"] for edge in cycle] == ["enter 2", "end of [0]", "invoke of [2]", "enter 1"]


@pytest.mark.slow
@sizes(50, SAMPLE)
def test_many_keys_agree_with_the_exhaustive_search(histories: int) -> None:
    verdicts = [0, 0]
    for number in range(histories):
        rng = random.Random(number)
        events = generate.crowded(rng, rng.choice(["ab", "abc", "abcd"]))
        verdict = together.decide(History.of(events).by_key)
        assert not isinstance(verdict, together.Undecided)
        fits = isinstance(verdict, together.Linearization)
        assert exhaustive.linearizable(events, joint=True) is fits, number
        verdicts[fits] += 1
    assert min(verdicts) > histories / 15


def test_ways_to_use_unknown_acquires_are_told_apart() -> None:
    """As the last script above, but an unknown acquire of b explains [5] at the price of being used up."""
    text, _ = TOGETHER["what somebody saw of one key decides about another"]
    helped = f"8 acquire b\n8 info\n{text}"
    assert exhaustive.linearizable(script.events(helped), joint=True)
    found = together.decide(History.of(script.events(helped)).by_key)
    assert isinstance(found, together.Linearization)
    assert found.cases == 3
    events = script.events(EITHER_WAY)
    assert checker.check(events, ["linearizable"]).verdict is Verdict.VALID
    assert not exhaustive.linearizable(events, joint=True)
    result = judge(events)
    assert result.verdict is Verdict.INVALID
    assert result.findings[0].data["cycle"] == []
    assert "in all 3 ways to assign the acquires of unknown outcome" in result.findings[0].message


def test_a_later_grant_hides_no_conflict_between_earlier_tokens() -> None:
    events = script.events(f"{EITHER_WAY}\n90 acquire z\n90 ok 99")
    assert not exhaustive.linearizable(events, joint=True)
    assert judge(events).verdict is Verdict.INVALID


@pytest.mark.parametrize("is_in_time", [True, False])
def test_a_dense_token_explains_no_refusal_before_its_acquire(is_in_time: bool) -> None:
    unknown, refusal = "2 acquire a\n2 info\n", "3 acquire a\n3 fail held\n"
    text = "1 acquire a\n1 ok 1\n1 release a 1\n1 ok\n" + (unknown + refusal if is_in_time else refusal + unknown)
    assert (dense_tokens.decide(History.of(script.events(text)).operations) is None) is is_in_time


@pytest.mark.slow
def test_columns_find_the_same_in_the_same_words() -> None:
    refused = 0
    for number in range(2 * SAMPLE):
        events = history_of(51, number)
        if events:
            narrator = FindingBuilder(Timeline.of(events))
            found = column_claims.check_linearizable(columns_of(events), narrator, tokens_span_keys=True)
            assert found == judge(events), number
            refused += "together" in str(found.findings)
    assert refused > 3


def test_it_gives_up_after_so_many_cases(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(together, "CASES_MAX", 0)
    result = judge(script.events("1 acquire a\n1 ok 1\n2 acquire b\n2 ok 2"))
    assert result.verdict is Verdict.UNKNOWN
    assert "one token order" in result.findings[0].message


_before_all = dense_tokens._Dense._before_all
_latest_enter = TimedOperations.latest_enter


def _longer(timed: TimedOperations) -> TimedOperations:
    leases = {
        token: lease._replace(ends=tuple((begins, 4 * length // 3) for begins, length in lease.ends))
        for token, lease in timed.leases.items()
    }
    return replace(timed, leases=leases)


WRONG: dict[str, tuple[Any, str, Any, str]] = {
    "keys don't heed each other": (together._Search, "_lowered", lambda *_: None, "leases"),
    "leases are as long as asked, whatever the clocks": (
        TimedOperations,
        "latest_enter",
        lambda self, token, left: _latest_enter(_longer(self), token, left),
        "leases",
    ),
    "leases last no time": (TimedOperations, "latest_enter", lambda *_: OPEN, "leases"),
    "gaps are no grants": (dense_tokens, "_filled", lambda facts: iter(facts.token_evidence), "dense"),
    "nobody was granted anything before the first": (
        dense_tokens._Dense,
        "_before_all",
        lambda self, reach, count, found: None if count else _before_all(self, reach, count, found),
        "dense",
    ),
}


@pytest.mark.parametrize("wrong", first_quick(WRONG, 4))
def test_the_comparison_notices_what_is_wrong(monkeypatch: pytest.MonkeyPatch, wrong: str) -> None:
    owner, name, replacement, way = WRONG[wrong]
    monkeypatch.setattr(owner, name, replacement)
    disagreements = (which for number in range(200) for which in compare(1, seed=7, first=number).disagreements)
    assert any(which.split()[1] == way for which in disagreements)


def test_whoever_knows_less_refuses_less() -> None:
    """All keys together refuse what one refuses; so do dense tokens and leases."""
    for number in range(SAMPLE):
        events = history_of(52, number)
        if events and not exhaustive.linearizable(events):
            assert not together_accepts(History.of(events))
            assert not exhaustive.linearizable(events, dense=True)
            assert not leases_accept(History.of(events), 0.0)


@pytest.mark.slow
def test_certificates_prove_what_all_keys_did(tmp_path: Path) -> None:
    found: dict[str, int] = {}
    scripts = [script.events(text) for text, _ in TOGETHER.values()]
    for events in [*scripts, *(history_of(61, number) for number in range(SAMPLE))]:
        if not events:
            continue
        path = write(tmp_path / "history.jsonl", events)
        certificate = certified(path, SPANNING, ("linearizable",))
        verdict = "valid" if exhaustive.linearizable(events, joint=True) else "invalid"
        assert verifier.verify(path, certificate) == {"linearizable": verdict}
        between = verdict == "invalid" and certificate.proofs["linearizable"].key is None
        found["between keys" if between else verdict] = found.get("between keys" if between else verdict, 0) + 1
    assert min(found[kind] for kind in ("valid", "invalid", "between keys")) > 3


def test_a_certificate_of_each_key_proves_nothing_of_all_together(tmp_path: Path) -> None:
    path = write(tmp_path / "history.jsonl", script.events(TOGETHER["a larger token was granted first"][0]))
    alone = certified(path, claims=("linearizable",))
    assert verifier.verify(path, alone) == {"linearizable": "valid"}
    with pytest.raises(verifier.Rejected, match="token 2 was granted before token 1"):
        verifier.verify(path, seal(msgspec.structs.replace(alone, promises=Promises(tokens_span_keys=True))))
    refused = certified(path, SPANNING, ("linearizable",))
    with pytest.raises(verifier.Rejected, match="share no token order"):
        verifier.verify(path, seal(msgspec.structs.replace(refused, promises=Promises())))


def test_tokens_without_gaps() -> None:
    """Token 3 was granted to somebody in between, which only [4] can have been, and that came too late."""
    text = "1 acquire a\n1 ok 2\n2 acquire a\n2 ok 4\n3 acquire a\n3 info"
    options = checker.Options(tokens_dense=True)
    assert checker.check(script.events(text), ["linearizable"]).verdict is Verdict.VALID
    (finding,) = checker.check(script.events(text), ["linearizable"], options).claims["linearizable"].findings
    assert finding.message.startswith("key 'a', with consecutive tokens: there is no instant at which token 3 can")
    in_time = "3 acquire a\n3 info\n1 acquire a\n1 ok 2\n2 acquire a\n2 ok 4"
    assert checker.check(script.events(in_time), ["linearizable"], options).verdict is Verdict.VALID


@pytest.mark.slow
def test_tokens_without_gaps_over_all_keys() -> None:
    """Refused only for what is impossible; an unknown acquire of any key may have taken a number."""
    options = checker.Options(tokens_span_keys=True, tokens_dense=True)
    refused = 0
    for number in range(2 * SAMPLE):
        events = history_of(53, number)
        if events and len(History.of(events).by_key) > 1:
            verdict = checker.check(events, ["linearizable"], options).verdict
            if exhaustive.linearizable(events, joint=True, dense=True):
                assert verdict is Verdict.VALID, number
            refused += verdict is Verdict.INVALID
    assert refused > 10
    text = "1 acquire a\n1 ok 1\n2 acquire b\n2 ok 4\n3 acquire b\n3 info"
    (finding,) = checker.check(script.events(text), ["linearizable"], options).claims["linearizable"].findings
    assert finding.message.splitlines()[0] == (
        "all keys together, with consecutive tokens: token 4 implies 2 grants that no successful acquire received,"
        " but only 0 acquires of unknown outcome had been invoked"
    )


def test_the_claim_leases_is_exact() -> None:
    """Where the leases alone are at odds with a history, some finding says so, and only there."""
    early = 0
    for number in range(2 * SAMPLE):
        events, clock_error = timed_history_of(9, number)
        if events and exhaustive.linearizable(events):
            options = checker.Options(clock_error=clock_error)
            result = checker.check(events, ["leases"], options).claims["leases"]
            kept = exhaustive.linearizable(events, clock_error=clock_error)
            assert (result.verdict in (Verdict.VALID, Verdict.NOT_JUDGED)) is kept, number
            early += not kept
    assert early > 10


def test_leases_that_several_operations_show_to_be_lost() -> None:
    """Token 1 was renewed, so it held until 3.5 s; but token 2 was granted by 2.5 s."""
    text = (
        "1 acquire a lease_ms=2000\n1 ok 1\n@ 1.5\n1 renew a 1 lease_ms=2000\n1 ok\n@ 2.4\n2 acquire a\n@ 2.5\n2 ok 2"
    )
    events = script.events(text)
    (finding,) = checker.check(events, ["leases"]).claims["leases"].findings
    assert finding.message.splitlines()[0] == (
        "key 'a': these operations together show that a grant was lost before its lease could have expired"
    )
    assert finding.data["tokens"] == [1, 2]
    inject = '{"fault": "clock-1", "action": "inject", "targets": ["n1"], "breaks": ["clock_error"]}'
    broken = checker.check(script.events(f"nemesis clock {inject}\n{text}"), ["leases"])
    assert broken.verdict is Verdict.UNKNOWN
    assert "a fault exceeded the assumed clock error" in broken.claims["leases"].findings[0].message
