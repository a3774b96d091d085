"""The events that can end a grant: `checker.faults.causes` and `checker.faults.clock_shifts`."""

from checker.faults import clock_shifts, known_limits
from checker.faults.causes import lifetime_ns
from checker.faults.fault_scope import FOREVER
from checker.faults.threats import OTHER_SERVER
from tests.checker.pairs.notation import ns, pairs

SESSION = "lease=session session_timeout_s=8"


def threats(run):
    return list(run.exemptions._causes.reach(run.call).since(0))


@pairs("1 c1* acquire lease=null", "a fixed lease of unknown length: {|lease=renewed}")
def test_a_grant_may_last_forever(run):
    return lifetime_ns(run.options.promises, run.call.lease_ns) == FOREVER


@pairs(
    "survives=[]",
    """
    all servers pause: 2-9 {pause|kill} n1,n2,n3
    some restart: 2-9 kill {n1,n2|n1,n2,n3}
""",
)
def test_more_than_grants_is_at_risk(run):
    return any(run.exemptions.to_all_state())


@pairs(
    "1 c1* acquire",
    """
    a restart: survives=[failover,minority]; 2-9 {kill|pause} n1
    not of a follower: survives=[failover,minority]; 0 leader n2; 2-9 kill {n2|n3}
    a power cut: fsync=deferred; 2-9 {power-cut|kill} n1,n2,n3
    of all servers: fsync=deferred; 2-9 power-cut {n1,n2,n3|n1,n2}
    a brief loss that closes connections: survives=[restart]; 2-2.1 {kill|pause} n1
    an unseen failover: survives=[restart,minority]; 2-9 pause n3; {|0 leader n2}
    a large shift of its clock: lease=renewed; 2-9 client-clock c1 jump={3|1}
    a long outage of its peers: lease=session session_timeout_s=20; 2-{9|3} client-pause c2,c3,c4,c5,c6 peers=true
""",
)
def test_a_grant_is_threatened(run):
    return threats(run)


@pairs(
    "1 c1* acquire",
    """
    an election after a power cut: fsync=deferred; {2-9 power-cut n1,n2,n3|nodes=1; 2-9 power-cut n1}
    a failover that is not seen: survives=[restart,failover]; 2-9 pause n3; {|0 leader n2}
    the loss of the leader: survives=[restart,minority]; 0 leader n2; 2-9 pause {n2|n3}; 4 leader n1
    a restart that is also a loss: survives={[]|[failover,minority]}; 2-9 kill n3
""",
)
def test_a_threat_outlasts_its_fault(run):
    return max(threat.end for threat in threats(run)) > ns(9)


@pairs(
    "lease=renewed connects_to=assigned; 1 c1* acquire",
    """
    complete silence: 2-20 {client-pause c1|delay cuts=c1~n1 delay=900}
    of the only server: nodes={1|3}; 2-20 pause n1
    a restart of all servers: 2-20 {kill|pause} n1,n2,n3
    not of some: 2-20 kill {n1,n2,n3|n1,n2}
    for a whole lease: 2-{20|6} kill n1,n2,n3
""",
)
def test_a_silence_is_sure_to_end_the_grant(run):
    return threats(run)[0].sure


@pairs("lease=renewed; 1 c1* acquire", "a cluster: {2-20 kill n1,n2,n3|nodes=1; 2-20 kill n1}")
def test_a_long_outage_gets_a_second_lease(run):
    return threats(run)[0].resumed > ns(20)


@pairs(
    "lease=renewed; 1 c1* acquire; 2-6 client-pause c1", "if it is large enough: 3-20 delay cuts=c1~n1 delay={900|90}"
)
def test_the_longest_fault_is_named(run):
    return "delay" in threats(run)[0].fault


