"""The rules of `checker.faults.exemptions`."""

from unittest import mock

from checker import Verdict
from checker.faults.rules import Rule
from checker.faults.threats import LATE_LOSS, OTHER_CLOCK
from tests.checker.pairs.notation import ns, pairs

SESSION = "checks=[mutual-exclusion] lease=session session_timeout_s=10 connects_to=assigned; 0 leader n2"


@pairs(
    "lease=session",
    """
    a file lock: 1-2 hold-request c1 {lock_file=a|}
    a declared timeout: 1-2 hold-request c1 lock_file=a; {|session_timeout_s=4}
    a lease: 1-2 hold-request c1 lock_file=a; {|lease=ends}
""",
)
def test_a_lock_ends_with_its_process(run):
    return run.exemptions.ends_with_process


@pairs(
    "",
    """
    declared: fails_over={false|null}
    a leader was seen: fails_over=false; {|0 leader n1}
""",
)
def test_the_servers_are_independent(run):
    return run.exemptions.tolerated.independent


@pairs(
    SESSION,
    """
    no server times out a file lock: session_timeout_s=null; 1 c1 acquire; 2-20 client-pause c1 {lock_file=a|};
        15 c2 acquire
    a young lease outlasts only silence: session=per-lock; 1 c1 acquire; 2-6 client-disconnect c1 mode={silent|reset};
        5 c2 acquire
    a proof against a brief silence: 1 c1 acquire; 2-{5|9} client-pause c1; 6 c3 acquire;
        6.1 c3 release; 7 c2 acquire held; 7.1 c1 release reply.unconfirmed=true; 7.2 c2 acquire
    but not against a closed connection: 1 c1 acquire; {2-5 client-pause c1|2-3 client-disconnect c1 mode=reset};
        6 c3 acquire; 6.1 c3 release; 7 c2 acquire held; 7.1 c1 release reply.unconfirmed=true; 7.2 c2 acquire
""",
)
def test_two_holders_are_a_violation(run):
    return run.results.violated


@pairs(
    SESSION,
    """
    an ambiguous proof against a loss that is not sure: 1 c1 acquire; 2-{9|13} client-pause c1; 14 c3 acquire;
        14.1 c3 release; 14.5 c4 acquire timeout; 15 c2 acquire held; 15.1 c1 release; 15.2 c2 acquire
""",
)
def test_two_holders_are_undecided(run):
    return run.results.verdict is Verdict.UNKNOWN


@pairs("", "a shift that only the nemesis declares: {|clock=wall}; 2-9 clock n2 jump=60 declared_by=x breaks=true")
def test_a_shift_breaks_the_assumed_clock_error(run):
    return run.exemptions.overlap_timeline.faults[0].breaks


STARVED = f"{SESSION}; 1 c1 acquire; 2-9 busy; 8 c2 acquire"


@pairs(
    STARVED,
    """
    beside another doubt: 8.5 c1 release; 8.6 c2 release; 20 c1 acquire; 21 c2 acquire; {19-22 clock n2 breaks=true|}
    only for a violation: {|1-9 clock n2 breaks=true}
""",
)
def test_starvation_is_named_as_a_doubt(run):
    return "cpu-starvation" in run.kinds


@pairs(SESSION, "a doubt: 1 c1* acquire; {2-9 busy|}")
def test_a_claim_is_checked_again(run):
    run.exemptions.terms.ends(run.call)
    check = mock.Mock(return_value=mock.Mock(findings=()))
    run.exemptions.judge(check)
    return check.call_count > 1


@pairs(
    f"{SESSION}; 2-9 client-pause c1",
    """
    a grant: 1 c1 acquire {ok|held}
    no other call: 1 c1 {acquire|inspect}
""",
)
def test_an_exemption_may_apply(run):
    return run.exemptions.may_apply(run.history.operations)


@pairs(
    f"{SESSION}; 1 c1* acquire",
    """
    before that time: {2|21}-30 client-pause c1
    before its release: 5-15 client-pause c1; {16|3} c1 release
    unless it lasted until its release: 2-13 client-pause c1; 14 c3 acquire; 14.1 c3 release;
        {|15..15.5/0.5 c2 acquire held}; 15.6 c1 release; 15.7 c2 acquire
""",
)
def test_a_fault_has_ended_the_grant_by_20_s(run):
    return run.exemptions.ended_by(run.call, ns(20))


