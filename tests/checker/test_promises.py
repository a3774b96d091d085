"""What a lock promises, and histories of locks without tokens."""

import pytest

import checker
from checker import History, HistoryError, Promises, Verdict
from checker.promises import PromiseError
from tests.checker import script


def test_promises_come_from_plain_values_and_go_back() -> None:
    said = {"tokens": "per-key", "lease": "session", "survives": ["restart", "minority"], "fair": True}
    said |= {"permits": 3, "shared": False}
    assert Promises.of(said) == Promises("per-key", "session", ("restart", "minority"), fair=True, permits=3)
    assert Promises.of(said).to_dict() == said
    assert Promises.of({}) == Promises()


@pytest.mark.parametrize(
    ("said", "problem"),
    [
        ({"tokens": "some"}, "tokens is 'some'; expected one of none, per-key, all-keys"),
        ({"lease": "long"}, "lease is 'long'; expected one of ends, renewed, session, never"),
        ({"survives": ["war"]}, "survives is 'war'; expected one of restart, failover, minority"),
        ({"survives": "restart"}, r"expected a list, such as \[restart\]"),
        ({"fair": "yes"}, "fair is 'yes'; expected true or false"),
        ({"shared": 1}, "shared is 1; expected true or false"),
        ({"permits": 0}, "permits is 0; expected a whole number from 1 to 1000"),
        (
            {"permits": 2, "shared": True},
            "a lock is either a semaphore",
        ),
        ({"fast": True}, "unknown promise 'fast'; expected one of tokens, lease, survives, fair"),
    ],
)
def test_what_is_no_promise_is_refused(said: dict[str, object], problem: str) -> None:
    with pytest.raises(PromiseError, match=problem):
        Promises.of(said)


BARE = "1 acquire a\n1 ok\n1 release a\n1 ok"


def test_claims_about_tokens_are_not_promised_by_a_lock_without_any() -> None:
    results = checker.check(script.events(BARE), ["fencing", "linearizable", "resource", "beliefs"])
    assert results.claims["resource"].verdict is Verdict.NOT_PROMISED
    assert results.claims["fencing"].verdict is Verdict.NOT_PROMISED
    assert results.claims["linearizable"].verdict is Verdict.NOT_PROMISED
    assert results.verdict is Verdict.VALID


def test_what_was_not_promised_is_no_pass() -> None:
    results = checker.check(script.events(BARE), ["fencing"])
    assert (results.verdict, results.exit_code) == (Verdict.UNKNOWN, 2)


def test_a_grant_without_a_promised_token_violates_fencing() -> None:
    mixed = script.events("1 acquire a\n1 ok 1\n2 acquire b\n2 ok")
    results = checker.check(mixed, ["fencing", "linearizable"], checker.Options(promises=Promises("per-key")))
    assert results.violated == ("fencing",)
    assert checker.check(mixed, ["fencing", "linearizable"]).verdict is Verdict.UNKNOWN


def test_who_was_granted_a_token_must_name_it() -> None:
    with pytest.raises(HistoryError, match="line 3: 'release' must name a whole number as its token"):
        History.of(script.events("1 acquire a\n1 ok 1\n1 release a\n1 ok"))


def test_a_library_may_tell_of_a_lost_lock_at_any_time() -> None:
    events = script.events("1 acquire a\n1 ok\n1 release a\n1 ok")
    notice = checker.Event(3, events[2].time, 1, "info", "lost", "a")
    moved = [*events[:3], notice, checker.Event(4, events[3].time, 1, "ok", "release", "a")]
    operations = History.of(moved).operations
    assert [(one.f, one.outcome, one.end) for one in operations] == [
        ("acquire", "ok", 1),
        ("release", "ok", 4),
        ("lost", "ok", 3),
    ]
