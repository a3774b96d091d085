"""Stalls of clients, starved servers and slow proxies, as the liveness claims see them."""

import pytest

import checker
from checker import Options, Plan, Promises
from checker.run_warnings import is_hung
from cluster.wire.log import Record
from fencepost.runs.analysis.judging import judge
from fencepost.runs.analysis.record import Rules
from tests.checker import script

MS = 10**6
#: Client 0 waits for a free key from 1 s to 11 s, with a limit of 4 s.
WAIT = """
0 acquire a lease_ms=3000 wait_ms=0
0 ok
0 release a
0 ok
@ 1
0 acquire a lease_ms=3000 wait_ms=4000
{}
@ 11
0 info gave up
"""


def outcome(results):
    (result,) = (one for name, one in results.claims.items() if name != "coverage")
    return result.findings[0].data["kind"] if result.verdict == "unknown" else result.verdict


@pytest.mark.parametrize("claim", ["available", "timely"])
@pytest.mark.parametrize(
    ("client", "round_trip_ms", "every_ms", "expected"),
    [(0, 1, 2, "invalid"), (0, 50, 100, "slow-requests"), (0, 4900, 5000, "invalid"), (1, 50, 100, "invalid")],
)
def test_only_a_calls_own_slow_round_trips_cast_doubt_on_its_wait(claim, client, round_trip_ms, every_ms, expected):
    wire, name = [], f"client-{client}"
    for ms in range(1001, 11_000, every_ms):
        wire.append(Record(len(wire), ms * MS, "request", name, "n1", 1, "SET"))
        wire.append(Record(len(wire), (ms + round_trip_ms) * MS, "reply", name, "n1", 1, "nil", len(wire) - 1))
    rules = Rules((claim,), Options(promises=Promises(), plan=Plan(clients=2, scripted=True)))
    assert outcome(judge(script.events(WAIT.format("")), rules, wire)) == expected


@pytest.mark.parametrize("claim", ["available", "timely"])
@pytest.mark.parametrize(
    ("stall", "expected"),
    [
        ('@ 4\nnemesis busy {"ms": 2500, "node": "n1"}', "cpu-starvation"),
        ('@ 4\nnemesis busy {"ms": 200, "node": "n1"}', "invalid"),
        ('@ 4\nnemesis busy {"ms": 2500}', "valid"),
        ('@ 4\nnemesis busy {"ms": 200}', "invalid"),
    ],
)
def test_a_starved_server_gives_no_verdict_if_it_can_explain_the_violation(claim, stall, expected):
    served = "0 acquire b wait_ms=0\n0 ok\n"
    assert outcome(checker.check(script.events(served + WAIT.format(stall)), [claim])) == expected


@pytest.mark.parametrize("claim", ["available", "timely"])
@pytest.mark.parametrize(("setup_ms", "expected"), [(20, "invalid"), (19_900, "valid")])
def test_creating_an_adapter_is_no_part_of_a_wait(claim, setup_ms, expected):
    text = WAIT.format("").replace("@ 11\n0 info gave up", f"@ 21\n0 ok setup_ms={setup_ms}")
    text = text.replace("4000", "12000")
    assert outcome(checker.check(script.events(text), [claim])) == expected


@pytest.mark.parametrize(("lease", "expected"), [("renewed", "cpu-starvation"), ("ends", "invalid")])
def test_a_starved_server_may_have_missed_renewals_but_excuses_no_fixed_lease(lease, expected):
    renewal = "@ 4\n0 renew a lease_ms=8000\n0 ok\n" * (lease == "ends")
    stall = 'nemesis busy {"ms": 4000, "node": "n1"}'
    text = f"0 acquire a lease_ms=8000\n0 ok\n{renewal}@ 9\n{stall}\n1 acquire a\n1 ok"
    options = Options(promises=Promises(lease=lease))
    assert outcome(checker.check(script.events(text), ["mutual-exclusion"], options)) == expected