@pairs(f"{SESSION}; 1 c1* acquire; 20-30 client-pause c1", "a doubt: 2-9 {busy|client-pause c1}")
def test_later_threats_still_matter(run):
    return len(run.exemptions._of(run.call)) > 1


@pairs(
    f"{SESSION}; 1 c1* acquire; 4 c3 acquire; 4.1 c3 release; 5 c2 acquire held",
    """
    a session: 5.1 c1 release; 5.2 c2 acquire; {|lease=ends session_timeout_s=null}
""",
)
def test_a_grant_outlived_its_rival(run):
    return run.exemptions.outlived_rival(run.call)


@pairs(
    "connects_to=assigned; 1 c1* acquire lease=60",
    """
    its own fault: 4-5 client-pause {c1|c2}
    not the kill of an earlier process: 4-5 {client-pause|client-kill} c1
    its own node: 0 leader n2; 4-5 pause {n1|n3}
    any node that it may use: 0 leader n2; 4-5 pause n3; {connects_to=any|}
    the only server: nodes={1|3}; 4-5 client-partition server
    a lost majority: 4-5 pause {n2,n3|n3}
    the leader: 0 leader n2; 4-5 clock {n2|n3} jump=1
    a threat that has begun: lease=session session_timeout_s=4; {2-8|12-18} busy
""",
)
def test_a_holder_may_fear_a_loss_at_10_s(run):
    return run.exemptions.feared_lost(run.call, ns(10))


def by_clock(run):
    return run.exemptions.ended_by_clock(next(run.exemptions.to_all_state()), run.marked)


@pairs(
    "clock=wall; 0 leader n2",
    """
    only a grant has a lease: 2-9 clock n2 jump=60; 1 c1* {acquire|inspect}; 3 c2* acquire
    only a successful one: 2-9 clock n2 jump=60; 1 c1* acquire {ok|held}; 3 c2* acquire
    a grant from before its end: 2-3 clock n2 jump=60; 8-20 clock n2 jump=60; {4|9} c1* acquire; 10 c2* acquire
    a sign after the grant: 2-9 clock n2 jump=60; 4 c1* acquire; {5|3} c2* inspect
    a renewal needs no bound: 2-3 clock n2 jump=60; 1 c1* {renew|acquire}; 20 c3 acquire held; 30 c2* acquire
    a shift that can shorten: 2-20 clock n2 jump={1|-1}; 1 c1* acquire; 10 c2* acquire
    any server: connects_to=any; 2-9 clock n3 jump={60|1}; 1 c1* acquire; 3 c2* acquire
    an unseen renewal stamps again: {lease=renewed|}; 2-20 clock n1 jump=-60; 1 c1* acquire; 5 c2* acquire
    so does a seen one: 2-20 clock n1 jump=-60; 1 c1* acquire; {3 c1 renew|}; 5 c2* acquire
    and a new leader: 2-20 clock n1 jump=-60; 1 c1* acquire; {3 leader n1|}; 5 c2* acquire
""",
)
def test_a_clock_may_have_ended_the_grant(run):
    return by_clock(run)


@pairs("clock=wall; 0 leader n2; 1 c1* acquire; 10 c2* acquire", "an uninvolved server: 2-20 clock {n3|n2} jump=1")
def test_that_clock_is_in_doubt(run):
    return by_clock(run).doubt == OTHER_CLOCK


@pairs(
    "1 c1* acquire",
    """
    no known leader: {|0 leader n2}
    clients choose their servers: 0 leader n2; {connects_to=any|}
    a balancer: 0 leader n2; {0 entry lb:1|}
    a call without a node: 0 leader n2; 2 c2* acquire {node=null|}
""",
)
def test_any_server_may_be_involved(run):
    return run.exemptions.involved(run.marked) is None


@pairs(
    "0.5 c1 acquire",
    """
    an unanswered request: 2 c1* renew {timeout|ok}; 1-9 hold-request c1
    not a lost one: 2 c1* renew timeout; 1-9 {hold-request|drop-request} c1
    a clock that leases follow: 2 c1* renew; 3-9 clock n1 jump=60; clock={wall|monotonic}
    the restart of the only server: nodes=1; 2 c1* renew; 3-9 {kill|pause} n1
    a possible failover: nodes={3|1}; 2 c1* renew; 3-9 pause n1
""",
)
def test_an_expiry_is_postponed(run):
    return run.exemptions.expires_by(run.call, ns(2), ns(4)) > ns(6)


