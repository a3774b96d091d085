"""When a grant is in force (`checker.lock.grant_intervals`), and the claims about leases, order and data."""

from checker import Verdict
from checker.claims.renewing_checks import RenewingChecks
from checker.lock.grant_intervals import by_time, by_token, calls_by_grant, is_stray, reentries
from checker.lock.overlaps import granted_again
from tests.checker.pairs.notation import ns, pairs

TOKENS = "tokens=per-key"


@pairs(
    "1 c1 acquire token=1",
    """
    every grant has one: 3 c2 acquire {token=2|}
    unlike other calls: 2 c2 inspect; 3 c2 acquire {held|ok}
    each once: 0.5-2 c2 acquire token={2|1}; 3 c3 acquire token=3
    the resource shows none: 3 c2 {read|inspect} token=5; 4 c2 acquire token=2; 5 c2 acquire token=6
    nor does a failed call: 0.5 c2 release {not-held|ok} token=2
    nor a question: 0.5 c2 {lost|release} token=2
    none is seen before its acquire: 3-{9|4} c2 inspect token=2; 5 c3 acquire token=2
    by any call: 2-9 c4 inspect token=2; {6|3} c2 inspect token=2; 5 c3 acquire token=2
""",
)
def test_the_tokens_are_in_order(run):
    return by_token(run.history.operations, run.exemptions.strict)[1]


@pairs(
    "1 c1* acquire token=1 bare=true",
    """
    by its token: 3 c1 release token={1|2}
    the earlier of two: 3 c3 release token=1; {5|2} c3 acquire token=1 bare=true
    renewed by its own client: 2 c2 acquire token=1 bare=true; 3 {c1|c2} renew
    its own of two: 2 c2 acquire token=1 bare=true; 3 {c1|c2} release
    a renewal is for both of its own: 2 c1 acquire token=1 bare=true; 3 c1 {renew|release}
    whatever else it holds: 2 c2 acquire token=1 bare=true; 2.5 c1 acquire token=2 bare=true; 3 c1 release token={1|2}
""",
)
def test_a_call_uses_the_grant(run):
    return calls_by_grant(run.history.operations)[run.call.index]


@pairs(
    "1 c1* acquire bare=true; 2 c1 acquire bare=true; 5 c1 renew",
    """
    the inner one is released: 3 c1 release {ok|failed}
    by its thread: 3 c1 release {|thread=1}
    and no other: 3 c1 release {|grant=99}
""",
)
def test_a_nameless_renewal_is_for_the_outer_grant(run):
    return calls_by_grant(run.history.operations, ["renew"])[run.call.index]


@pairs(
    "",
    """
    before the outer release: 1 c1 acquire token=1; 3 c1 acquire token=1; {4|2} c1 release grant=2
    which exists: 1 c1 acquire token=1; 3 c1 acquire token=1; {4 c1 release grant=2|}
    an acquire: 1 c1 acquire token=1; 3 c1 {acquire|renew} token=1; 4 c1 release grant=2
    with a token: 1 c1 acquire {token=1|}; 3 c1 acquire {token=1|}; 4 c1 release grant=2
""",
)
def test_an_acquire_is_reentrant(run):
    return reentries(run.history.operations)


@pairs(
    "",
    """
    the outer grant stays: 1 c1 acquire {|token=1 bare=true}; 2 c1 acquire {|token=1 bare=true}; 3 c1 release
    unless a new token replaces it: 1 c1 acquire token=1 bare=true; 2 c1 acquire token={1|2} bare=true; 3 c1 release;
        9 c1 release token=1
    without a lock object: 1 c1 acquire token=1; 2 c1 acquire token=2 {|bare=true}; 3 c1 release;
        9 c1 release grant=2 token=1
    or the inner one is lost: 1 c1 acquire; 2 c1 acquire; 3 c1 {release|lost}
    or its process ends: 1 c1 acquire; 2 c1 acquire; 3 c1 release {ok|ended}
    the inner one may last longer: 1 c1 acquire lease=2; 2 c1 acquire lease={8|2}
    a nested reader: 1 c1 acquire shared=true; 2 c1 acquire {shared=true|}; 3 c1 release
    a stray release: 1 c1 acquire; 3 c1 release not-held {thread=1|}
    a failed release: lease=never; 1 c1 acquire; 3 c1 release {failed|ok}
    a denied question is no loss: 1 c1 acquire; 3 c1 lost {not-held|ok}
    an open call: 1 c1 acquire; 3-{|4} c1 lost
    an exit after its release: lease=never; 1 c1 acquire; {6-7|3-7} c1 release timeout; 8 c1 release ended
    a renewal of unknown outcome is no denial: 1 c1 acquire; 3 c1 renew {timeout|not-held} error=not-held
""",
)
def test_the_client_holds_the_key_at_5_s(run):
    holds = by_time(run.history.operations, run.exemptions.strict)
    return any(hold.over(hold.asked)[0] > ns(5) for hold in holds)


