"""Which request is blamed for a violation, and which well-known mistake its evidence matches."""

import re
from pathlib import Path

import pytest

from fencepost.results.diagnosis import clusters, culprit, mistakes
from fencepost.results.lock_test import Mistake
from tests.docs.markdown import DOCS
from tests.fencepost.locktest.constructed_runs import EXPIRED, STUCK, blame, fault, grant, refused

OVERLAPS = {
    "get, then delete": (
        f"{EXPIRED}; 0 release k; > 0 GET; held 0 DEL; {grant(1)}; delivered 0 DEL; > 0 PUBLISH; 0 ok; {grant(2)}",
        ("DEL", "release", "check then act"),
    ),
    "a late delete": (
        f"{EXPIRED}; {grant(1)}; 0 release k; > 0 DEL; 0 ok; {grant(2)}",
        ("DEL", "release", "release without an owner check"),
    ),
    "a delayed delete": (
        f"{EXPIRED}; 0 release k; held 0 DEL; {grant(1)}; delivered 0 DEL; 0 ok; {grant(2)}",
        ("DEL", "release", "release without an owner check"),
    ),
    "a transaction that sets the expiry even if it is refused": (
        f"0 acquire k; > 0 MULTI; > 0 PEXPIRE QUEUED; held 0 EXEC; {grant(1)}; delivered 0 EXEC; 0 fail; {grant(2)}",
        ("EXEC", "acquire", None),
    ),
    "exists, then set": (
        f"0 acquire k; > 0 EXISTS; held 0 SET; {grant(1)}; delivered 0 SET; 0 ok",
        ("SET", "acquire", "check then act"),
    ),
    "an error is a grant": (f"{grant(1)}; 0 acquire k; lost 0 SET; 0 ok", ("SET", "acquire", "failing open")),
    "a first renewal that fails within the acquire": (
        f"{grant(1)}; 0 acquire k; > 0 SET OK; > 0 EVALSHA error NOSCRIPT; 0 ok",
        (None, "acquire", None),
    ),
    "a shifted clock": (
        f"{fault('client-clock', 'client-1')}; {grant(0)}; {grant(1)}",
        (None, "acquire", "client clocks"),
    ),
    "a failover": (f"{grant(0)}; {fault('kill', 'n1')}; {grant(1)}", (None, "acquire", None)),
    "a late renewal": (
        f"{EXPIRED}; {grant(1)}; 0 renew k lease_ms=9000; > 0 EXPIRE; 0 ok; 0 release k; > 0 DEL; 0 ok",
        ("EXPIRE", "renew", "renewal without an owner check"),
    ),
    "a race of a renewal, after which the next renewal finds its own owner": (
        f"0 acquire k lease_ms=1; > 0 SET; 0 ok; 0 renew k lease_ms=1; > 0 GET; held 0 SET; {grant(1)};"
        " delivered 0 SET; 0 ok; 0 renew k lease_ms=9000; > 0 GET; > 0 SET; 0 ok; 0 release k; > 0 EVAL; 0 ok",
        ("SET", "renew", "check then act"),
    ),
    "an overwrite in the background": (
        f"{EXPIRED}; {grant(1)}; > 0 SET OK; 0 release k; > 0 EVAL 1; 0 ok; {grant(2)}",
        ("SET", None, "renewal without an owner check"),
    ),
    "a renewal that overwrote nothing": (
        f"{EXPIRED}; {grant(1)}; > 0 SET nil; 0 release k; > 0 EVAL 1; 0 ok; {grant(2)}",
        ("EVAL", "release", "release without an owner check"),
    ),
    "an overwrite before a plain delete": (
        f"{EXPIRED}; {grant(1)}; > 0 SET OK; 0 release k; > 0 DEL 1; 0 ok; {grant(2)}",
        ("DEL", "release", "release without an owner check"),
    ),
    "a refused release": (
        f"{EXPIRED}; {grant(1)}; 0 release k; > 0 POST 200; 0 fail; {grant(2)}",
        ("POST", "release", None),
    ),
    "a renewal in time": (f"{grant(0)}; {grant(1)}; 0 renew k lease_ms=9000; > 0 EXPIRE; 0 ok", (None, "renew", None)),
    "no evidence": (f"{grant(0)}; {grant(1)}", (None, "acquire", None)),
    "a slow poll": (f"0 acquire k; > 0 SET; held 0 SET; {grant(1)}; delivered 0 SET; 0 ok", ("SET", "acquire", None)),
}


