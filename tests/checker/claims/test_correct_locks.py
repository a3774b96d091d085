"""Behaviour that looks wrong but is allowed, each beside the variation that is a violation."""

import pytest

import checker
from checker import Options, Plan, PromiseError, Promises
from tests.checker import script

CLIENTS = 'nemesis phase {"name": "main", "clients": 3}\n'


def verdict(claim, text, **promises):
    options = Options(promises=Promises(**promises))
    return checker.check(script.events(CLIENTS + text), [claim], options).claims[claim].verdict


def fault(kind, client, action):
    return f'nemesis {kind} {{"fault": "f1", "targets": ["client-{client}"], "action": "{action}"}}\n'


def refusals(client, start_s, end_s):
    return "".join(
        f"@ {at / 2}\n{client} acquire a wait_ms=0\n{client} fail held\n" for at in range(2 * start_s, 2 * end_s)
    )


@pytest.mark.parametrize(("factor", "until_s", "expected"), [(None, 7, "invalid"), (2, 7, "valid"), (2, 12, "invalid")])
def test_a_server_may_end_a_lease_as_late_as_it_declares(factor, until_s, expected):
    text = "0 acquire a lease_ms=3000\n0 ok\n" + refusals(1, 1, until_s)
    assert verdict("available", text, expiry_factor=factor) == expected


@pytest.mark.parametrize("factor", [0.5, 11, "2", True, float("nan")])
def test_a_wrong_expiry_factor_is_refused(factor):
    with pytest.raises(PromiseError, match="expiry_factor"):
        Promises.of({"expiry_factor": factor})


@pytest.mark.parametrize(
    ("elected", "asked_s", "expected"), [(True, 8.01, "valid"), (True, 12, "invalid"), (False, 8.01, "invalid")]
)
def test_a_leader_has_one_lease_after_a_pause_to_notice_its_loss(elected, asked_s, expected):
    text = (
        f"0 acquire a lease_ms=3000\n0 ok\n0 lost a\n0 fail held\n{fault('client-pause', 0, 'injected')}"
        f"@ 4\n1 acquire a lease_ms=3000\n1 ok\n@ 8\n{fault('client-pause', 0, 'healed')}"
        f"@ {asked_s}\n0 lost a\n0 fail held\n1 release a\n1 {'info stepped down' if elected else 'ok'}"
    )
    assert verdict("told", text, lease="renewed") == expected


@pytest.mark.parametrize("claim", ["mutual-exclusion", "answers"])
@pytest.mark.parametrize(("held_back", "expected"), [(0, "valid"), (2, "invalid")])
def test_a_renewed_grant_may_expire_before_its_reply_arrives(claim, held_back, expected):
    text = (
        f"0 acquire a lease_ms=3000\n{fault('hold-reply', held_back, 'injected')}"
        "@ 3.2\n1 acquire a lease_ms=3000\n1 ok\n"
        f"0 ok\n{fault('hold-reply', held_back, 'healed')}{refusals(2, 4, 12)}"
        "1 release a\n1 ok\n@ 15\n0 release a\n0 fail not-held\n2 acquire a\n2 ok"
    )
    assert verdict(claim, text, lease="renewed") == expected


@pytest.mark.parametrize(
    ("promises", "first", "others", "expected"),
    [
        ({}, "", [""], "invalid"),
        ({"shared": True}, "", [""], "invalid"),
        ({"shared": True}, "", ["shared=true"], "invalid"),
        ({"shared": True}, "shared=true", [""], "invalid"),
        ({"shared": True}, "shared=true", ["shared=true"], "valid"),
        ({"permits": 2}, "", [""], "valid"),
        ({"permits": 2}, "", ["", ""], "invalid"),
    ],
)
def test_a_late_release_cannot_succeed_while_others_exclude_it(promises, first, others, expected):
    taken = "".join(f"{client} acquire a {how}\n{client} ok\n" for client, how in enumerate(others, 1))
    assert verdict("answers", f"0 acquire a {first}\n0 ok\n@ 3\n{taken}0 release a\n0 ok", **promises) == expected


@pytest.mark.parametrize(
    ("scripted", "release", "code"), [(True, "", 0), (False, "", 3), (True, "0 release a\n0 info raised Typo: x", 3)]
)
def test_a_script_need_not_release_but_a_release_that_it_lists_must_work(scripted, release, code):
    events = script.events(
        f'0 acquire a\n0 ok 1\n{release.replace("release a", "release a 1")}\nnemesis phase {{"name": "final"}}'
    )
    assert checker.check(events, ["mutual-exclusion"], Options(plan=Plan(1, scripted))).exit_code == code


@pytest.mark.parametrize(
    ("scripted", "then", "expected"),
    [(True, "", "valid"), (False, "", "unknown"), (True, "0 release a 1\n0 info timeout\n", "unknown")],
)
def test_a_script_may_keep_a_lock_beyond_the_final_phase(scripted, then, expected):
    text = (
        f'0 acquire a lease_ms=60000\n0 ok 1\n{then}nemesis ready {{"seconds": 0}}\nnemesis phase {{"name": "final"}}\n'
        "1 acquire a wait_ms=6000\n@ 6.1\n1 fail timeout"
    )
    results = checker.check(script.events(text), ["recovery"], Options(plan=Plan(2, scripted)))
    assert results.claims["recovery"].verdict == expected


def test_a_rival_from_before_the_grant_does_not_show_that_it_was_lost():
    pause = 'nemesis pause {"fault": "f1", "targets": ["n0"], "action": "%s"}\n'
    text = (
        f"{pause % 'injected'}@ 1\n1 acquire a lease_ms=3000\n1 ok\n@ 9.9\n0 acquire a lease_ms=3000\n0 ok\n"
        f"@ 10\n{pause % 'healed'}{refusals(2, 16, 20)}2 acquire a\n2 ok\n0 release a\n0 ok"
    )
    assert verdict("mutual-exclusion", text, lease="renewed") == "invalid"


@pytest.mark.parametrize("answer", ["ok", "fail not-held", "info"])
@pytest.mark.parametrize(("renewed_s", "expected"), [(3.5, "valid"), (9, "invalid")])
def test_a_late_renewal_explains_only_the_refusals_after_it(renewed_s, answer, expected):
    before, after = refusals(1, 1, int(renewed_s)), refusals(1, int(renewed_s) + 1, int(renewed_s) + 4)
    renewal = f"@ {renewed_s}\n0 renew a grant=1 lease_ms=3000\n0 {answer}\n"
    assert verdict("available", f"0 acquire a lease_ms=3000\n0 ok grant=1\n{before}{renewal}{after}") == expected
