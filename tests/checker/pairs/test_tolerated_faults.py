"""The faults that a lock must serve through: `checker.faults.tolerated_faults`."""

from checker.faults.fault_scope import FOREVER
from tests.checker.pairs.notation import ns, pairs


@pairs(
    "0 leader n2",
    """
    a clock that leases do not follow: 5 c1* acquire; survives=[] clock={monotonic|wall}; 2-9 clock n1 jump=9
    which is a wall clock: 5 c1* acquire; clock=monotonic; 2-9 clock n1 jump=9 {|clock=lease}
    a slight shift of a follower: 5 c1* acquire; 2-9 clock n3 jump={0.1|9}
    of its wall clock: 5 c1* acquire; 2-9 clock n3 jump=0.1 {|clock=lease}
    a refusal under a known shift: 5 c1* acquire held; 2-9 clock n3 {jump=9|clock=wall rate=2}
    a known node: 5 c1* acquire {|node=null}; 2-9 pause n3
    no balancer: 5 c1* acquire node=lb:1; {|0 entry lb:1}; 2-9 pause n3
    no failover: survives=[minority]; 5 c1* acquire; 2-9 pause {n3|n2}
    no fault of its own: 5 c1* acquire; 2-9 throttle {n3|cuts=c1~n3}
    known targets: 5 c1* acquire; 2-9 pause {n3|}
    no other service: 5 c1* acquire; 2-9 pause n3 {|services=[n3]}
    a whole minority: nodes=5; 5 c1* acquire; 2-9 partition cuts=n4~n5,n4~n1,n4~n2,n4~n3,n5~n1,n5~n2{,n5~n3|}
    and no other link: nodes=5; 5 c1* acquire; 2-9 partition cuts=n5~n1,n5~n2,n5~n3,n5~n4{|,n3~n4}
""",
)
def test_the_client_must_be_served(run):
    return run.exemptions.tolerated.must_serve(run.call, run.faults)


@pairs(
    "survives=[minority]; 5 c1* acquire",
    """
    a known leader: 2-9 pause n3; {0 leader n2|}
    independent servers: 2-9 throttle n3; {fails_over=false|}
""",
)
def test_the_client_must_be_served_without_a_failover(run):
    return run.exemptions.tolerated.must_serve(run.call, run.faults)


@pairs(
    "0 leader n2; 5 c1* acquire",
    """
    no election: 2-9 pause n3; {|4 leader n1}
    no leader: 2-9 pause {n3|n2}
    no choice of servers: 2-9 pause n3; {|connects_to=any}
    an ignored clock: connects_to=any; 2-9 clock n3 jump=0.1; {clock=monotonic|}
""",
)
def test_a_fault_is_a_bystander(run):
    return run.exemptions.tolerated.is_bystander(run.call, run.faults)


@pairs(
    "5 c1* acquire",
    """
    a follower: 0 leader n2; 2-9 pause {n3|n2}
    of a known leader: {0 leader n2|}; 2-9 pause n3
    clients keep to their nodes: 0 leader n2; 2-9 pause n3; 4 c3 acquire {timeout|ok}
    as a slow node does not show: 0 leader n2; 2-9 {throttle|pause} n3; 4 c3 acquire
    nor a grant after the healing: 0 leader n2; 2-9 pause n3; 4-{10|5} c3 acquire
    nor one before the injection: 0 leader n2; {2|3}-4 c3 acquire; 2-9 pause n3
""",
)
def test_a_fault_spares_the_caller(run):
    return run.exemptions.tolerated.spares(run.call, run.faults[0])


SERVED = "19 c4 acquire key=b"


@pairs(
    "0 leader n2; connects_to=assigned",
    f"""
    its own node: 5-20 c1* acquire; 2-30 pause n3; {SERVED}; {{|connects_to=null lease=session}}
    a bystander: 5-20 c1* acquire; 2-30 {{pause|stall}} n3; {SERVED}
    others are served until its end: 5-20 c1* acquire; 2-30 pause n3; {{19|9}} c4 acquire key=b
    with grants: 5-20 c1* acquire; 2-30 pause n3; 19 c4 acquire {{ok|held}} key=b
    promptly: 5-20 c1* acquire; 2-30 pause n3; {{18.9|17}}-19 c4 acquire key=b
    no leader's clock: 5-20 c1* acquire; clock=monotonic; 2-30 clock {{n3|n2}} jump=9; {SERVED}
    no call on its key at the faulty node: 5-20 c1* acquire; 2-30 throttle n3; {SERVED}; {{1|3}} c3 acquire
    the same for a refusal: 20 c1* acquire held; 2-30 throttle n3; {SERVED}; {{1|3}} c3 acquire
""",
)
def test_a_call_is_shown_to_be_unaffected(run):
    return run.exemptions.tolerated.unaffected_since(run.call, run.faults)


@pairs(
    "1 c4 acquire; 2-20 c1* acquire",
    """
    a success: 5 c4 release {ok|timeout}
    no question: 5 c4 {release|lost}
    a prompt one: 5-{5.1|9} c4 release
""",
)
def test_a_waiters_node_answers_again(run):
    return run.exemptions.tolerated.next_answer(run.call, ns(3)) < FOREVER


@pairs(
    "10 c1* acquire; 11 c1* release",
    """
    to no clock that leases follow: 2-3 clock n3 jump=9; {clock=monotonic|}
    no independent servers: 2-3 pause n3; {|fails_over=false}
    nor clients that bypass theirs: 2-9 {throttle|pause} n3; 4 c3 acquire
""",
)
def test_the_service_has_adjusted(run):
    served, call = run.marked
    return run.exemptions.tolerated.has_adjusted(call, served, run.faults)


@pairs(
    "",
    """
    an outage: 2-20 {pause|clock} n2
    until another node leads: 0 leader n2; 2-20 pause n2; 4 leader {n2|n1}
""",
)
def test_a_failover_may_take_the_whole_fault(run):
    return run.exemptions.tolerated.failed_over_by(run.faults[0]) == ns(20)


@pairs(
    "0 leader n2",
    """
    a node that is down: 2-300 {pause|stall} n3
    a minority: 2-300 pause {n3|n1,n3}
    no other service: 2-300 pause n3 {|services=[n3]}
    a promised one: 2-300 pause n3; {|survives=[]}
    for long: 2-{300|20} pause n3
""",
)
def test_a_fault_threatens_leases_only_at_its_ends(run):
    return len(run.exemptions.tolerated.transitions(run.faults[0], run.faults[0].end)) == 2


@pairs("0 leader n2; 2-9 clock n3 jump=0.1", "unless it is ignored: {|clock=monotonic}")
def test_a_slight_shift_moves_an_expiry(run):
    return run.exemptions.tolerated.slight_shifts_ns(run.faults)
