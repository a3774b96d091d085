"""An exemption needs evidence that this holder lost contact. The holder is process 1, on n1; n2 leads."""

import gzip
import json
from pathlib import Path

import msgspec
import pytest

import checker
from checker import Options, Promises
from checker.faults.client_contact import CUT_OFF, NO_QUORUM, SERVER_OUT
from checker.faults.known_limits import CLOSED, FAILOVER, LIMITS, POWER_LOSS, SERVER_CLOCK, SERVER_LOSS
from cluster.wire import log
from fencepost.basics.run_folder import RunFolder
from fencepost.output.console.verdicts import news
from fencepost.runs.analysis import judging
from fencepost.runs.analysis.record import Rules
from fencepost.runs.analysis.stored_run import StoredRun
from tests.checker import script
from tests.checker.claims.timed_lines import LEADER, RENEWED, acquire, apart, check, fault, outcome, release
from tests.fencepost.typed import written

SESSION = {**RENEWED, "lease": "session", "session_timeout_s": 8}
PINNED = {**SESSION, "connects_to": "assigned"}
REDLOCK = {"survives": ("restart", "minority")}


def elected(at, node="n3"):
    return [(at, f'nemesis leader {{"node": "{node}", "term": 2}}')]


def calls(times, answer, node="n1", key="b", took=0.01):
    """Acquires of other clients, through `node`."""
    lines = []
    for at in times:
        process = 4 * round(at * 100) + 4 + int(node[1]) % 3
        lines += [(at, f"{process} acquire {key}{at if key == 'b' else ''} node={json.dumps(node)}")]
        lines += [(at + took, f"{process} {answer}")]
    return lines


def answers_again(at, since, node="n1"):
    return [(at, f'nemesis answers-again {{"node": "{node}", "ms": {round((at - since) * 1000)}}}')]


RAISES = "info raised TimeoutError"
LEADER_OUT = [LEADER, *fault("pause", "n2", 3, 30)]
ISOLATED = fault("partition", "n1", 3, 30, cuts=apart("n1", "n2 n3"))
SPLIT = [LEADER, *elected(3.5), *fault("partition", "n2", 3, 30, cuts=[*apart("n2", "n1 n3"), ["client-1", "n2"]])]
WITH_ITS_NODE = fault("partition", "n1", 3, 30, cuts=[*apart("n1", "n2 n3"), *apart("client-1", "n2 n3")])
ALL_KILLED = fault("kill", "n1 n2 n3", 3, 4)
LONG_OUTAGE = [LEADER, *fault("kill", "n1 n2 n3", 3, 15), *elected(15.5)]
BUSY = [(24, 'nemesis busy {"ms": 6000}')]
JUMP = {"clock": "wall", "jump": 60 * 10**9}