@pairs(
    "",
    """
    a clock is no outage: 0 leader n2; 3-20 {clock|pause} n2; 5 leader n1
    the leader stayed: 0 leader n2; 3-20 pause n2; {|5 leader n1}
    no majority was left: 0 leader n2; 3-20 pause {n2,n3|n2}; 5 leader n1
    no leader is known: 3-20 pause n2; {|0 leader n2; 5 leader n1}
""",
)
def test_the_end_of_a_fault_may_restart_leases(run):
    return run.exemptions._seen_lease_restarts.postpone(ns(19)) > ns(19)


@pairs(
    f"{SESSION}; 1 c1* acquire; 3-20 partition n1",
    """
    within the cut: {5|2}-6 c1 release
    by a server in its reach: 8 c1 release; {|4-7 client-pause c1}
""",
)
def test_the_grant_was_surely_honoured(run):
    return run.exemptions._honoured_until(run.call)[0]


@pairs(
    SESSION,
    """
    confirmed: 1-9 c1* acquire wrote=[2,8]; {10 c1 release|}
    known to be to the lock: 1-9 c1* acquire wrote=[2,8] to_lock={true|false}
    not denied: 1-9 c1* acquire wrote=[2,8] to_lock=true; {|10 c1 release not-held}
""",
)
def test_the_last_write_was_to_the_lock(run):
    return run.exemptions._written_until(run.call)[0] == ns(8)


@pairs(f"{SESSION}; 1-20 c1* acquire", "a fault on its route: 5-19 pause {n1|n3}")
def test_a_grant_may_be_much_older_than_its_reply(run):
    return run.exemptions._granted_from(run.call) < ns(10)


def threats(run):
    return run.exemptions._of(run.call)


RESTART = "nodes=1 survives=[]; 2-3 kill n1; 50 c2 acquire"


@pairs(
    f"{RESTART}; 20 c3 acquire held",
    """
    a lease of unknown length: 1 c1* acquire lease={null|60}
    a lock without expiry: 1 c1* acquire; {lease=never|expiry_factor=5}
    a session: 1 c1* acquire; lease=session session_timeout_s={4|30}; 10 c3 acquire held
    a semaphore's refusal may be for another holder: 1 c1* acquire; {|permits=2}
    a session may keep an orphan alive: 1 c1* acquire; 3.1 c5 acquire key=b; 4 c4 acquire timeout;
        {lease=renewed|lease=session session_timeout_s=8}
    the rival's fault: 1 c1* acquire; {|19-21 client-clock c3}
    the same beside a renewed lease: 1 c1* acquire; lease=renewed; {|19-21 client-clock c3}
    the server's fault: 1 c1* acquire; lease=renewed; {|19-19.5 pause n1}
""",
)
def test_a_late_refusal_shows_that_the_grant_survived(run):
    return not threats(run)


@pairs(
    "0 leader n2; 1 c1* acquire",
    """
    a follower's fault, for a fixed lease: survives=[failover,minority]; 2-3 kill n1,n2,n3; 20 c4 acquire held;
        {19-21 pause n3|}; 50 c2 acquire
    the end of a failover, for lost state: survives=[failover,minority]; 2-3 kill n1,n2,n3; 6-{20|9} pause n2;
        7 leader n1; 25 c4 acquire held; 50 c2 acquire
    no loss was seen: survives=[failover,minority]; 2-3 kill n1,n2,n3; 20 c4 acquire held; {|50 c2 acquire}
""",
)
def test_a_threat_stands_in_spite_of_a_late_refusal(run):
    return threats(run)


CONTROL = "0.5 witness acquire ok key=c client=1; 51 witness acquire ok key=c; session=per-client"


@pairs(
    "1 c1* acquire",
    f"""
    a disturbed sign of life: {RESTART}; 19-21 client-clock c3; {{20 c3 acquire held|}}
    a fault too brief to end the session: {SESSION}; {CONTROL};
        2-{{5|9}} client-pause c1; 50 c2 acquire
""",
)
def test_a_late_loss_is_a_doubt(run):
    return threats(run)[0].doubt == LATE_LOSS


@pairs(
    "1 c1* acquire",
    f"""
    of contact, not of state: {{{SESSION}; 2-14 client-pause c1; 50 c2 acquire|{RESTART}}}
    only a late one: {SESSION}; 2-14 client-pause c1; {{50|15}} c2 acquire
""",
)
def test_a_loss_is_named_as_sure(run):
    return threats(run)[0].rule is Rule.SURE_LOSS
