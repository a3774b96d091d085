"""What a fault reaches: `fault_scope`, `affected_clients`, `involved_clients` and `silent_holders`."""

from unittest import mock

from checker.faults import affected_clients, unseen_syncs
from checker.faults.fault_scope import FOREVER, PEER_OUTAGE, is_slight
from checker.faults.faults_during_calls import FaultWindows
from checker.faults.traits import Effect, kinds_with, traits
from tests.checker.pairs.notation import ns, pairs


@pairs(
    "",
    """
    the links of all clients: 2-9 {client-partition|partition} n1 cuts=c1~n1
    no targets: 2-9 client-pause {|c1,client-x}
""",
)
def test_a_fault_can_affect_any_client(run):
    return run.faults[0].clients is None


@pairs("2 c1 acquire", "after an unknown outcome: 1 c0 acquire {timeout|held}")
def test_one_client_continues_as_the_next_process(run):
    return affected_clients.count(run.history.operations) == 1


@pairs(
    "",
    """
    a slight one that closes connections: 2-9 delay n1 delay=1 {closes=true|}
    one rejected request: 2-9 {error-reply c1|delay c1 delay=1}
    a delay in seconds: 2-9 delay n1 delay={1s|1ms}
    a delay of unknown length: 2-9 delay n1 delay={long|1ms}
    a shift of unknown size: 2-9 clock n1 {rate=2|jump=0.001}
""",
)
def test_a_fault_is_felt(run):
    return run.faults


@pairs(
    "",
    """
    one lost message: 2-9 {drop-reply|hold-reply} c1
    lost packets: 2-9 {loss|corrupt} n1 share=0.1
    not too many: 2-9 loss n1 share={0.1|0.6}
""",
)
def test_its_delay_has_a_limit(run):
    return run.faults[0].lag < FOREVER


@pairs(
    "",
    """
    a delay: 2-9 {delay|disk-slow} n1 delay=100 slow_ms=100
    of known length: 2-9 delay n1 {delay=100|}
""",
)
def test_messages_arrive_after_the_healing(run):
    return run.faults[0].delivered > ns(9)


@pairs(
    "3 c1* acquire",
    """
    no clock: 2-9 {pause|clock} n1
    no closed connection: 2-9 {pause|kill} n1
""",
)
def test_a_request_is_held_up(run):
    return run.exemptions.impacts.delivered_by(run.call, ns(3)) > ns(3)


@pairs(
    "",
    """
    no cut of client links: 2-9 {pause|client-partition} n1
    no clock: 2-9 {pause|clock} n1
""",
)
def test_a_fault_is_an_outage(run):
    return run.faults[0].outage


@pairs("2-15 answers-again n1", "a memory limit: 2-9 starve n1 {memory=9|cpu=9}")
def test_a_restart_lasts_until_its_node_answers(run):
    return run.faults[0].end > ns(9)


@pairs(
    "",
    """
    a server's: 2-9 {clock n1|client-clock c1} jump=1
    no lease clock: 2-9 clock n1 jump=1 {|clock=lease}
""",
)
def test_a_wall_clock_is_shifted(run):
    return run.faults[0].wall_clock


@pairs(
    "0 leader n2",
    """
    no targets: 2-9 command {|n3}
    a transfer: 2-9 {transfer|command} n3
    the leader: 2-9 pause {n2|n3}
    two outages: 2-9 pause n1; 3-9 {pause|clock} n3
    equally severe ones: 2-9 pause n1; 3-9 {pause|disk-slow} n3 slow_ms=100
    while both last: 2-9 pause n1; 3-{9|4} pause n3
    no client: 2-9 partition cuts=n1~n1,n1~{n3,n3~c1|c1}
""",
)
def test_the_quorum_is_lost_at_8_s(run):
    return any(fault.quorum and fault.lag == FOREVER and fault.end >= ns(8) for fault in run.faults)


