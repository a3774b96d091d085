"""A symptom that is planted into the events of a recorded run is in the result, whatever is promised or accepted.

Each seed draws a case with a fault, the lock's promises and the accepted bug IDs. Every replay also asks the second
opinion about the rest of the history.
"""

import contextlib
import random
from dataclasses import replace
from itertools import product
from unittest import mock

import pytest

from checker.promises import EVERYTHING
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.findings.accepted import Accepted, covers
from fencepost.runs.analysis import judging
from tests.fencepost.locktest import accounts, replay
from tests.fencepost.locktest.judging.planted_calls import (
    FIRST,
    KEY,
    SECOND,
    call,
)
from tests.fencepost.locktest.second_opinion import EXIT, NO_GRANT, OVERLAP, TOKEN
from tests.sampling import first_quick

BEFORE, DURING, LONG_AFTER = MOMENTS = "before", "during", "long after"
SYMPTOMS = {
    "two holders": OVERLAP,
    "repeated token": TOKEN,
    "falling token": TOKEN,
    "node exit": EXIT,
    "client exit": EXIT,
    "errors": NO_GRANT,
    "refusals": NO_GRANT,
}
WITH_TOKENS = ("raftlocks", "lockd-in-compose")
OTHERS = ("CorrectRenew", "WatchdogDies", "Flock", "kazoo", "consul", "etcd-lock")
#: Longer than any lease, session or time for recovery.
LONG_S = 300


def events_of(symptom, token, node):
    """Return the events of a symptom on a lock of its own. `token` is None if the lock has no tokens."""
    terms = {"lease_ms": 9000, "wait_ms": 0}

    def turn(client, rise):
        grant = {"grant": FIRST + client} | ({} if token is None else {"token": token + rise})
        return call(client, "acquire", terms, value=grant), call(client, "release", grant)

    if SYMPTOMS[symptom] == EXIT:
        who = {"node": node} if symptom == "node exit" else {"client": "client-0"}
        return [({"process": "nemesis", "type": "info", "f": "exit", "value": who}, 1)]
    if SYMPTOMS[symptom] == NO_GRANT:
        error = "held" if symptom == "refusals" else "raised OSError: no leader"
        return call(0, "acquire", terms, "fail", after_s=10, error=error) * (LONG_S // 10)
    acquire, release = turn(0, 1)
    rival, rival_release = turn(1, {"two holders": 2, "repeated token": 1, "falling token": 0}[symptom])
    if symptom == "two holders":
        return acquire + rival + release + rival_release
    return acquire + release + rival + rival_release


def places(run, action):
    return [place for place, line in enumerate(run["history"][0]) if (line.get("value") or {}).get("action") == action]


def plant(run, symptom, moment, draw):
    lines, steps = run["history"]
    end = len(lines) - 1
    place = {BEFORE: 1, DURING: 1 + draw.choice(places(run, "injected") or [0]), LONG_AFTER: end}[moment]
    tokens = [line["value"]["token"] for line in lines if "token" in (line.get("value") or {})]
    nodes = sorted({line["node"] for line in lines if "node" in line})
    added = events_of(symptom, max(tokens, default=None), draw.choice(nodes))

    def insert(at, events):
        lines[at:at] = [event for event, _ in events]
        steps[at:at] = [ticks for _, ticks in events]

    if (SYMPTOMS[symptom], moment) == (NO_GRANT, DURING):  # it begins in the fault, and outlasts it
        insert(end, added)
        added = [(event, 1) for event, _ in added[:2]]
    insert(place, added)
    if moment == LONG_AFTER:
        steps[place] += LONG_S * SECOND


def check(name, symptom, moment, draw, folder):
    recording = replay.load(name)
    # The cuts before disk calls exist only after other cases, which a replay of one case leaves out.
    runs = [run for run in recording["runs"] if not (replay._RERUN.search(run["case"]) or ".before-" in run["case"])]
    cases = [run["case"] for run in runs if places(run, "healed") and "available" in run["record"]["rules"]["claims"]]
    case = draw.choice([case for case in cases if case.startswith("cluster.")] * 9 + cases)
    for run in runs:
        if run["case"] == case:
            plant(run, symptom, moment, draw)
    declared = {
        "survives": tuple(event for event in EVERYTHING if draw.random() < 0.5),
        "fsync": draw.choice((None, "always", "deferred")),
        "clock": draw.choice((None, "monotonic", "wall")),
        "lease": draw.choice(("ends", "renewed", "session", "never")),
        "session_timeout_s": None,
    }
    rules_of = judging.rules_of

    def drawn_rules(scenario, span_keys, promises):
        return rules_of(scenario, span_keys, replace(promises, **declared) if scenario.name == case else promises)

    with (
        mock.patch.object(replay, "load", return_value=recording),
        mock.patch.object(judging, "rules_of", drawn_rules),
        mock.patch.object(LockTestState, "summarize", autospec=True, side_effect=LockTestState.summarize) as summarize,
        contextlib.suppress(replay.StaleRecordingError),  # a spoiled trace leads to fewer cases
    ):
        replay.replayed(name, folder, only=(case,))
    test_state, lock, *rest, _ = summarize.call_args.args
    strict = test_state.summarize(lock, *rest, Tolerance())

    kind = SYMPTOMS[symptom]
    first = test_state.log.of(case)[0]
    own = {cause.claim for cause, finding in first.causes.items() if finding.key in (KEY, None)}
    own.update(accounts.CLAIMS[kind])
    # Accepting one part of an entry covers its milder parts.
    others = [
        part
        for bug in (*strict.failures, *strict.unconfirmed)
        for part in bug.parts
        if not any(
            case in one.cases and one.claim in own and (one == part or covers(part.violated, one.violated))
            for one in bug.parts
        )
    ]
    accepted = {bug.id: Accepted(bug.id, "known") for bug in others if draw.random() < 0.9}
    safety_only = kind in (OVERLAP, TOKEN) and draw.random() < 0.5
    result = test_state.summarize(lock, *rest, Tolerance(safety_only, accepted))

    told = f"{symptom} {moment} the fault of {case} in {name}, with {declared}: {result.summary}"
    items = accounts.items_of(first.attempt, replace(lock.promises, **declared))
    planted = [item for item in items if item.kind == kind and item.key in (KEY, None)]
    assert planted, told
    account = accounts.account(planted[-1], first.attempt, result, folder)
    if account == accounts.LIMIT:
        assert moment == DURING, told
        # Only what a client leaves behind may keep a lock taken for good.
        assert kind != NO_GRANT or (first.attempt.waived and first.attempt.case.waiver.lasting), told
    else:
        assert (account is not None, result.exit_code in (1, 2)) == (True, True), told


@pytest.mark.parametrize(("symptom", "moment"), first_quick([("two holders", BEFORE), ("errors", LONG_AFTER)], 1))
def test_a_sample(symptom, moment, tmp_path):
    check(WITH_TOKENS[0], symptom, moment, random.Random(symptom + moment), tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(5))
@pytest.mark.parametrize(("symptom", "moment"), list(product(SYMPTOMS, MOMENTS)))
def test_each_symptom_at_each_moment(symptom, moment, seed, tmp_path):
    draw = random.Random(f"{symptom} {moment} {seed}")
    name = draw.choice(WITH_TOKENS if SYMPTOMS[symptom] == TOKEN else WITH_TOKENS + OTHERS)
    check(name, symptom, moment, draw, tmp_path)