CASES = {
    "a waiter fails at the next kill": (
        RENEWED,
        [
            *fault("kill", "n1", 3, 3.3),
            (3.4, '4 acquire b wait_ms=100 node="n1"'),
            *fault("kill", "n1", 8, 8.3),
            (8.01, "4 info raised ConnectionError"),
        ],
        10,
        "invalid",
    ),
    "no new leader": (RENEWED, LEADER_OUT, 12, NO_QUORUM),
    "a quick election": (RENEWED, LEADER_OUT + elected(4), 12, "invalid"),
    "a slow election": (RENEWED, LEADER_OUT + elected(6), 12, NO_QUORUM),
    "lost long after it": (RENEWED, LEADER_OUT + elected(6), 25, "late-loss"),
    "alive long after it": (RENEWED, LEADER_OUT + elected(6) + calls([20], "fail held", "n3", "a"), 25, "invalid"),
    "its node grants": (RENEWED, LEADER_OUT + calls(range(4, 12), "ok"), 12, "invalid"),
    "its node grants once": (RENEWED, LEADER_OUT + calls([3.5], "ok"), 12, "invalid"),
    "it renews every second": (
        RENEWED,
        [*LEADER_OUT, *((at + 0.5, "1 renew a\n1 ok") for at in range(3, 11)), *elected(11.9)],
        12,
        "invalid",
    ),
    "its node grants only after a while": (RENEWED, LEADER_OUT + calls([10], "ok"), 12, NO_QUORUM),
    "its node only refuses": (RENEWED, LEADER_OUT + calls(range(4, 12), "fail held"), 12, NO_QUORUM),
    "its node keeps failing": (RENEWED, LEADER_OUT + elected(4) + calls(range(4, 9), RAISES, took=0.5), 12, NO_QUORUM),
    "another node fails": (
        RENEWED,
        LEADER_OUT + elected(4) + calls(range(4, 9), RAISES, "n2", took=0.5),
        12,
        "invalid",
    ),
    "then a second node": (RENEWED, LEADER_OUT + elected(4, "n1") + fault("kill", "n3", 8, 14), 15, NO_QUORUM),
    "it may follow the leader": ({**RENEWED, "connects_to": "any"}, LEADER_OUT + elected(4), 12, "other-server"),
    "a session may be anywhere": (SESSION, LEADER_OUT + elected(4), 12, "other-server"),
    "a session on its own node": (PINNED, LEADER_OUT + elected(4), 12, "invalid"),
    "the leader is killed": (PINNED, [LEADER, *fault("kill", "n2", 3, 4), *elected(3.5)], 6, "invalid"),
    "a majority is killed": (PINNED, [LEADER, *fault("kill", "n2 n3", 3, 4)], 6, CLOSED),
    "the majority side of a split": (RENEWED, SPLIT, 12, "invalid"),
    "cut from servers it does not use": (
        PINNED,
        fault("partition", "", 3, 30, cuts=apart("client-1", "n2 n3")),
        12,
        "invalid",
    ),
    "cut from servers it may use": (
        SESSION,
        fault("partition", "", 3, 30, cuts=apart("client-1", "n2 n3")),
        12,
        CUT_OFF,
    ),
    "its node is isolated": (SESSION, ISOLATED, 12, SERVER_OUT),
    "it is isolated with its node": (SESSION, WITH_ITS_NODE, 12, SERVER_OUT),
    "it releases on that side": (SESSION, WITH_ITS_NODE + release(18, 1), 12, "invalid"),
    "it releases there": (SESSION, ISOLATED + release(18, 1), 12, "invalid"),
    "it is told that it holds": (SESSION, [*ISOLATED, (18, "1 lost a\n1 fail held")], 12, "invalid"),
    "its release says nothing": (SESSION, ISOLATED + release(18, 1, "ok unconfirmed=true"), 12, SERVER_OUT),
    "it knew before it released": (SESSION, [*ISOLATED, (17, "1 lost a\n1 ok"), *release(18, 1)], 12, SERVER_OUT),
    "it releases after healing": (SESSION, ISOLATED + release(31, 1), 12, "honoured"),
    "it says nothing after healing": (SESSION, ISOLATED + release(31, 1, "ok unconfirmed=true"), 12, SERVER_OUT),
    "it renews after a pause": (
        RENEWED,
        [*fault("client-pause", "client-1", 3, 14), (15, "1 renew a\n1 ok")],
        12,
        "invalid",
    ),
    "it renews a free lock": (
        RENEWED,
        [*fault("client-pause", "client-1", 3, 14), *release(13, 2), (15, "1 renew a\n1 ok")],
        12,
        CUT_OFF,
    ),
    "the leader's clock jumps": (RENEWED, [LEADER, *fault("clock", "n2", 3, 9, **JUMP)], 5, "invalid"),
    "a follower's clock jumps": (SESSION, [LEADER, *fault("clock", "n3", 3, 9, **JUMP)], 5, "invalid"),
    "a wall clock jumps": (
        {**RENEWED, "clock": "wall"},
        [LEADER, *fault("clock", "n2", 3, 9, **JUMP)],
        5,
        SERVER_CLOCK,
    ),
    "a fast boot": (SESSION, ALL_KILLED, 7, CLOSED),
    "a slow boot": (SESSION, ALL_KILLED, 45, CLOSED),
    "a slow boot, probed": (SESSION, ALL_KILLED + answers_again(44, 3), 45, CLOSED),
    "a fast boot, probed": (SESSION, ALL_KILLED + answers_again(5, 3), 45, "late-loss"),
    "it served in between": (SESSION, ALL_KILLED + calls([6], "ok"), 45, "late-loss"),
    "a boot outlasts the lease": (RENEWED, ALL_KILLED + answers_again(14, 3), 15, SERVER_OUT),
    "a probe comes late": (RENEWED, ALL_KILLED + answers_again(5.2, 2.5), 11, "invalid"),
    "stale connections": (RENEWED, ALL_KILLED + calls([4.5, 5.2], RAISES), 11, "invalid"),
    "calls fail for long": (RENEWED, ALL_KILLED + calls([4.5, 5.2, 6, 6.8], RAISES), 11, SERVER_OUT),
    "one stale connection": (RENEWED, ALL_KILLED + calls([8], RAISES), 11, "invalid"),
    "no known failover": ({}, fault("pause", "n3", 1, 9), 5, SERVER_LOSS),
    "the same leader again": (REDLOCK, [LEADER, *ALL_KILLED, *elected(4.5, "n2")], 5, SERVER_LOSS),
    "a power failure": ({"fsync": "deferred"}, fault("power-cut", "n1 n2 n3", 3, 4), 5, POWER_LOSS),
    "all down for a session": (SESSION, LONG_OUTAGE, 27, SERVER_OUT),
    "it expires late": (SESSION, LONG_OUTAGE + calls([26], "fail held", "n3", "a"), 27, SERVER_OUT),
    "it survives that": (SESSION, LONG_OUTAGE + calls([40], "fail held", "n3", "a"), 41, "invalid"),
    "lost long after it, on a busy machine": (RENEWED, LEADER_OUT + elected(6) + BUSY, 25, "late-loss"),
    "only a busy machine": (RENEWED, BUSY, 25, "cpu-starvation"),
    "a failover": (REDLOCK, LEADER_OUT + elected(4), 5, FAILOVER),
}


