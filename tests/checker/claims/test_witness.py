"""What proves that a first holder's session had not ended. Client 1 holds `a` through n1; client 3 is its rival."""

import gzip
import json
from pathlib import Path

import msgspec
import pytest

import checker
from checker import Event, Options, Promises
from checker.chance_counts import Count, of_exclusion
from checker.faults.client_contact import CUT_OFF, NO_QUORUM
from checker.faults.known_limits import CLOSED, FAILOVER
from checker.faults.threats import BLIND_RELEASE, LAGGING_NODE, SLEEPING_WAITER
from checker.verdict import Sight
from tests.checker.claims.timed_lines import (
    LEADER,
    SESSION,
    USED,
    acquire,
    attempts,
    check,
    elected,
    fault,
    jump,
    outcome,
    release,
)

TEN_S = {**SESSION, "session_timeout_s": 10, "connects_to": "assigned"}
OUTAGE = [LEADER, *fault("pause", "n2", 3, 11), elected(11, "n3")]
OVERLAP = acquire(2, 1) + acquire(14, 3) + release(14.1, 3)
REFUSED = acquire(15, 2, "fail held") + acquire(15.5, 2, "fail held")
LATE = release(15.6, 1, "ok unconfirmed=true")
FREED = LATE + acquire(15.7, 2) + release(15.8, 2)


def judged(lines, **promises):
    return check("mutual-exclusion", lines, 3, **TEN_S | promises)


def on(key, lines):
    return [
        (at, line.replace("acquire a", f"acquire {key}").replace("release a", f"release {key}")) for at, line in lines
    ]


def test_zookeeper_3_9_3_gave_one_lock_to_two_clients():
    recorded = gzip.decompress((Path(__file__).parent / "recorded" / "zookeeper-4925.jsonl.gz").read_bytes())
    options = Options(promises=Promises(**SESSION, session_timeout_s=10, tokens="per-key"))
    results = checker.check(msgspec.json.Decoder(Event).decode_lines(recorded), ["mutual-exclusion"], options)
    [finding] = results.claims["mutual-exclusion"].findings
    assert results.exit_code == 1
    assert (finding.data["witness"]["granted_by"], finding.data["witness"]["refused_by"]) == (["z1"], ["z2"])


WITNESSES = {
    "refused until the release": (REFUSED + FREED, "invalid"),
    "granted before it": (acquire(15, 2) + release(15.1, 2) + FREED, NO_QUORUM),
    "a leftover contender": (REFUSED + LATE + acquire(15.7, 2, "fail held"), NO_QUORUM),
    "a long lock delay": (REFUSED + LATE + acquire(29, 2), NO_QUORUM),
    "a waiter outlasts the delay": (REFUSED + LATE + acquire(15.7, 2, took=9, wait_s=20), NO_QUORUM),
    "a delay after every release": (REFUSED + FREED + acquire(15.9, 2, "fail held"), NO_QUORUM),
    "the release found nothing": (REFUSED + release(15.6, 1, "fail not-held") + acquire(15.7, 2), NO_QUORUM),
    "it may have freed an orphan": (acquire(14.5, 0, "info") + REFUSED + FREED, BLIND_RELEASE),
    "an orphan before the rival": (acquire(12, 0, "info") + REFUSED + FREED, "invalid"),
    "another contender": (acquire(14.9, 0, "fail held", took=0.65) + REFUSED + FREED, NO_QUORUM),
    "granted through another node": (REFUSED + LATE + acquire(15.7, 3), NO_QUORUM),
    "one refusal": (acquire(15.5, 2, "fail held") + FREED, LAGGING_NODE),
    "a node that has just returned": (fault("pause", "n2", 14, 14.8) + REFUSED + FREED, LAGGING_NODE),
    "and has caught up": (fault("pause", "n2", 14, 14.8) + on("b", acquire(14.9, 2)) + REFUSED + FREED, "invalid"),
}


@pytest.mark.parametrize(("calls", "expected"), WITNESSES.values(), ids=WITNESSES)
def test_a_grant_was_alive_only_if_its_own_release_freed_the_key(calls, expected):
    assert outcome(judged(OUTAGE + OVERLAP + calls)) == expected


@pytest.mark.parametrize("rivals_release", [[], release(14.1, 3, "info"), release(15.55, 3)])
def test_a_release_without_an_owner_check_may_free_the_rivals_grant(rivals_release):
    results = judged(OUTAGE + acquire(2, 1) + acquire(14, 3) + rivals_release + REFUSED + FREED)
    assert not any("witness" in finding.data for finding in results.claims["mutual-exclusion"].findings)


def test_one_refusal_does_not_outweigh_a_pause_beyond_the_timeout():
    paused = fault("client-pause", "client-1", 3, 14.5)
    assert outcome(judged(paused + OVERLAP + acquire(15.5, 2, "fail held") + FREED)) == CUT_OFF