def seen(found):
    mistake = mistakes.recognize(found)
    return found.request and found.request.label, found.call and found.call.f, mistake and mistake.name


@pytest.mark.parametrize("name", OVERLAPS)
def test_two_holders(name):
    text, expected = OVERLAPS[name]
    assert seen(blame("mutual-exclusion", text, survives=("restart", "failover", "minority"))) == expected


@pytest.mark.parametrize(("claim", "token"), [("fencing", 2), ("mutual-exclusion", 1)])
def test_a_token_that_was_drawn_before_the_grant(claim, token):
    rival = "1 acquire k; > 1 INCR; > 1 SET; 1 ok 2; 1 release k 2; 1 ok"
    text = f"0 acquire k; > 0 INCR; held 0 SET; {rival}; delivered 0 SET; 0 ok {token}"
    assert seen(blame(claim, text, tokens="per-key")) == ("SET", "acquire", "a token drawn outside the lock")


def test_a_release_that_is_sent_again():
    text = f"{grant(0)}; 0 release k; unanswered 0 EVAL; > 0 EVAL; 0 fail not-held"
    assert seen(blame("answers", text)) == ("EVAL", "release", "blind retry")


@pytest.mark.parametrize(("label", "is_retry"), [("SET", True), ("COMMIT", True), ("SUBSCRIBE", False)])
def test_only_a_write_can_be_retried_blindly(label, is_retry):
    text = f"{grant(1)}; 0 acquire k lease_ms=9000; unanswered 0 {label}; > 0 CLIENT; > 0 {label}; 0 ok"
    assert (seen(blame("mutual-exclusion", text))[-1] == "blind retry") is is_retry


def test_every_mistake_has_a_section_in_the_manual():
    headings = re.findall("^## (.*)", (DOCS / "reference/mistakes.md").read_text(), re.MULTILINE)
    rules = "".join(file.read_text() for file in Path(clusters.__file__).parent.glob("*.py"))
    linked = {*(Mistake(name, "").page for name in mistakes.RULES), *re.findall(r"mistakes#[\w-]+", rules)}
    assert {f"mistakes#{heading.lower().replace(' ', '-')}" for heading in headings} == linked


@pytest.mark.parametrize(("lease_ms", "blamed"), [(9000, False), (100, True)])
def test_only_a_late_release_of_a_permit_is_blamed(lease_ms, blamed):
    text = f"{grant(0, lease_ms)}; {grant(1)}; 0 release k; > 0 DEL; 0 ok; {grant(2)}; {grant(3)}"
    assert (blame("permits", text, permits=2).foreign_release is not None) is blamed


def test_a_holder_that_is_told_not_held_blames_the_late_release_that_freed_its_lock():
    text = f"{EXPIRED}; {grant(1)}; 0 release k; > 0 DEL; 0 fail not-held; 1 release k; > 1 DEL; 1 fail not-held"
    found = blame("answers", text)
    assert (found.request.client, found.call.f) == ("client-0", "release")


def test_a_release_that_reports_success_after_an_error_reply():
    found = blame("available", f"{grant(0)}; 0 release k; > 0 EVALSHA error NOSCRIPT; 0 ok; {STUCK}")
    assert seen(found) == ("EVALSHA", "release", "failing open")


GAVE_UP = "2 acquire k lease_ms=1 wait_ms=1; > 2 RPUSH; 2 info gave up"
SLEEPS = f"{grant(0, 500)}; 1 acquire k wait_ms=30000; > 1 BLPOP; {'> 3 PING; ' * 150}1 info gave up"