@pytest.mark.parametrize(("promises", "lines", "second_s", "expected"), CASES.values(), ids=CASES)
def test_an_overlap(promises, lines, second_s, expected):
    assert outcome(check("mutual-exclusion", acquire(2, 1) + lines + acquire(second_s, 2), 3, **promises)) == expected


@pytest.mark.parametrize(
    ("leaders", "wait_ms", "other", "expected"),
    [
        ([LEADER, *elected(4)], 12_000, calls([8], "ok"), "invalid"),
        ([LEADER, *elected(4)], -1, calls([8], "ok"), "invalid"),
        ([LEADER, *elected(4)], 0, calls([8], "ok"), NO_QUORUM),
        ([LEADER, *elected(4)], 12_000, calls([9.4], "ok"), NO_QUORUM),
        ([LEADER, *elected(4)], 12_000, calls([8], "fail held"), NO_QUORUM),
        ([LEADER, *elected(4)], 12_000, calls([8], "ok", "n3"), NO_QUORUM),
        ([LEADER, *elected(7.9)], 12_000, calls([8], "ok"), NO_QUORUM),
        ([], 12_000, calls([8], "ok"), NO_QUORUM),
    ],
    ids=["waits", "no limit", "overdue", "fails at recovery", "a refusal", "another node", "no leader", "no monitor"],
)
def test_a_waiter_that_fails_later_shows_no_outage_before_its_node_granted(leaders, wait_ms, other, expected):
    waiter = [(4.5, f'4 acquire c wait_ms={wait_ms} node="n1"'), (9.5, f"4 {RAISES}")]
    lines = acquire(2, 1) + leaders + fault("pause", "n2", 3, 30) + waiter + other + acquire(12, 2)
    assert outcome(check("mutual-exclusion", lines, 3, **RENEWED)) == expected


@pytest.mark.parametrize(("released_s", "is_cited"), [(4.5, True), (20, False)])
def test_the_start_of_an_exemption_is_not_cited_as_a_release(released_s, is_cited):
    lines = acquire(2, 1) + ISOLATED + acquire(4, 2) + release(released_s, 1, "fail not-held")
    [finding] = check("mutual-exclusion", lines, 3, **PINNED).claims["mutual-exclusion"].findings
    assert ("given up" in finding.operations[0].role) == is_cited


def test_a_violation_hides_no_doubt_on_another_key():
    other = calls([1], "ok", key="c") + calls([1.5], "ok", key="c")
    result = check("mutual-exclusion", other + acquire(2, 1) + BUSY + acquire(25, 2), 3, **RENEWED).claims[
        "mutual-exclusion"
    ]
    assert [(one.key, one.verdict) for one in result.findings] == [("c", "invalid"), ("a", "unknown")]