@pairs("0 leader n2; 2-9 pause n1", "unless one is enough: 3-9 pause {n3|n2}")
def test_two_outages_count_together(run):
    return len(run.faults) > 2


@pairs("", "peers: 2-9 client-pause c1,c2,c3,c4,c5 {peers=true|}")
def test_clients_lose_their_majority(run):
    return any(fault.kind == PEER_OUTAGE for fault in run.faults)


@pairs(
    "",
    """
    a short delay: 2-9 delay n1 delay={1|100}
    no lost message: 2-9 {delay|drop-reply} n1 delay=1
""",
)
def test_a_fault_is_slight(run):
    (fault,) = run.exemptions.timeline.faults
    return is_slight(fault.kind, run.exemptions.timeline.details[fault.id])


@pairs("", "starvation: 2-9 {starve|pause} n1")
def test_a_process_may_end_without_a_restart(run):
    kind = run.faults[0].kind
    return traits(kind).may_end_process and kind not in kinds_with(Effect.RESTARTS)


@pairs(
    "",
    """
    of a server: 3 c1* acquire; 2-9 {kill n1|client-kill c2}
    that is not ignored: 3 c1* acquire; 2-9 {kill|pause} n1
    a short call: 3-{20|40} c1* acquire; 2-9 kill n1
""",
)
def test_a_call_is_within_an_outage(run):
    return FaultWindows(run.exemptions.impacts, ["pause"], run.history.operations).is_within_outage(run.call, ns(30))


@pairs(
    "1-20 c3 acquire key=c; 3 c2 acquire key=b; 5 c1* acquire",
    """
    a server's fault: 2-9 {pause n3|client-pause c3}
    a peer's: 2-9 client-pause c3 {peers=true|}
""",
)
def test_a_grant_does_not_end_the_trouble(run):
    return run.exemptions.clients.troubled_until(run.call) == ns(9)


@pairs(
    "0 leader n2",
    """
    a lease of known length: 1 c1* acquire lease={4|null}; 2-30 client-pause c1
    a delay adds its own length: 1 c1* acquire; 2-30 client-pause c1; 0-40 delay cuts=c1~n1 delay={100|9000}
    a degraded server may take any time: 1 c1* acquire; 2-30 client-pause c1; 0-40 throttle {n3|n1}
    a held request arrives: 1 c1* acquire; 2-30 client-pause c1; 1.5-{5|25} hold-request c1
    if it was sent: 1 c1* acquire; 2-30 client-pause c1; {3|1.5}-25 hold-request c1
    no balancer: 1 c1* acquire; 2-30 partition c1; {|0 entry lb:1}
    its own requests are cut: 1 c1* acquire; 2-30 partition cuts=c1>n1,c1>n2,{c1|c2}>n3
""",
)
def test_a_silent_holder_loses_its_lock(run):
    return any(run.exemptions.silent.expired([run.call], FOREVER, 0))


@pairs(
    "lease=session; 5 c2* acquire",
    """
    a declared timeout: {session_timeout_s=4|}; 2-90 client-pause c1
    silence: session_timeout_s=4; 2-90 {client-pause|hold-request} c1
""",
)
def test_a_blocking_session_ends(run):
    return run.exemptions.silent.session_end(run.faults[0], run.call) < FOREVER


@pairs(
    "checks=[mutual-exclusion]; 1 c1 acquire; 5 c2 acquire",
    """
    on such a machine: 2-3 power-cut n1 {evidence=UNSEEN|}
    after the cut: {2|6}-9 power-cut n1 evidence=UNSEEN
    for a violation: 2-3 power-cut n1 evidence=UNSEEN; {|2-9 clock n1 breaks=true}
""",
)
def test_a_finding_warns_of_unseen_syncs(run):
    with mock.patch.object(unseen_syncs, "EVIDENCE", "UNSEEN"):
        (finding,) = run.findings
    return unseen_syncs.with_caveat(finding.message, finding).count(unseen_syncs.CAVEAT) == 1