@pytest.mark.parametrize(("stall_ms", "expected"), [(100, "invalid"), (6000, "cpu-starvation")])
def test_a_starved_server_casts_doubt_on_a_lack_of_progress(stall_ms, expected):
    calls = [f"@ {at}\n0 acquire a wait_ms=0\n@ {at + 0.9}\n0 fail no-leader\n" for at in range(13)]
    calls.insert(8, f'nemesis busy {{"ms": {stall_ms}, "node": "n0"}}\n')
    assert outcome(checker.check(script.events("".join(calls)), ["progress"])) == expected


@pytest.mark.parametrize(
    ("ending", "claim", "expected"),
    [
        ("@ 20.1\n1 ok", "timely", "valid"),
        ("@ 20.1\n1 ok", "available", "valid"),
        ("@ 30\n1 ok", "available", "invalid"),
        ("@ 30\n1 info abandoned", "available", "invalid"),
        ("@ 30\n1 info no answer within 29 s", "available", "invalid"),
        ("@ 21\n1 info abandoned", "available", "valid"),
        ("@ 30\n1 info abandoned", "timely", "valid"),
        ("1 info gave up", "timely", "invalid"),
        ("1 info raised TimeoutError: 19 s", "timely", "invalid"),
    ],
)
def test_a_wait_without_a_limit_lasts_until_the_lock_is_free(ending, claim, expected):
    text = f"0 acquire a lease_ms=60000\n0 ok\n@ 1\n1 acquire a wait_ms=-1\n@ 20\n0 release a\n0 ok\n{ending}"
    results = checker.check(script.events(text), [claim], Options(plan=Plan(2, scripted=True)))
    assert outcome(results) == expected


def test_a_wait_without_a_limit_does_not_hang_while_the_lock_is_held():
    text = "0 acquire a lease_ms=60000\n0 ok\n1 acquire a wait_ms={}\n@ 30\n1 info abandoned"
    hung = [is_hung(checker.History.of(script.events(text.format(wait))).operations[-1]) for wait in (-1, 1000)]
    assert hung == [False, True]


@pytest.mark.parametrize(
    ("served", "ending", "expected"),
    [
        ("", "info raised ReadTimeout", "valid"),
        ("2 acquire b wait_ms=0\n2 ok", "info raised ReadTimeout", "valid"),
        ("1 acquire b wait_ms=0\n1 ok", "info raised ReadTimeout", "invalid"),
        ("1 acquire b wait_ms=0\n1 ok\n2 acquire a wait_ms=0\n2 info raised Down", "info raised ReadTimeout", "valid"),
        ("1 acquire b wait_ms=0\n1 ok\n2 acquire a wait_ms=0\n2 fail held", "info raised ReadTimeout", "invalid"),
        ("", "fail held", "invalid"),
    ],
)
def test_a_timeout_is_not_blamed_on_the_library_while_its_node_has_not_rejoined(served, ending, expected):
    fault = 'nemesis kill {{"fault": "f1", "action": "{}", "targets": ["n1"]}}\n'
    healed = "".join(map(fault.format, ("inject", "injected", "heal", "healed")))
    text = f"0 acquire c wait_ms=0\n0 ok\n{healed}@ 4\n{served}\n@ 5\n1 acquire a wait_ms=0\n@ 11\n1 {ending}"
    assert outcome(checker.check(script.events(text), ["timely"])) == expected


@pytest.mark.parametrize(("asked_s", "expected"), [(4.6, "valid"), (12, "invalid")])
def test_a_delayed_acquire_without_effect_may_block_the_key_only_briefly(asked_s, expected):
    fault = 'nemesis hold-request {{"fault": "f1", "action": "{}", "targets": ["client-0"]}}\n'
    text = "0 acquire a wait_ms=0\n0 ok\n0 release a\n0 ok\n" + "".join(map(fault.format, ("inject", "injected")))
    text += "0 acquire a lease_ms=60000 wait_ms=0\n@ 3\n0 fail raised NotGranted: timeout\n@ 4\n"
    text += "".join(map(fault.format, ("heal", "healed")))
    text += "".join(f"@ {asked_s + turn / 2}\n1 acquire a wait_ms=0\n1 fail held\n" for turn in range(4))
    results = checker.check(script.events(text), ["available"], Options(plan=Plan(2, scripted=True)))
    assert outcome(results) == expected
