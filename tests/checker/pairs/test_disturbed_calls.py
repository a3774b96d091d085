"""How long faults and stalls explain a call: `disturbed_time`, `open_calls` and `recovered_callers`."""

from dataclasses import replace
from unittest import mock

from checker import ClaimResult, Verdict
from checker.explain.finding_messages import FindingBuilder
from checker.faults import open_calls
from checker.faults.recovered_callers import recovered_calls
from tests.checker.pairs.notation import ns, pairs


@pairs(
    "20 c1* acquire raised",
    """
    after a server's fault: 2-3 {kill n1|client-kill c2}
    until a grant: 2-3 kill n1; 5 c4 {inspect|acquire} key=b
    or while its key only raises: 2-3 kill n1; 5 c4 acquire key=b; 6 c2 acquire raised; 7 c2 acquire {raised|held}
""",
)
def test_a_node_may_not_have_rejoined(run):
    return run.time.before_rejoining(run.call)


@pairs(
    "",
    """
    a violation: 0 finding {|verdict=unknown}; 10-20 c1* acquire; 11-19 busy
    no refusal: 0 finding; 10-20 c1* acquire {ok|held}; 11-19 busy
    more than the usual stalls: 0 finding; 10-13 c1* acquire; 10-{12.5|11.9} busy
    half of a delay: 0 finding {kind=late-answer|} late_s=6; 10-30 c1* acquire; 11-15 busy
    a backlog under load: 0 finding kind=late-answer late_s=6; 10-30 c1* acquire; 1-5 busy; {across_keys=true|}
""",
)
def test_starvation_is_a_doubt(run):
    data = run.history.events[1].value
    verdict = Verdict(data.get("verdict", "invalid"))
    finding = FindingBuilder(run.exemptions.timeline).finding("", verdict, "", [(run.call, "cited")], data=data)
    result = replace(run.time, under_load=run.options.across_keys).judge(lambda _: ClaimResult(verdict, (finding,)))
    return result.findings[0].data.get("kind") == "cpu-starvation"


@pairs("1-5 busy n1", "a violation: 0 result verdict={INVALID|NOT_JUDGED}")
def test_suspected_stalls_change_a_verdict(run):
    verdict = Verdict[run.history.events[1].value["verdict"]]
    check = mock.Mock(side_effect=[ClaimResult(verdict), ClaimResult(Verdict.VALID)])
    return run.time.judge(check).verdict is not verdict


@pairs("", "a stall that a failure detector notices: {4|4.2}-5 busy n1")
def test_a_starved_server_gets_time_for_an_election(run):
    return run.time._starved_servers()[None][0][1] == ns(7)


@pairs(
    "1-4 c1* acquire",
    """
    enough trips: 1..{1.7|1.6}/0.1 trip took=0.09
    within the call: 1..1.6/0.1 trip took=0.09; 3.9-{3.99|4.1} trip
    most of them: 1..1.7/0.1 trip took=0.09; 2..{2.6|2.7}/0.1 trip took=0.001
    a share of its time: 1..1.7/0.1 trip took={0.09|0.02}
""",
)
def test_slow_requests_may_explain_a_call(run):
    trips = [(event.time - event.value["ms"] * 10**6, event.time) for event in run.history.events if event.f == "trip"]
    return replace(run.time, round_trips={1: trips})._slowed_calls()


@pairs("0 leader n2; 5-9 c1* acquire", "a fault: {2-3 pause n3|}")
def test_an_open_call_is_explained(run):
    return open_calls.explained(run.call, run.faults, run.exemptions)


@pairs(
    "12 c1* acquire",
    """
    between servers: 2-9 partition {n1|c1}
    a healed one: 2-{9|20} partition n1
""",
)
def test_a_cut_lingers(run):
    return open_calls.lingering_cuts(run.call, run.exemptions)


@pairs(
    "0.5 c2 acquire; 20 c2 release; 1-25 c1* acquire waited wait=24 lease=60; 5 c4 acquire key=b",
    """
    no slow recovery is declared: 2-3 kill n1; {|recovery_s_max=60}
    it has no place in a queue: 2-3 kill n1; {|fair=true}
    its timers are intact: 2-3 {kill|clock} n1
    its node served before another had booted: 2-12 {kill n3|client-disconnect c1} heals=3
""",
)
def test_a_waiter_must_be_awake(run):
    return open_calls.waiting_since(run.call, run.faults, run.exemptions)


@pairs(
    "2-9 kill n1",
    """
    a call has worked since the fault: {10|5} c1 acquire key=b; 50 c1* acquire raised
""",
)
def test_a_caller_has_recovered(run):
    return run.call.index in recovered_calls(run.history, run.exemptions)


@pairs(
    "10 c1 acquire key=b",
    """
    an exception: 2-9 kill n1; 50 c1* acquire {raised|ok}
    a long pause: 2-{9|2.5} pause n1; 50 c1* acquire raised
    an election: 2-2.5 pause n1; 0 leader n1; {3 leader n2|}; 50 c1* acquire raised
""",
)
def test_a_connection_may_be_stale(run):
    return recovered_calls(run.history, run.exemptions)[run.call.index]
