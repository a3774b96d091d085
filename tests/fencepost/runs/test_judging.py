"""The rules by which a run is judged follow from its scenario and its recorded requests."""

from dataclasses import replace
from types import SimpleNamespace
from unittest import mock

import pytest

import checker
from checker import History, Options, Plan, Promises
from checker.claims import asserted, recovery
from cluster.wire.log import Record
from fencepost.runs.analysis import judging
from fencepost.runs.analysis.record import Rules
from fencepost.scenario import Scenario
from tests.checker import script
from workloads.spec import Step, WorkloadSpec

SCENARIO = Scenario(
    "load", WorkloadSpec("mutex", clients=2, keys=1, rate=5, lease_ms=1000, hold_ms=(5, 20)), 10**9, checks=("fencing",)
)
WALK, KILL = SimpleNamespace(fault="random", is_walk=True), SimpleNamespace(fault="kill", is_walk=False)
HISTORY = History.of(script.events("@ 1\n1 acquire a\n@ 2\n1 ok 1"))
SENT_NS, ANSWERED_NS = 1_100_000_000, 1_200_000_000


def rules_of(steps=None, **fields):
    workload = replace(SCENARIO.workload, steps=steps)
    return judging.rules_of(replace(SCENARIO, workload=workload, **fields), False, None)


def record(kind, index=9, time=SENT_NS, client="client-1", node="n1", of=None):
    return Record(index, time, kind, client, node, 1, "SET", of)


EXCHANGE = [record("request", 1), record("reply", 2, ANSWERED_NS, of=1)]


def options_for(wire, **fields):
    """Return the options that the checker gets."""
    options = replace(Options(plan=Plan(clients=2), promises=Promises(lease="renewed"), nodes=3), **fields)
    with mock.patch.object(checker, "check") as check:
        judging.judge(HISTORY.events, Rules((), options), wire, parts=False)
    return check.call_args.args[2]


@pytest.mark.parametrize(
    ("fields", "implied"),
    [
        ({"nemesis": (KILL,)}, ()),
        ({"nemesis": (WALK,)}, (recovery.CLAIM,)),
        ({"steps": (Step(at_ns=0, client=0, do="acquire", key="a", expect="ok"),)}, (asserted.CLAIM,)),
    ],
)
def test_a_walk_and_an_expectation_add_their_check_once(fields, implied):
    claims = ("fencing", *implied)
    assert rules_of(**fields).claims == rules_of(**fields, checks=claims).claims == claims


def test_service_is_owed_only_to_the_named_steps_that_demand_it():
    step = Step(at_ns=0, client=0, do="acquire", key="a", id="owed", must_serve=True)
    steps = step, replace(step, id=None), replace(step, id="optional", must_serve=False)
    assert rules_of(steps).options.must_serve == ("owed",)


@pytest.mark.parametrize(
    ("traits", "fails_over"), [({}, None), ({"roles": ("primary",)}, True), ({"reports_leader": True}, True)]
)
def test_a_system_with_roles_or_a_leader_fails_over(monkeypatch, traits, fails_over):
    monkeypatch.setattr(judging.systems, "create", lambda _: type("Own", (), {"reports_leader": False, **traits})())
    assert judging.fails_over("own") is fails_over


def test_agreement_is_checked_only_with_the_nodes_evidence():
    assert judging.with_evidence(rules_of(), None).claims == ("fencing",)
    assert judging.with_evidence(rules_of(), object()).claims == ("fencing", judging.AGREEMENT)


@pytest.mark.parametrize(
    ("wire", "fields", "connects_to"),
    [
        (EXCHANGE, {}, "assigned"),
        ([*EXCHANGE, record("request", node="n2")], {}, "any"),
        ([*EXCHANGE, record("request", node="n2", client="probe")], {}, "assigned"),
        ([*EXCHANGE, record("truncated")], {}, None),
        ([record("request", time=0), record("reply")], {}, None),
        (EXCHANGE, {"nodes": 1}, None),
        (EXCHANGE, {"promises": Promises(connects_to="any")}, "any"),
        (EXCHANGE, {"plan": None}, None),
        (EXCHANGE, {"plan": Plan()}, None),
    ],
)
def test_only_a_whole_record_shows_that_clients_stay_with_their_server(wire, fields, connects_to):
    assert options_for(wire, **fields).promises.connects_to == connects_to


def test_without_requests_nothing_is_concluded():
    assert judging.connects_to([record("reply")], History((), (), {}), 2) is None
    trips = {1: [(1, 2)]}
    assert options_for([], round_trips=trips).round_trips == trips


def test_a_round_trip_is_a_clients_request_with_its_reply():
    others = [record("dropped", of=1), record("reply"), record("reply", of=2), record("reply", of=1, client="probe")]
    assert options_for(EXCHANGE + others, promises=None).round_trips == {1: [(SENT_NS, ANSWERED_NS)]}


@pytest.mark.parametrize(("lease", "has_writes"), [("renewed", True), ("ends", False)])
def test_only_a_lock_that_is_kept_alive_needs_the_times_of_its_writes(lease, has_writes):
    assert bool(options_for(EXCHANGE, promises=Promises(lease=lease)).writes) == has_writes


@pytest.mark.parametrize(("parts", "limit", "is_reduced"), [(True, 1, True), (False, 1, False), (True, 0, False)])
def test_only_a_short_history_is_reduced_and_only_on_request(monkeypatch, parts, limit, is_reduced):
    monkeypatch.setattr(judging, "OPERATIONS_MAX_FOR_PARTS", limit)
    with mock.patch.object(judging, "with_parts") as reduce:
        judging.judge(HISTORY, Rules(("fencing",), Options()), parts=parts)
    assert reduce.called == is_reduced