@pairs("1 c1 acquire; 2-9 c1 acquire", "without a lease: {lease=never|}")
def test_the_outer_grant_covers_a_nested_acquire(run):
    return by_time(run.history.operations, run.exemptions.strict)[0].given_up[0] == ns(9)


@pairs(
    "1 c1* acquire",
    """
    a release: 3 c1* {release|renew} failed thread=1
    that raised: 3 c1* release {raised|timeout} thread=1
    another process: 3 {c2*|c1*} release failed of=1; 5 c1 release
    that failed: 3 c2* release {failed|timeout} of=1; 5 c1 release
    while the holder goes on: 3 c2* release failed of=1; {5|2} c1 renew
    itself: 3 c2* release failed of=1; 5 {c1|c2} renew of=1
""",
)
def test_a_call_is_stray(run):
    grant, call = run.marked
    return is_stray(call, grant, run.history.operations[1:])


@pairs("1 c1 acquire token=1; 2 c1 release", "a second success: 3 c2 acquire {ok token=2|held}")
def test_a_key_was_granted_again(run):
    return granted_again(run.history.operations)


@pairs(
    f"checks=[leases] {TOKENS}; 1 c1 acquire token=1",
    """
    it is seen free: 3 c2 {inspect|read}
    a later token holds it: 3 c2 {inspect|read} token=2
    a release is denied: 3 c1 release {not-held|failed}
    after a failed release: 2 c1 release {failed|timeout}; 3 c2 inspect
    before a release: {4|2} c1 release timeout; 3 c2 inspect
    a failed renewal changes nothing: 2 c1 renew {failed|timeout} lease=0.5; 3 c2 inspect
    not renewed for less: 2 c1 renew lease={8|0.5}; 3 c2 inspect
    it outlives its lease: late_s_max=1; 20 c2 {inspect|read} token=1
    as a success shows: late_s_max=1; 20 c1 release {ok|timeout}
    without a renewal: late_s_max=1; {|5 c1 renew lease=30}; 20 c1 release
    or a clock fault: late_s_max=1; 20 c1 release; {|2-3 clock n1 breaks=true}
    a waiter's lease starts after the holder's: 0.5-9 c2 acquire token=2; 8 c1 release; {12|17} c3 inspect
    which only a success shows: 0.5-20 c2 acquire token=2; 19 c1 release {ok|not-held}; 21 c3 inspect
    of the lock: 0.5-20 c2 acquire token=2; 19 c3 {inspect|read} token=1; 21 c3 inspect
""",
)
def test_a_lease_is_not_honoured(run):
    return run.results.violated


@pairs(
    f"checks=[leases] {TOKENS}; 1 c1 acquire token=1",
    """
    an earlier waiter: 0.5-{3|20} c2 acquire token=2
    beside a slower call: 0.4-20 c3 inspect token=2; 0.5-{3|20} c2 acquire token=2
    beside a later token: 0.4-30 c3 acquire token=3; 0.5-{3|20} c2 acquire token=2
    beside calls that show nothing: 0.3 c3 read token=2; 0.4 c3 release failed token=2; 0.5-{3|20} c2 acquire token=2
    after a failed release: 2 c1 release {failed|timeout}; 3 c2 inspect
    before a release: {4|2} c1 release timeout; 3 c2 inspect
    without a clock fault: 3 c2 inspect; {|2-3 clock n1 breaks=true}
""",
)
def test_one_call_proves_an_early_loss(run):
    return any("cycle" in finding.data and "together" not in finding.data for finding in run.findings)


