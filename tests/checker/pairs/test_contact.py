"""When a client could not be served: `checker.faults.client_contact`."""

from checker.faults.client_contact import CUT_OFF, NO_QUORUM, SERVER_OUT, silences
from tests.checker.pairs.notation import ns, pairs

HOLDER = "lease=renewed connects_to=assigned; 1 c1* acquire"


def interruptions(run, reason=None):
    found = run.exemptions._causes.interruptions(run.call, run.call)
    return [interruption for interruption in found if reason in (None, interruption.reason)]


@pairs(
    "lease=renewed; 0 leader n2",
    """
    from a majority, unless its server is too: 1 c1* acquire; 2-9 partition cuts=c1~n2,c1~n3,{n2~n3|n1~n2,n1~n3}
    from its isolated server: 1 c1* acquire; 2-9 partition cuts=n1~n2,n1~n3,{c1~n1|c1~n2}
    a fault of all client links: connects_to=assigned; 1 c1* acquire; 2-9 client-partition {|n3}
    the same behind a balancer: 0 entry lb:1; 1 c1* acquire node=lb:1; 2-9 client-partition {|n3}
    an unknown server: 1 c1* acquire {node=null|}; 2-9 client-partition n3
    the only server: connects_to=assigned nodes={1|3}; 1 c1* acquire; 2-9 client-partition n2
""",
)
def test_the_client_is_cut_off(run):
    return interruptions(run, CUT_OFF)


@pairs(
    HOLDER,
    """
    by a fault of servers: 2-9 {pause n1|client-pause c1}
    a fault without targets: 0 leader n2; 2-9 stall {|cuts=n1~n3}
    by links between servers: 0 leader n3; 2-9 partition cuts=n1~n2,{n1~n3|n1~c2}
    a link that may lead to the leader: 2-9 partition cuts=n1~n3; {|0 leader n2}
    unless another is isolated: 2-9 partition cuts=n1~n3{|,n2~n3}
""",
)
def test_its_server_is_out(run):
    return interruptions(run, SERVER_OUT)


@pairs(
    HOLDER,
    """
    a cut: 2-9 {partition|pause} n1
    in a cluster: nodes={3|1}; 2-9 partition cuts=n1~db,n1~lb services=[db,lb]
""",
)
def test_it_still_reaches_that_server(run):
    return interruptions(run, SERVER_OUT)[0].connected


@pairs(
    f"{HOLDER}; 0 leader n2; 2-20 pause n3",
    """
    a second outage: 3-9 {kill n4,n5|clock n4,n5}; nodes=5
    a transfer: 3-9 {transfer|command} n3
    no question: 3-9 c1 {renew|lost} timeout
    a late answer: 3-9 c4 acquire held wait={0|6}
    a late release: 3..9/1 c1 release {timeout|ok} took=0.9
    not under the caller's own fault: 3-9 c4 acquire held; {|3-9 client-pause c4}
    a refusal is an answer: 3-9 c4 acquire timeout; 4..8/1 c7 acquire {cancelled|held}
    a release is none: 3-9 c4 acquire timeout; 4..8/1 c1 {release|renew}
    a denial is no failure: 3..9/1 c1 release {timeout|not-held} took=0.9
    nor is a cancelled call: 3..9/1 c4 acquire {timeout|cancelled} took=0.9
    nor an open one: 3-4 c4 acquire timeout; 4.5-{4.6|} c7 acquire timeout; 5-6 c4 acquire timeout
    a waiter that went on after a grant: 3-9 c4 acquire raised wait={0|9}; 7.5 c7 acquire
    a waiter that a kill has ended: 3-9 c4 acquire raised wait=9; 8.5-10 {pause|kill} n3
    but not an earlier kill: 3-9 c4 acquire raised wait=9; {7.5|8.5}-10 kill n3
""",
)
def test_its_server_lacks_a_quorum(run):
    return interruptions(run, NO_QUORUM)


@pairs(f"{HOLDER}; 0 leader n2; 2-20 pause n2", "only a prompt grant ends that: {2.5|4.9}-5 c4 acquire wait=9")
def test_no_leader_serves_until_the_healing(run):
    return interruptions(run)[0].impact.end == ns(20)


@pairs(
    HOLDER,
    """
    a lost majority: 2-9 kill {n2,n3|n3}; 8-20 c4 acquire timeout
    that restarts: 2-9 {kill|pause} n2,n3; 8-20 c4 acquire timeout
    that began before it: 2-9 kill n1; 8-19.5 c4 acquire timeout; 19.99-20 c7 acquire held;
        {19.9|20.1}-25 c1 renew timeout
    until an answer: 2-9 kill n1; 8-20 c4 acquire timeout; {|12 c7 acquire held}
""",
)
def test_failing_calls_prolong_an_interruption(run):
    return max(interruption.impact.end for interruption in interruptions(run)) == ns(20)


@pairs(
    f"{HOLDER}; 2-9 kill n1",
    """
    until the first answer: 10 c2 acquire {timeout|held}; 20 c2 acquire held
    until the last failure, if the monitor saw the return: 2-10 answers-again n1; {19 c2 acquire timeout|};
        20 c2 acquire held
""",
)
def test_a_restart_may_have_taken_longer(run):
    return run.exemptions._causes._contact.resumed(run.faults[0]) > ns(15)


@pairs("", "a delay: 2-9 {delay|partition} n1 delay=900")
def test_a_silence_outlasts_its_fault(run):
    return silences(run.faults, ns(2))[0][1] > ns(9)
