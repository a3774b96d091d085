"""After healing, every node and every client must be granted free keys again, although no key is asked for twice."""

import pytest

import checker
from checker import Options, Promises, Verdict
from tests.checker import script
from tests.fencepost.locktest.stories import nemesis

CLIENTS = 6
NODE_2, EVERYONE = (1, 4), range(CLIENTS)


def fault(start_s, end_s, kind="kill", target="n2"):
    said = {"fault": f"f{start_s}", "targets": [target], "evidence": "seen"}
    actions = (start_s, "inject"), (start_s, "injected"), (end_s, "heal"), (end_s, "healed")
    return [(time_s, nemesis(kind, action=action, **said)) for time_s, action in actions]


def calls(failing, until_s, *, every_s=1, answer="fail not-connected", end_s=100):
    """Return a call of each client at each interval. Those of the `failing` clients fail from 1 s to `until_s`."""
    for time_s in range(0, end_s, every_s):
        for client in EVERYONE:
            result = answer if client in failing and 1 <= time_s <= until_s else "ok"
            yield time_s + 0.5, f'{client} acquire s{time_s}-{client} node="n{client % 3 + 1}"\n{client} {result}'


def recovery(*parts, ready=(("seconds", 0.1),), **options):
    lines = [nemesis("phase", name="main", clients=CLIENTS, nodes=3)]
    timed = sorted((line for part in parts for line in part), key=lambda line: line[0])
    for place, (time_s, line) in enumerate(timed):
        lines += [f"@ {time_s}"] * (place == 0 or timed[place - 1][0] != time_s) + [line]
    events = script.events("\n".join([*lines, nemesis("ready", **dict(ready))]))
    return checker.check(events, ["recovery"], Options(**{"across_keys": True, **options})).claims["recovery"]


@pytest.mark.parametrize("answer", ["fail not-connected", "fail held"])
@pytest.mark.parametrize(
    ("failing", "blamed"),
    [(NODE_2, {"nodes": ["n2"]}), (EVERYONE, {"nodes": ["n1", "n2", "n3"]}), ((4,), {"clients": [4]})],
)
def test_an_outage_beyond_the_bound_names_whom_it_hit_even_if_it_ends(failing, blamed, answer):
    assert recovery(fault(1, 3), calls(failing, 31, answer=answer)).verdict is Verdict.VALID
    (finding,) = recovery(fault(1, 3), calls(failing, 35, answer=answer)).findings
    assert finding.verdict is Verdict.INVALID
    assert blamed.items() <= finding.data.items()


def test_a_node_is_not_blamed_if_only_one_of_its_clients_was_calling():
    others_idle = (call for call in calls((4,), 60) if call[0] < 5 or call[1].startswith("4 "))
    assert [finding.data.get("clients") for finding in recovery(fault(1, 3), others_idle).findings] == [[4]]


def test_the_workload_makes_no_difference():
    assert recovery(fault(1, 3), calls(EVERYONE, 60), across_keys=False).verdict is Verdict.INVALID


@pytest.mark.parametrize(
    "faults", [fault(1, 40), fault(1, 3) + fault(30, 31), fault(1, 20, "partition")], ids=["long", "again", "backoff"]
)
def test_the_bound_starts_when_the_last_fault_is_over(faults):
    assert recovery(faults, calls(EVERYONE, 58)).verdict is Verdict.VALID
    assert recovery(faults, calls(EVERYONE, 75)).verdict is Verdict.INVALID


def test_a_few_failures_far_apart_may_be_stale_connections():
    assert recovery(fault(1, 3), calls((4,), 60, every_s=15)).verdict is Verdict.VALID


@pytest.mark.parametrize(
    ("failing", "node", "seconds", "verdict"),
    [
        (EVERYONE, "n1", 25, Verdict.UNKNOWN),
        (EVERYONE, "n1", 12, Verdict.INVALID),
        (NODE_2, "n2", 25, Verdict.UNKNOWN),
        (NODE_2, "n1", 25, Verdict.INVALID),
        ((4,), "n2", 25, Verdict.INVALID),
    ],
)
def test_only_a_server_that_starved_for_long_and_did_not_serve_makes_an_outage_a_doubt(failing, node, seconds, verdict):
    starved = [(30, nemesis("busy", ms=1000 * seconds, node=node))]
    assert recovery(fault(1, 3), calls(failing, 40), starved).verdict is verdict