@pairs(
    "0 leader n2",
    f"""
    a call without a node: lease=renewed connects_to=assigned; 2-9 pause n3; 1 c1* acquire {{node=null|}}
    a balancer: lease=renewed; 2-9 pause n3; 1 c1* acquire node=lb:1; {{0 entry lb:1|}}
    a client that finds the leader: lease=renewed connects_to=any; 1 c1* acquire; 2-9 pause {{n2|n3}}
    no peer: {SESSION}; 1 c1* acquire; 2-9 {{pause n3|client-pause c2,c3,c4,c5,c6 peers=true}}
    a session that ends with its connection: {SESSION} {{|on_disconnect=keeps}}; 1 c1* acquire; 2-3 kill n2
    a closed connection: {SESSION}; 1 c1* acquire; 2-3 {{kill|pause}} n2
    a follower that the lock needs: {SESSION} {{survives=[restart,failover]|}}; 1 c1* acquire; 2-3 kill n3
""",
)
def test_the_holder_may_have_used_another_server(run):
    return any(threat.doubt == OTHER_SERVER for threat in threats(run))


@pairs(
    f"{SESSION}; 1 c1* acquire node=lb:1; 2-3 kill n3",
    """
    behind a balancer: {0 entry lb:1|}
    without a known leader: 0 entry lb:1; {|0 leader n2}
""",
)
def test_any_server_may_have_had_the_connection(run):
    return threats(run)


@pairs("1 c1* acquire; lease=renewed", "a power cut: 2-9 power-cut n1,n2,n3; {fsync=deferred|}")
def test_a_threat_loses_state(run):
    return any(threat.loses_state for threat in threats(run))


@pairs("1 c1* acquire; lease=renewed", "a healed fault: 2-{9|} client-pause c1")
def test_an_exemption_records_its_end(run):
    return threats(run)[0].excuse("", [run.call]).end_s


@pairs(
    "",
    """
    a wall clock: 0 limit name=SERVER_CLOCK words=wall; {clock=wall|}
    a power failure: 0 limit name={POWER_LOSS|CLOSED} words=fsync
    an exit: 0 limit name={EXIT_ON_LOSS|CLOSED} words=on_loss
    a client's clock: 0 limit name={CLIENT_CLOCK|CLOSED} words=clock
    no lease for a node's exit: 0 limit name={CLOSED|FAILED_DISK} words=lease
""",
)
def test_a_limit_names_its_promise(run):
    limit = run.history.events[1].value
    return limit["words"] in known_limits.declaration(getattr(known_limits, limit["name"]), run.options.promises)


@pairs(
    "",
    """
    the system's default: 2-9 clock n1 jump=9 {declared_by=redis|}
    unless the lock declares otherwise: 2-9 clock n1 jump=9 declared_by=redis; {|clock=monotonic}
    the wall clock: clock=wall; 2- clock n1 jump=9 clock={wall|lease}
    with evidence: clock=wall; 2-9 clock n1 jump=9 {|evidence=null}
""",
)
def test_leases_follow_a_shift(run):
    return any(run.exemptions.shifts.since(0))


@pairs(
    "clock=wall",
    """
    when it is put right: 4-{9|20} clock n1 jump=-9
    if it stamped the lease: {2|4}-20 clock n1 jump=-9
""",
)
def test_a_clock_that_is_behind_shortens_a_lease_from_3_s_to_10_s(run):
    return next(run.exemptions.shifts.since(0)).can_shorten(ns(3), ns(10), None)


@pairs("1-5 c1* acquire", "when it is put right: 2-{4|9} clock n1 clock=lease rate=0.5 breaks=true")
def test_a_slow_clock_can_end_a_lease_early(run):
    return clock_shifts.broken_assumption(run.exemptions.timeline, run.call.index, run.call.end)


@pairs("1-5 c1* acquire", "beyond its assumed error: 2-4 clock n1 jump=1 breaks={true|false}")
def test_a_jump_counts(run):
    return clock_shifts.jumped_ns(run.exemptions.timeline, run.call.index, run.call.end)
