"""Both engines give the same results, on each side of each reason for which the columns decline a history."""

import json
import sys
from dataclasses import replace
from pathlib import Path
from unittest import mock

import msgspec
import pytest

import checker
from checker import DEFAULT_CLAIMS, Engine, Options, Plan, Promises
from checker.faults import unseen_syncs
from checker.faults.traits import TRAITS
from checker.promises import EVERYTHING
from tests.checker import script


def note(name, /, **value):
    return f"nemesis {name} {json.dumps(value)}\n"


def fault(kind, targets=("n1",), evidence="seen", **detail):
    injected = note(kind, fault="f1", action="injected", targets=targets, evidence=evidence, detail=detail)
    return injected + note(kind, fault="f1", action="healed")


def turn(client, token, key="b"):
    return f"{client} acquire {key}\n{client} ok {token}\n{client} release {key} {token}\n{client} ok\n"


def promising(**promises):
    return Options(promises=replace(Promises(tokens="per-key", survives=EVERYTHING), **promises))


START = note("phase", name="main", clients=2, nodes=1)
HELD, SECOND = f"{START}0 acquire a\n0 ok 1\n", "1 acquire a\n1 ok 2\n"
REFUSED = "1 acquire a\n1 fail held\n"
LOAD = f"{HELD}{REFUSED}0 release a 1\n0 ok\n{turn(1, 2)}"
READY, FINAL = note("ready", seconds=1.5), note("phase", name="final")
ERROR = "1 acquire c\n1 fail unavailable\n"
OUTAGE = "".join(f"@ {seconds}\n{ERROR}" for seconds in range(1, 70, 5))
JUMP = fault("clock", clock="wall", jump=60 * 10**9, declared_by="the system")
NOTHING, RUN = Options(), Options(plan=Plan(scripted=True))

#: By reason: a history and its options.
DECLINED = {
    "a node exited": (LOAD + note("exit", node="n1"), NOTHING),
    "a client exited": (LOAD + note("exit", client=1), NOTHING),
    "logs were read": (LOAD + note("logs-read", lines=3), NOTHING),
    "replicas were read": (LOAD + note("replicas"), RUN),
    "a holder asked": (f"{HELD}@ 9\n{SECOND}0 lost a 1\n0 fail held", NOTHING),
    "an exempt clock jump": (HELD + JUMP + SECOND, promising()),
    "cut short": (LOAD + note("phase", name="final", cut_short="the time was up"), RUN),
    "no final grant": (LOAD + READY + FINAL + ERROR, RUN),
    "no final grant, and no probe": (LOAD + FINAL + ERROR, RUN),
    "no final call": (LOAD + READY, RUN),
    "low coverage": (START + ERROR, Options(plan=Plan(clients=2))),
    "a nested acquire": (f"{HELD}0 acquire a\n0 ok 1", NOTHING),
    "a token that was not granted": (f"{HELD}0 write a 7\n0 ok", NOTHING),
    "no token": (f"{HELD}1 acquire a\n1 ok", NOTHING),
    "readers": ("0 acquire a shared=true\n0 ok 1\n1 acquire a shared=true\n1 ok 2", NOTHING),
    "threads": (f"{HELD}0 acquire a thread=1\n0 ok 2", NOTHING),
    "dense tokens": (LOAD + turn(1, 9), Options(tokens_dense=True)),
    "a semaphore": (HELD + SECOND, promising(permits=2)),
    "no tokens promised": (HELD + SECOND, promising(tokens="none")),
    "a session": (f"{HELD}@ 9\n{SECOND}", promising(lease="session")),
    "a restart is not survived": (HELD + fault("kill") + SECOND, promising(survives=())),
    "deferred fsync": (HELD + fault("power-cut") + SECOND, promising(fsync="deferred")),
    "wall clock": (HELD + SECOND, promising(clock="wall")),
}
DECLINED_WITH_RECOVERY = {
    "a search": (LOAD, Options(across_keys=True)),
    "a step must be served": (LOAD, Options(must_serve=("own",))),
    "a wait ran out": (f"{LOAD}@ 90\n" + note("no-recovery", ms=60_000, nodes=["n1"]), NOTHING),
    "an unmet need": (LOAD + note("step", unserved_since=0), NOTHING),
    "a final acquire failed": (LOAD + READY + FINAL + ERROR, NOTHING),
    "an outage": (LOAD + OUTAGE, NOTHING),
}
TAKEN = {
    "a history": (LOAD, NOTHING),
    "a run": (LOAD, RUN),
    "a whole run": (LOAD + READY + FINAL + turn(0, 3), RUN),
    "promises": (HELD + fault("kill") + SECOND, promising()),
    "definite answers": (HELD + fault("kill") + SECOND, Options(definite_answers=True)),
    "a clock jump": (HELD + JUMP + SECOND, NOTHING),
    "a clock jump that is survived": (HELD + JUMP + SECOND, promising(clock="monotonic")),
    "a skipped fault": (LOAD + note("kill", fault="f1", action="skipped", evidence="no leader"), RUN),
    "a busy machine": (f"{LOAD}@ 9\n" + note("busy", ms=3000), RUN),
    "a hung call": (f"{LOAD}1 acquire c wait_ms=0\n@ 20\n1 info no answer within 5 s", RUN),
    "unseen syncs": (HELD + fault("power-cut", evidence=unseen_syncs.EVIDENCE) + SECOND, NOTHING),
}


def is_declined(events, options, claims, folder):
    """Assert that the engines agree, and return whether the columns left the history to the other."""
    path = folder / "history.jsonl"
    path.write_bytes(msgspec.json.Encoder().encode_lines(events))
    with mock.patch.object(sys.modules["checker.check"], "read", wraps=checker.read) as read:
        by_columns = checker.check_file(path, claims, options, Engine.COLUMNS)
    assert replace(by_columns, seconds=0) == replace(checker.check(events, claims, options), seconds=0)
    return read.called


@pytest.mark.parametrize("name", [*DECLINED, *DECLINED_WITH_RECOVERY, *TAKEN])
def test_each_reason_to_decline(name, tmp_path):
    text, options = (DECLINED | DECLINED_WITH_RECOVERY | TAKEN)[name]
    assert is_declined(script.events(text), options, DEFAULT_CLAIMS, tmp_path) == (name in DECLINED)
    assert is_declined(script.events(text), options, (*DEFAULT_CLAIMS, "recovery"), tmp_path) == (name not in TAKEN)


@pytest.mark.parametrize("kind", TRAITS)
def test_two_holders_after_each_kind_of_fault(kind, tmp_path):
    for target in ("n1", "client-0"):
        for options in (NOTHING, promising()):
            is_declined(script.events(HELD + fault(kind, [target]) + SECOND), options, DEFAULT_CLAIMS, tmp_path)


def test_a_recorded_run(tmp_path):
    events = checker.read(Path(__file__).parents[1] / "compatibility/stored/run/history.jsonl").events
    assert not is_declined(events, replace(promising(), plan=RUN.plan), DEFAULT_CLAIMS, tmp_path)