@pytest.mark.parametrize(
    ("gone", "survives", "verdict"),
    [
        (["n2"], ("minority",), Verdict.INVALID),
        (["n2"], (), Verdict.VALID),
        (["n2", "n3"], ("minority",), Verdict.VALID),
    ],
)
def test_the_others_must_serve_after_an_exit_if_they_are_a_majority(gone, survives, verdict):
    exits = [(4, nemesis("exit", node=node)) for node in gone]
    assert recovery(fault(1, 3), calls(EVERYONE, 100), exits, promises=Promises(survives=survives)).verdict is verdict


def test_an_exit_leaves_the_others_the_time_of_a_failover():
    exited = [(4, nemesis("exit", node="n2"))]
    assert recovery(fault(1, 3), calls(EVERYONE, 60), exited, progress_s_max=60).verdict is Verdict.VALID
    assert recovery(fault(1, 3), calls(EVERYONE, 70), exited, progress_s_max=60).verdict is Verdict.INVALID


@pytest.mark.parametrize(("starved", "verdict"), [({"node": "n2"}, Verdict.INVALID), ({}, Verdict.UNKNOWN)])
def test_without_load_only_a_busy_machine_explains_a_silent_node(starved, verdict):
    final = [(50, nemesis("phase", name="final")), (90, nemesis("busy", ms=90_000, **starved))]
    waits = [(time_s, nemesis("no-recovery", nodes=["n2"], ms=38_000)) for time_s in (41, 90)]
    assert recovery(fault(1, 3), final, waits[:1]).verdict is Verdict.UNKNOWN
    (finding,) = recovery(fault(1, 3), final, waits).findings
    assert (finding.verdict, "persists" in finding.data) == (verdict, verdict is Verdict.INVALID)


@pytest.mark.parametrize(
    ("first", "later", "verdict"),
    [
        ("info timeout", "fail held", Verdict.VALID),
        ("fail held", "fail held", Verdict.INVALID),
        ("info timeout", "fail not-connected", Verdict.INVALID),
    ],
)
def test_a_required_step_may_be_refused_because_of_its_own_unknown_grant(first, later, verdict):
    asks = 'acquire a lease_ms=35000 step="own" node="n1"'
    step = [(2, f"0 {asks}\n0 {first}"), *((time_s, f"6 {asks}\n6 {later}") for time_s in range(3, 33))]
    assert recovery(fault(1, 40), step, across_keys=False, must_serve=("own",)).verdict is verdict
    assert recovery(fault(1, 40), step, across_keys=False).verdict is Verdict.VALID


def test_a_node_that_has_exited_is_not_blamed_twice():
    exited = [(4, nemesis("exit", node="n2"))]
    ready = {"seconds": 0.1, "error": "n2 is dead", "missing": ["n2"]}
    assert recovery(fault(1, 3), calls(NODE_2, 100), exited, ready=ready).verdict is Verdict.VALID


@pytest.mark.parametrize(
    ("ready", "verdict"),
    [
        ({"seconds": 35}, Verdict.VALID),
        ({"seconds": 40, "error": "unhealthy", "missing": ["n2"]}, Verdict.VALID),
        ({"seconds": 40, "error": "unhealthy", "missing": ["n2", "n4"]}, Verdict.INVALID),
    ],
)
def test_the_probe_decides_only_for_a_node_that_has_granted_nothing(ready, verdict):
    assert recovery(fault(1, 3), calls((), 0), ready=ready).verdict is verdict


@pytest.mark.parametrize(
    ("event", "value", "if_promised", "otherwise"),
    [
        ("no-recovery", {}, Verdict.INVALID, Verdict.INVALID),
        ("no-recovery", {"clients": [1]}, Verdict.INVALID, Verdict.INVALID),
        ("no-recovery", {"without": ["n1"]}, Verdict.INVALID, Verdict.VALID),
        ("no-failover", {"kind": "kill"}, Verdict.INVALID, Verdict.VALID),
        ("no-service", {"kind": "reset"}, Verdict.VALID, Verdict.VALID),
    ],
)
def test_a_wait_that_the_walk_gave_up_is_a_violation_if_the_service_had_to_serve(event, value, if_promised, otherwise):
    history = fault(1, 3), [(41, nemesis(event, nodes=["n2"], ms=38_000, **value))]
    assert recovery(*history, promises=Promises(survives=("failover", "minority"))).verdict is if_promised
    assert recovery(*history, promises=Promises(survives=())).verdict is otherwise