@pytest.mark.parametrize(
    ("claim", "text", "expected"),
    [
        ("mutual-exclusion", f"{grant(0)}; {grant(1)}", None),
        ("mutual-exclusion", f"{grant(0)}; {refused(1)}; {grant(1)}", None),
        ("mutual-exclusion", f"{grant(0)}; > 0 PEXPIRE; {refused(1)}; {grant(1)}", None),
        ("mutual-exclusion", f"{grant(0)}; 0 release other; > 0 DEL; 0 ok; {grant(1)}", None),
        ("mutual-exclusion", f"{grant(0)}; {fault('kill', 'n1')}; {grant(1)}", None),
        ("mutual-exclusion", OVERLAPS["a renewal in time"][0], None),
        ("available", f"{grant(0, 100)}; {STUCK}", None),
        ("available", f"{grant(0)}; 0 release k; > 0 DEL 0; 0 ok; {STUCK}", (0, "release")),
        ("available", f"{grant(0)}; {GAVE_UP}; 0 release k; > 0 DEL 1; 0 ok; {STUCK}", None),
        ("available", f"{grant(0)}; 0 release k; > 0 DEL 1; 0 ok; {STUCK}", None),
        ("available", f"{SLEEPS}; {grant(2)}", (1, "acquire")),
        ("available", f"{SLEEPS}; {refused(2)}", None),
        ("available", SLEEPS, None),
    ],
)
def test_no_innocent_call_is_blamed(claim, text, expected):
    found = culprit.find(blame(claim, text, survives=("restart", "failover", "minority")))
    assert (found and ((found.call.process % 4, found.call.f) if found.call else found.request.label)) == expected


@pytest.mark.parametrize(
    ("tenths", "meanwhile", "short"),
    [
        (20, fault("client-pause", "client-2"), True),
        (5, fault("client-pause", "client-2"), False),
        (20, fault("client-clock", "client-1"), False),
        (20, "2 release k; > 2 DEL; 2 ok", False),
    ],
)
def test_only_a_lease_that_ends_in_its_last_second_by_itself_is_short(tenths, meanwhile, short):
    text = f"{grant(0, 3000)}; {meanwhile}; {'> 3 PING; ' * tenths}{grant(1)}"
    assert (blame("mutual-exclusion", text).short_lease is not None) is short


@pytest.mark.parametrize(("then", "blamed"), [("> 0 CLIENT; > 0 EXISTS 1", "EXISTS"), ("> 0 CLIENT", None)])
def test_a_check_that_follows_a_failed_request_is_blamed_for_its_answer(then, blamed):
    found = culprit.find(blame("mutual-exclusion", f"{grant(1)}; 0 acquire k; lost 0 SET; {then}; 0 ok"))
    assert (found and found.request.label) == blamed


def test_a_grant_that_came_and_went_during_a_wait_is_no_check_then_act():
    passing = f"{grant(1)}; 1 release k; > 1 DEL; 1 ok"
    text = f"0 acquire k; > 0 EVAL nil; {passing}; 2 acquire k lease_ms=9000; > 0 PTTL; > 2 SET; 2 ok; > 0 PSETEX; 0 ok"
    assert mistakes.recognize(blame("mutual-exclusion", text)) is None


@pytest.mark.parametrize(("first", "mistake"), [("ZCARD", "check then act"), ("LPOP", None)])
def test_another_grant_of_a_semaphore_shows_a_race_only_after_a_read(first, mistake):
    text = f"{grant(2)}; 0 acquire k; > 0 {first}; held 0 ZADD; {grant(1)}; delivered 0 ZADD; 0 ok"
    found = mistakes.recognize(blame("permits", text, permits=2))
    assert (found and found.name) == mistake


@pytest.mark.parametrize(
    ("lock", "release", "blamed"),
    [
        ("pg_advisory_lock", "> 0 COMMIT; > 0 SELECT+pg_advisory_unlock@2 false; > 0 ROLLBACK@2", True),
        ("get_lock", "> 0 DO+release_lock@2 ok", True),
        ("pg_advisory_lock", "> 0 SELECT+pg_advisory_unlock false", False),
        ("pg_advisory_lock", "> 0 quit; > 0 SELECT+pg_advisory_unlock@2 false", False),
        ("pg_advisory_lock", "> 0 SELECT+pg_advisory_unlock@2 true", False),
        ("pg_advisory_xact_lock", "> 0 SELECT+pg_advisory_unlock@2 false", False),
    ],
)
def test_an_unlock_is_blamed_if_another_connection_kept_the_lock(lock, release, blamed):
    found = blame(
        "available", f"0 acquire k lease_ms=100; > 0 SELECT+{lock}; 0 ok; 0 release k; {release}; 0 ok; {STUCK}"
    )
    assert (seen(found)[-1] == "an unlock on another connection") is blamed
    if blamed:
        assert culprit.find(found).request.label.endswith("lock")
        assert culprit.find(found).call.f == "release"
