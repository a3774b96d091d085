"""When service is owed, and what a call says about it: `duty`, `quorums` and `replies` in `checker.service`."""

from checker.service.duty import Duty
from checker.service.replies import Replies, Reply
from tests.checker.pairs.notation import ns, pairs


def duty(run):
    return Duty(run.history, run.exemptions, run.options)


def owed(run):
    """Return what the marked call was owed, in a series that began at 10 s."""
    return duty(run).of(run.call, ns(10), of_all=run.options.across_keys)


@pairs(
    "50 c1* acquire failed",
    """
    its node has exited, if only later: 51 exit {n1|n3}
    for good: 5 exit n1 {|restarted=true}
    another node exited meanwhile: {20|5} exit n3
    a client that chooses: 0 leader n2; 5-60 pause n3; {connects_to=any|}
    unless no client is served: 0 leader n2; 5-60 pause n3; connects_to=any {|across_keys=true}
    or each asks all servers: 5-60 pause n3; connects_to=any; {0 leader n2|fails_over=false}
    or the fault is an ignored clock: 0 leader n2; 5-60 clock n3 jump=0.1; connects_to=any {|clock=monotonic}
    a quorum that shrinks: 0 leader n1; 1-1.5 kill n3; 2-60 kill n2; {quorum=shrinks|}
    a rival's open connection: 1 c2 acquire; 5-60 {client-pause|client-kill} c2
    not its clock: 1 c2 acquire; 5-60 {client-pause|client-clock} c2
""",
)
def test_an_error_has_an_exemption(run):
    return owed(run).exempt


@pairs(
    "0 leader n2; 50 c1* acquire held",
    """
    a lease may be left over: 5-60 pause n3; connects_to=any {|lease=never}
    a clock that it follows: 5-60 clock n3 jump=9; lease=never {|clock=monotonic}
    a lost release: survives=[]; 9 leader n1; {1 c2 acquire|}
""",
)
def test_a_refusal_has_an_exemption(run):
    return owed(run).exempt


@pairs("survives=[]; 0 leader n2; 20 leader n1; 15-50 c1* acquire held", "an earlier call: {1 c2 acquire|}")
def test_a_failover_may_have_lost_a_release(run):
    return owed(run).exempt


@pairs(
    "50 c1* acquire failed; fails_over=false",
    """
    several servers: nodes={3|1}
    a promised minority: {|survives=[]}
    no fault that needs a recovery: 5-20 pause {n3|n2,n3}
""",
)
def test_the_shorter_bound_applies(run):
    return owed(run).bound_ns == ns(10)


@pairs(
    "",
    """
    after a restart: 5 exit n1 {restarted=true|}
    before its exit: {30|5} exit n1
    a group that was whole: quorum=shrinks; 10 exit n3; 2-3 {clock|kill} n2
    at the time of the exit: quorum=shrinks; 10 exit n3; {12|2}-13 kill n2
    or whole again: quorum=shrinks; 10 exit n3; 2-3 kill n2; 5 c2 acquire {ok|held}
    in time: quorum=shrinks; 10 exit n3; 2-3 kill n2; 5-{6|11} c2 acquire
    a fixed quorum: quorum={fixed|shrinks}; 10 exit n3; 2-3 kill n2
""",
)
def test_n1_must_serve_at_20_s(run):
    return duty(run).binds("n1", ns(20))


@pairs(
    "4 c1 acquire; 10-30 kill n2",
    """
    a node was away: 2-3 {kill|clock} n3
    and has not served: 2-3 kill n3; 5 {c4|c3} acquire
    by then: 2-3 kill n3; 5-{25|6} c3 acquire
""",
)
def test_at_most_half_of_the_last_group_is_left_at_20_s(run):
    return duty(run).quorums.swap_before(ns(20))


SWAP = "10-30 kill n2; 15 c1 acquire"


@pairs(
    "",
    f"""
    a node was absent: 2-11 {{kill|stall}} n3; 4 c1 acquire; {SWAP}
    from its peers: 2-11 kill n3; 4 c1 acquire; 10-30 {{kill|client-partition}} n2; 15 c1 acquire
    until the swap: 2-12 kill n3 heals={{11|9}}; 4 c1 acquire; {SWAP}
    and the rest had served: 2-11 kill n3; 4-{{5|10.5}} c1 acquire; {SWAP}
    without it: {{3|2}}-4 c1 acquire; 2-11 kill n3; {SWAP}
    the first may have left gracefully: 2-11 stop n3; {{4 c1 acquire|}}; {SWAP}
    but no later one: nodes=4; 2-11 kill n3; 3-11 {{kill|stop}} n4; 4 c1 acquire; {SWAP}
    a mere loss of the majority: {{2-11 kill n3|}}; 4 c1 acquire; 10-30 kill n1,n2; 15 c3 acquire
""",
)
def test_a_history_shows_a_fixed_quorum(run):
    return duty(run).quorums.kind == "fixed"


def reply(run):
    return Replies(run.history, run.time, None).of(run.call)


@pairs(
    "1 c2 acquire",
    """
    a grant: 20 c1* acquire {ok|held}
    a refusal of a held lock: 2 c1* acquire {held|raised}
    a denial: 2 c2* release {not-held|raised}
""",
)
def test_a_call_was_served(run):
    return reply(run) is Reply.SERVED


@pairs(
    "1 c2 acquire",
    """
    it has ended: 20-{21|} c1* acquire failed
    not by the testbed: 20 c1* acquire {timeout|killed}
    nor by its client: 20 c1* acquire timeout {|abandon_ms=0}
    no answer about a held lock: 2 c1* acquire timeout wait={0|5}
    no connection: 2 c1* acquire {unsent|raised}
    no answer after the lease: 20 c2* release {timeout|raised}
    its own entry explains no refusal: {20|2}-22 c1* acquire held; 21-21.5 client-pause c1
    the first error of its kind: 2-3 kill n2; 2.5 c2 {lost|renew} raised; 4 c2* renew raised
""",
)
def test_a_call_has_failed(run):
    return reply(run) is Reply.FAILED