def holder_calls(name, until_s, *, after_s=0.1, error="raised OSError"):
    """Return a grant of 500 ms in each second, and a call on it, which fails from 1 s to `until_s`."""
    for time_s in range(80):
        client = min(max(0, time_s - 1), until_s) * CLIENTS  # an unknown outcome ends a process
        answer = "fail held" if name == "lost" else "ok"
        result = f"info {error}" if 1 <= time_s <= until_s else answer
        yield time_s + 0.1, f'{client} acquire s{time_s} lease_ms=500 node="n1"\n{client} ok'
        yield time_s + 0.1 + after_s, f'{client} {name} s{time_s} node="n1"\n{client} {result}'


@pytest.mark.parametrize("name", ["renew", "release", "lost"])
def test_a_holders_calls_must_work_again_although_nothing_waits_for_them(name):
    def judged(*parts):
        return recovery(*parts, across_keys=False, promises=Promises(tokens="none"))

    (finding,) = judged(fault(1, 3, "pause"), holder_calls(name, 40)).findings
    assert (finding.verdict, finding.data["call"], finding.data["clients"]) == (Verdict.INVALID, name, [0])
    assert judged(fault(1, 3, "pause"), holder_calls(name, 30)).verdict is Verdict.VALID
    assert judged(fault(1, 20, "pause"), holder_calls(name, 40)).verdict is Verdict.VALID
    expired = holder_calls(name, 40, after_s=0.8)
    assert judged(fault(1, 3, "pause"), expired).verdict is Verdict.VALID


@pytest.mark.parametrize("name", ["renew", "release"])
@pytest.mark.parametrize(
    ("faults", "until_s", "verdict"),
    [([], 40, "invalid"), (fault(1, 3), 40, "invalid"), ([], 25, "valid"), (fault(1, 20), 40, "valid")],
)
def test_a_holders_calls_must_not_keep_timing_out(name, faults, until_s, verdict):
    assert recovery(faults, holder_calls(name, until_s, error="timeout"), across_keys=False).verdict == verdict


@pytest.mark.parametrize("name", ["renew", "release"])
@pytest.mark.parametrize(("paused", "until_s", "verdict"), [(2, 40, "invalid"), (2, 25, "valid"), (0, 40, "valid")])
def test_another_clients_pause_explains_nothing_after_a_grant(name, paused, until_s, verdict):
    pause = fault(1, 70, "client-pause", f"client-{paused}")
    assert recovery(pause, holder_calls(name, until_s), across_keys=False).verdict == verdict


def test_a_paused_client_may_block_the_renewals_of_an_earlier_grant():
    lines = [(0.5, "0 acquire a lease_ms=99000\n0 ok"), (0.9, "2 acquire c"), (71, "2 ok")]
    lines += [(2 + turn, f"{turn * CLIENTS} renew a\n{turn * CLIENTS} info timeout") for turn in range(60)]
    assert recovery(lines).verdict is Verdict.INVALID
    blocked = recovery(fault(1, 70, "client-pause", "client-2"), lines)
    assert (blocked.verdict, [one.rule for one in blocked.exempt_outages]) == (Verdict.VALID, ["blocked-by-client"])
    assert recovery(fault(1, 70, "client-kill", "client-2"), lines).verdict is Verdict.INVALID
    served = [(5, "1 acquire b\n1 ok")]
    assert recovery(fault(1, 70, "client-pause", "client-2"), lines, served).verdict is Verdict.INVALID
    used = [(0.7, "2 acquire a\n2 fail held")]
    assert recovery(fault(1, 70, "client-pause", "client-2"), lines, served, used).verdict is Verdict.VALID


def test_a_failed_probe_names_its_node_in_the_first_line():
    ready = {"seconds": 0.1, "error": "not ready after 0.1s:\nn2 is dead", "missing": ["n2"]}
    (finding,) = recovery(fault(1, 3), ready=ready).findings
    title, _, details = finding.message.partition("\n")
    assert "n2" in title
    assert details == ready["error"]
