"""The fault of a client never removes a violation, unless that client shares the key or can block the server."""

import random
from unittest import mock

import pytest

import checker
from checker import Options, Promises
from checker.promises import EVERYTHING
from checker.verifier import ghost_locks
from tests.checker.claims.timed_lines import RAISES, USED, acquire, attempts, events, fault, final, release
from tests.checker.samples import sizes
from tests.checker.simulated_locks import PERMANENT, Simulation
from tests.checker.uninvolved_client import FAULTS, violations, with_fault
from tests.fencepost.locktest import replay
from tests.sampling import first_quick

HANG = USED + acquire(10, 2, "info no answer within 30 s", took=30)
ERRORS = USED + [line for at in range(5, 50, 3) for line in acquire(at, 2, "fail not-connected")]
STALL = [line for at in range(5, 50, 5) for client in (1, 2) for line in acquire(at + client, client, "fail no-leader")]
HUNG_UP = [(5, "1 acquire a lease_ms=99000 abandon_ms=0"), (5.1, "1 info abandoned")]
REFUSED_AT_THE_END = final(50) + attempts(51, 56, "fail held", process=2)
RECOVERED = USED + fault("kill", "n1", 3, 4) + acquire(6, 2) + release(7, 2)

#: The claim that each history violates, and the lock's lease.
VIOLATIONS = {
    "two holders": ("mutual-exclusion", acquire(1, 1) + acquire(40, 2), "session"),
    "a free lock is refused": ("available", USED + attempts(10, 15, "fail held"), "ends"),
    "a hang": ("available", HANG, "ends"),
    "errors": ("available", ERRORS, "ends"),
    "a failed release": ("available", USED + acquire(5, 1) + release(6, 1, RAISES) + REFUSED_AT_THE_END, "never"),
    "an exception": ("errors", USED + acquire(30, 2, RAISES), "ends"),
    "a timeout": ("errors", USED + acquire(30, 2, "info raised TimeoutError"), "ends"),
    "an exception after a recovery": ("errors", RECOVERED + acquire(40, 2, "info raised KeyError: 1"), "ends"),
    "a late answer": ("timely", USED + acquire(10, 2, took=20), "ends"),
    "a wrong answer": ("answers", acquire(5, 1) + release(6, 1, "fail not-held"), "ends"),
    "a stalled majority": ("progress", USED + STALL, "ends"),
    "a ghost": ("ghosts", HUNG_UP + REFUSED_AT_THE_END, "ends"),
}


RECORDED = "CrossesReplies", "dogpile-handover", "GetThenRenew", "LostWakeup", "round2-lock12", "slots", "crashing"


def options_of(lease):
    return Options(promises=Promises(lease=lease, survives=EVERYTHING), nodes=3)


def kept_violations(history, claims, options, faults):
    """Return the number of violations, all of which must remain under each of the faults."""
    before = violations(history, claims, options)
    for added in faults if before else ():
        changed, changed_options = with_fault(history, options, *added)
        assert violations(changed, claims, changed_options) >= before, added
    return len(before)


def drawn_faults(draws):
    return [("pause", 0, 1), (draws.choice(list(FAULTS)), *sorted((draws.random(), draws.random())))]


@pytest.mark.parametrize(("claim", "lines", "lease"), VIOLATIONS.values(), ids=VIOLATIONS)
def test_each_kind_of_violation_remains(claim, lines, lease):
    assert kept_violations(events(lines), [claim], options_of(lease), [(name, 0.05, 0.95) for name in FAULTS])


@sizes(10, 2000)
def test_the_violations_of_simulated_locks_remain(histories):
    claims = "mutual-exclusion", "permits", "available", "told", "answers", "timely", "errors", "progress"
    kept = 0
    for seed in range(histories):
        draws = random.Random(seed)
        run = Simulation(seed, draws.choice(("two-holders", *PERMANENT)))
        kept += kept_violations(run.events, claims, run.options, drawn_faults(draws))
    assert kept > histories / 2


@pytest.mark.parametrize("name", first_quick(RECORDED, 1))
def test_the_violations_of_recorded_locks_remain(name):
    with mock.patch.object(checker, "check", wraps=checker.check) as check:
        inputs = [check.call_args.args for _, results in replay.checked(name) if results.violated]
    assert inputs
    draws = random.Random(name)
    for history, claims, options in inputs:
        assert kept_violations(history.events, claims, options, drawn_faults(draws))


def call_of_client_3(key, start, end, answer="fail held"):
    return [(start, f"3 acquire {key}"), (end, f"3 {answer}")]


def hit(kind, **detail):
    return fault(kind, "client-3", 4, 50, **detail)


IN_A_CALL = call_of_client_3("b", 3, 51)
HOLDING = call_of_client_3("b", 3, 3.1, "ok")
#: What client 3 does and suffers, the lock's lease, and whether that can explain the failures of client 2 on `a`.
OTHERS = {
    "paused between calls": (hit("client-pause") + call_of_client_3("b", 3, 3.1, "fail busy"), "ends", False),
    "paused in a call": (hit("client-pause") + IN_A_CALL, "ends", True),
    "killed in a call": (hit("client-kill") + IN_A_CALL, "ends", False),
    "its clock jumps in a call": (hit("client-clock") + IN_A_CALL, "ends", False),
    "paused after using the key": (hit("client-pause") + call_of_client_3("a", 1.5, 1.6), "ends", True),
    "paused before using the key": (hit("client-pause") + call_of_client_3("a", 55, 55.1, "ok"), "ends", False),
    "paused with a fixed lease": (hit("client-pause") + HOLDING, "ends", False),
    "paused with a renewed lease": (hit("client-pause") + HOLDING, "renewed", True),
    "paused after its release": (hit("client-pause") + HOLDING + [(3.5, "3 release b\n3 ok")], "renewed", False),
    "a request from the background is held": (hit("hold-request"), "ends", True),
    "a paused peer": (hit("client-pause", peers=True), "ends", True),
}


@pytest.mark.parametrize(("lines", "lease", "is_involved"), OTHERS.values(), ids=OTHERS)
@pytest.mark.parametrize("violation", ["a hang", "errors", "an exception", "a stalled majority"])
def test_another_client_must_share_the_key_or_be_able_to_block_the_server(violation, lines, lease, is_involved):
    claim, failures, _ = VIOLATIONS[violation]
    found = violations(events(failures + lines), [claim], options_of(lease))
    assert found.isdisjoint({(claim, "a"), (claim, None)}) is is_involved


@pytest.mark.parametrize(("client", "verdict"), [(1, "valid"), (3, "invalid")])
@pytest.mark.parametrize("kind", ["client-pause", "partition"])
def test_the_verifier_agrees_on_whose_fault_may_leave_a_ghost(kind, client, verdict):
    detail = {"cuts": [[f"client-{client}", "n1"]]} if kind == "partition" else {}
    history = checker.History.of(events(HUNG_UP + REFUSED_AT_THE_END + fault(kind, f"client-{client}", 4, 9, **detail)))
    assert bool(checker.check(history, ["ghosts"]).violated) is (verdict == "invalid")
    ghost_locks.verify(history, None, mock.Mock(verdict=verdict, operations=[history.operations[-1].index]))