def test_a_witness_does_not_withdraw_an_unpromised_failover():
    results = judged(OUTAGE + OVERLAP + REFUSED + FREED, survives=("restart", "minority"))
    assert outcome(results) == FAILOVER


def two_locks(connections):
    return [(0, f"nemesis two-locks {json.dumps({'connections': connections})}")]


CONTROL = on("c", acquire(1, 1) + REFUSED + FREED)
CONTROLS = {
    "declared": (CONTROL, "per-client", "invalid"),
    "shown": (CONTROL + two_locks(1), "per-connection", "invalid"),
    "a connection for each lock": (CONTROL + two_locks(2), "per-connection", NO_QUORUM),
    "one connection may carry many leases": (CONTROL + two_locks(1), None, NO_QUORUM),
    "younger than the grant": (on("c", acquire(13, 1) + REFUSED + FREED), "per-client", NO_QUORUM),
    "only refused": (on("c", acquire(1, 1) + REFUSED), "per-client", NO_QUORUM),
}


@pytest.mark.parametrize(("calls", "session", "expected"), CONTROLS.values(), ids=CONTROLS)
def test_an_older_lock_of_the_same_session_shows_that_a_grant_was_lost(calls, session, expected):
    assert outcome(judged(OUTAGE + OVERLAP + calls, session=session)) == expected


@pytest.mark.parametrize(("times", "expected"), [((6.5, 11, 15), "invalid"), ((11, 15), NO_QUORUM)])
def test_a_session_does_not_end_between_close_requests(times, expected):
    calls = [line for at in times for line in on(f"k{at}", acquire(at, 1))]
    election = [LEADER, *fault("pause", "n2", 3, 6), elected(6, "n3")]
    assert outcome(judged(election + OVERLAP + calls + two_locks(1), session="per-connection")) == expected


@pytest.mark.parametrize(("on_disconnect", "expected"), [(None, CLOSED), ("ends", CLOSED), ("keeps", "invalid")])
def test_a_closed_connection_ends_only_some_sessions(on_disconnect, expected):
    assert outcome(judged([LEADER, *fault("kill", "n1", 12, 13), *OVERLAP], on_disconnect=on_disconnect)) == expected


def test_a_lock_is_blind_until_its_session_has_the_advised_timeout_or_a_control_lock():
    def count(lines, **promises):
        return of_exclusion(judged(lines, **promises).chances, "pause")

    challenged = OUTAGE + acquire(2, 1) + acquire(14, 3, "fail held")
    timeout_s = count(challenged).timeout_s
    assert count(challenged) == Count(blind=1, timeout_s=timeout_s)
    assert judged(challenged).claims["mutual-exclusion"].sight["failover"] == Sight(1, 1, timeout_s)
    assert count(challenged, session_timeout_s=timeout_s) == Count(chances=1)
    assert count(challenged + CONTROL, session="per-client").chances == 1
    assert count(challenged, survives=("restart",)) == Count(blind=1, unpromised=1)
    assert count(OUTAGE + acquire(2, 1) + release(14, 1) + acquire(15, 3)) == Count()


SERVED = [(at, f'0 acquire k{at} node="n1"\n0 ok') for at in (6, 15, 29)]


@pytest.mark.parametrize(
    ("paused", "until", "others", "connects_to", "expected"),
    [
        ("n3", 3.5, SERVED, None, "invalid"),
        ("n3", 40, SERVED, "assigned", "invalid"),
        ("n3", 3.5, SERVED, "any", "invalid"),
        ("n1", 3.5, SERVED, None, "invalid"),
        ("n1", 10.5, SERVED, None, SLEEPING_WAITER),
        ("n1", 14, SERVED, None, "fault during the call"),
        ("n3", 3.5, [], None, "fault during the call"),
    ],
)
def test_a_waiter_must_wake_while_its_node_serves_others(paused, until, others, connects_to, expected):
    waiting = acquire(1, 2, lease_s=60) + acquire(2, 1, "fail timeout", took=28, wait_s=28) + release(5, 2)
    lines = [LEADER, *waiting, *fault("pause", paused, 3, until), *others]
    assert outcome(check("available", lines, 3, survives=SESSION["survives"], connects_to=connects_to)) == expected


@pytest.mark.parametrize(("shift_s", "until", "violated"), [(1, 60, True), (60, 60, False), (60, 120, True)])
def test_a_followers_clock_explains_refusals_for_no_longer_than_its_shift(shift_s, until, violated):
    lines = [LEADER, *USED, *jump("n3", shift_s, 5, 200), *attempts(6, until, "fail held")]
    assert bool(check("available", lines, 3, survives=SESSION["survives"]).violated) is violated