def events(lines):
    lines = sorted([(0, 'nemesis phase {"name": "main", "clients": 4}'), *lines], key=lambda line: line[0])
    return script.events("".join(f"@ {at}\n{line}\n" for at, line in lines))


@pytest.mark.parametrize("lines", [fault("pause", "n3", 1, 9), ALL_KILLED])
@pytest.mark.parametrize(
    ("system", "expected"),
    [("redis-independent", "invalid"), ("redis-sentinel", SERVER_LOSS), ("tcp", "unseen-failover")],
)
def test_only_a_system_that_has_a_failover_fails_over(system, expected, lines, tmp_path):
    options = msgspec.to_builtins(Options(promises=Promises(**REDLOCK), nodes=3))
    rules = {"claims": ["mutual-exclusion"], "options": options}
    record = {"format": 1, "name": "redlock", "system": system, "seed": 0, "harness": "", "rules": rules}
    (folder := RunFolder(tmp_path)).record.write_text(json.dumps(record))
    written(folder.history, events(acquire(2, 1) + lines + acquire(5, 2)))
    assert outcome(StoredRun(folder).judge()) == expected


@pytest.mark.parametrize(
    ("node", "at_s", "last", "verdict"),
    [
        ("n1", 2, "reply", "invalid"),
        ("n3", 2, "reply", "unknown"),
        ("n1", 1, "reply", "unknown"),
        ("n1", 2, "truncated", "unknown"),
    ],
)
def test_recorded_requests_show_which_server_a_client_uses(node, at_s, last, verdict):
    history = events([LEADER, *acquire(2, 1), *fault("pause", "n3", 3, 9), *acquire(8, 2)])
    records = [(at_s, "request", "client-1", node), (8, "request", "client-2", "n2"), (9, last, "client-2", "n2")]
    wire = [log.Record(index, at * 10**9, *one, 1, "SET") for index, (at, *one) in enumerate(records)]
    options = Options(promises=Promises(**SESSION), nodes=3, plan=checker.Plan(clients=4, scripted=True))
    assert (
        judging.judge(history, Rules(("mutual-exclusion",), options), wire).claims["mutual-exclusion"].verdict
        == verdict
    )


@pytest.mark.parametrize(("name", "violated"), [("stalled", {"k3"}), ("isolated", set())])
def test_etcd_3_4_revokes_renewed_leases_after_its_leader_stalls(name, violated, tmp_path):
    """Three clients each renew a lock through their own node. Only the leader's client may lose it."""
    recorded = Path(__file__).parent / "recorded" / f"etcd-{name}-leader.jsonl.gz"
    (path := tmp_path / "history.jsonl").write_bytes(gzip.decompress(recorded.read_bytes()))
    results = checker.check_file(path, ["mutual-exclusion"], Options(0.01, promises=Promises(**RENEWED)))
    result = results.claims["mutual-exclusion"]
    assert ({one.key for one in result.findings if one.verdict == "invalid"}, result.exempted) == (
        violated,
        {SERVER_OUT: 1},
    )
    assert not LIMITS[SERVER_OUT].usual


@pytest.mark.parametrize("dropped", [None, "busy"])
def test_zookeeper_may_end_a_session_after_all_its_servers_were_down_for_longer(dropped, tmp_path):
    recorded = Path(__file__).parent / "recorded" / "zookeeper-restart-all.jsonl.gz"
    text = gzip.decompress(recorded.read_bytes()).decode().replace(f'"f":"{dropped}"', '"f":"ignored"')
    (path := tmp_path / "history.jsonl").write_text(text)
    promises = Promises(**{**SESSION, "session_timeout_s": 10}, connects_to="any")
    assert outcome(checker.check_file(path, ["mutual-exclusion"], Options(0.01, promises=promises))) == SERVER_OUT


def test_the_last_line_names_every_exempted_overlap():
    lines = acquire(2, 1) + fault("client-pause", "client-1", 3, 13) + acquire(12, 2)
    summary = news(check("mutual-exclusion", lines, **RENEWED))
    assert (CUT_OFF in summary, LIMITS[CUT_OFF].usual) == (True, True)
