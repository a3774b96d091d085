"""What a finding about two holders says that the clients saw."""

import pytest

import checker
from checker import Options, Promises
from checker.severity import harm_of, headline_of
from checker.verdict import describe_cuts
from tests.checker import script

CLIENTS = 'nemesis phase {"name": "main", "clients": 3}\n'


def check(text, **promises):
    return checker.check(script.events(CLIENTS + text), ["mutual-exclusion"], Options(promises=Promises(**promises)))


def finding(text, **promises):
    return check(text, **promises).claims["mutual-exclusion"].findings[0]


def test_the_lease_that_was_left_does_not_depend_on_how_soon_the_holder_released():
    found = finding("0 acquire k1 lease_ms=3000\n0 ok\n@ 0.1\n1 acquire k1\n1 ok\n0 release k1\n0 ok")
    assert (
        found.message.partition("\n")[0] == "client 1 acquired k1 while client 0 held it, with 2.9 s of its lease left"
    )
    assert found.data["lease_left_s"] == pytest.approx(2.9)
    assert harm_of(found) == harm_of("mutual-exclusion")


def test_many_findings_on_one_key_leave_room_for_other_keys():
    overlap = "0 acquire {0}\n0 ok\n1 acquire {0}\n1 ok\n0 release {0}\n0 ok\n1 release {0}\n1 ok\n".format
    result = check(overlap("a") * 15 + overlap("b") * 2 + overlap("c")).claims["mutual-exclusion"]
    assert [one.key for one in result.findings] == [*"a" * 8, "b", "c"]


def test_a_session_has_no_lease_left():
    found = finding("0 acquire a\n0 ok\n1 acquire a\n1 ok", lease="session")
    assert "lease_left_s" not in found.data
    assert "given up" not in found.message


def test_the_holder_is_the_client_that_was_answered_first_whatever_its_token():
    found = finding("0 acquire a\n1 acquire a\n1 ok 2\n0 ok 1", tokens="per-key")
    process = {one.index: one.process for one in found.operations}
    assert (process[found.data["holder"]], process[found.data["rival"]]) == (1, 0)
    assert "stale_token" not in found.data


def test_a_token_that_was_drawn_before_the_lock_is_reported_as_stale():
    text = "0 acquire a\n1 acquire a\n1 ok 2\n1 release a 2\n1 ok\n0 ok 1\n0 release a 1\n0 ok"
    assert finding(text, tokens="per-key").data["stale_token"] is True
    assert headline_of(check(text, tokens="per-key")) == f"unsafe: {harm_of('fencing')}"
    assert check(text).verdict == "valid"


def test_a_grant_that_only_an_inspect_shows_has_no_known_client():
    found = finding("0 acquire a\n0 ok 1\n1 inspect a\n1 ok 2", tokens="per-key")
    assert (found.data["kind"], found.data["tokens"], found.data.get("rival")) == ("overlap", [1, 2], None)


def test_an_exempt_overlap_names_the_declaration_behind_it():
    kill = 'nemesis kill {"fault": "f1", "targets": ["n1"], "action": "%s"}\n'
    text = f"0 acquire a\n0 ok\n{kill % 'injected'}{kill % 'healed'}1 acquire a\n1 ok"
    (warning,) = check(text, survives=(), declared_by="the system redis").warnings
    assert "the system redis declares survives: []" in warning


def test_a_later_renewal_does_not_count_as_lease_left():
    text = "0 acquire a lease_ms=3000\n0 ok 1\n@ 1\n1 acquire a\n1 ok 2\n@ 2\n0 renew a 1 lease_ms=3000\n0 ok"
    found = finding(text)
    assert found.data.get("lease_left_s", 0) <= 2


@pytest.mark.parametrize(
    ("cuts", "words"),
    [
        ("ab ba bc cb", "b is cut off from a, c"),
        ("ba bc", "b cannot send to a, c"),
        ("ab cb", "b cannot receive from a, c"),
        ("ab ba bc cb xa xc", "b is cut off from a, c"),  # x is a client
        ("ab bc", None),
        ("ab ba bc cb ac ca", None),
    ],
)
def test_explicit_cuts_name_the_node_that_they_cut_off(cuts, words):
    assert describe_cuts([tuple(link) for link in cuts.split()], ("a", "b", "c")) == words