@pairs(
    f"checks=[order] fair=true {TOKENS}",
    """
    it was waiting: 1-9 c1 acquire token=2 wait={20|0}; 3 c2 acquire token=1
    until its time was up: 1-9 c1 acquire {waited|failed} wait=8; 3 c2 acquire token=1
    for an acquire: 1-9 c1 {acquire|inspect} waited wait_ms=8000; 3 c2 acquire token=1
    by an acquire: 1-9 c1 acquire waited wait=8; 3 c2 {acquire|inspect} token=1
    that succeeded: 1-9 c1 acquire waited wait=8; 3 c2 acquire {token=1|held}
    during an unlimited wait: 1-9 c1 acquire waited wait_ms=-1; {3|12} c2 acquire token=1
    with a smaller token: 1-9 c1 acquire token=2 wait=20; 3 c2 acquire token={1|3}
    after other grants: 0.5 c3 acquire token=1; 1-9 c1 acquire token=3 wait=20; {3|1.5} c2 acquire token=2
    no lasting fault: 1-50 c1 acquire token=2 wait=90; 45 c2 acquire token=1; 2-{3|} pause n1
    no recent election: 1-50 c1 acquire token=2 wait=90; 45 c2 acquire token=1; 0 leader n1; {3|40} leader n2
    during the wait: 1-50 c1 acquire token=2 wait=90; 45 c2 acquire token=1; 0 leader n1; {60|40} leader n2
""",
)
def test_a_waiter_was_overtaken(run):
    return run.results.violated


WRITES = "1 c1 acquire token=1; 3 c2 acquire token=2"


@pairs(
    f"checks=[protects]; {WRITES}; 4-5 c2 write guarded=false",
    """
    a write that succeeds: 6 c1 write {ok|failed} guarded=false
    without a guard: 6 c1 write {guarded=false|}
    after the other arrived: {6|4.5} c1 write guarded=false; 2 c1 write guarded=false
    within its lease, if holders may outlive it: outlive=true; {6|20} c1 write guarded=false
""",
)
def test_an_update_is_lost(run):
    return run.results.violated


@pairs(
    f"checks=[resource] {TOKENS}; {WRITES}; 4 c2 write",
    """
    a write: 5 c2 {write|read} token=9
    that only a failed call named: 5 c2 write token=9; 6 c2 renew {not-held|ok} token=9
    without a violation: 5 c2 write token=9; {|6 c1 write}
""",
)
def test_a_token_that_was_never_issued_is_a_doubt(run):
    return run.results.verdict is Verdict.UNKNOWN


@pairs(
    "checks=[alone] shared=true",
    """
    a writer after a reader: 1 c1 acquire shared=true; 2 c2 acquire {|shared=true}
    a reader after a writer: 1 c1 acquire {|shared=true}; 2 c2 acquire shared=true
""",
)
def test_two_clients_relied_on_the_lock(run):
    return run.findings


LOST = "1 c3 acquire key=b; 2 c3 lost held key=b; 3 c4 acquire key=b"
KEPT = "1 c1 acquire; 5..25/5 c1 lost held"


@pairs(
    LOST,
    f"""
    a fixed lease: {KEPT}; 26 c2 acquire held; {{|lease=renewed}}
    no semaphore: {KEPT}; 26 c2 acquire held; {{|permits=2}}
    for two leases: {KEPT}; {{26|12}} c2 acquire held
    a refusal: {KEPT}; 26 c2 acquire {{gave-up|failed}}
    no renewal: {KEPT}; 26 c2 acquire held; {{|6 c1 renew}}
    no fault of its clients: {KEPT}; 26 c2 acquire held; 4-4.5 client-pause {{c5|c2}}
    a known lease: 1 c1 acquire {{|lease=null}}; 5..25/5 c1 lost held; 26 c2 acquire held
    confirmations: 1 c1 acquire; 5..25/5 c1 lost {{held|failed}}; 26 c2 acquire held
    within each lease: 1 c1 acquire; 5..25/{{5|20}} c1 lost held; 26 c2 acquire held
""",
)
def test_a_control_shows_that_questions_renew(run):
    return RenewingChecks(run.history, run.exemptions.timeline, run.options.promises).history is not run.history


@pairs("checks=[leases] tokens=per-key; 1 c1 acquire token=1", "an acquire: 20 {c2 acquire token=2|c1 renew}")
def test_a_second_lease_is_judged(run):
    return run.results.claims["leases"].judged == 2
