"""What shows that a grant or its session was alive: `grant_evidence`, `live_grants` and `session_evidence`."""

from checker.faults.fault_scope import FOREVER
from checker.faults.grant_evidence import KeyEvidence
from checker.faults.supposed_grant import SupposedExemptions, as_granted
from tests.checker.pairs.notation import ns, pairs


def evidence(run):
    return KeyEvidence(run.history.operations)


@pairs(
    "1 c1* acquire",
    """
    a release: 9 c1 {release|renew}
    that succeeds: 9 c1 release {ok|not-held}
    afterwards: {9|4} c1 release
""",
)
def test_the_key_was_held_from_2_s_to_5_s(run):
    return evidence(run).is_held(ns(2), ns(5))


@pairs(
    "1 c1* acquire",
    """
    a renewal: 2 c1 {renew|release}
    that succeeds: 2 c1 renew {ok|timeout}
    in time: 2-{3|9} c1 renew
""",
)
def test_the_lease_had_started_again_by_5_s(run):
    return evidence(run).last_renewal(run.call, ns(5)) is not run.call


@pairs(
    "1-9 c1* acquire",
    """
    a rival still held the key: 3 c2 acquire; 4 c2 {renew|release}
    the holder was told: 10 c1 release {not-held|timeout}
""",
)
def test_a_loss_is_seen(run):
    return evidence(run).seen_lost(run.call, 0) < FOREVER


@pairs(
    "1 c1* acquire",
    """
    another client: 3 {c2|c1} acquire
    before the release: 3 c2 acquire; {4|2} c1 release
""",
)
def test_a_grant_has_a_rival(run):
    return evidence(run).rival(run.call)


@pairs(
    "1 c1* acquire",
    """
    an answer: 3-{4|} c1 release
    a positive one: 3 c1 release {ok|timeout}
    a renewal beside a rival: 3 c1 renew; {2 c2 acquire|}
    no leader's: 3 c1 release {|reply.resigned=true}
    not after a release: 2 c1 {renew|release} timeout; 3 c1 lost held
""",
)
def test_a_grant_is_confirmed(run):
    return any(evidence(run).confirmations(run.call))


@pairs(
    "1 c1* acquire",
    """
    a renewal: 12 c1 {renew|release}
    that succeeds: 12 c1 renew {ok|timeout}
    not too early: {12|9} c1 renew
    not too late: {12|21} c1 renew
    a refusal: 12 c2 acquire {held|failed}
    a wait that ran out: 12 c2 acquire {waited|timeout}
    of another client: 12 {c2|c1} acquire held
    no orphan before it: 5 c3 acquire {gave-up|timeout}; 12 c2 acquire held
    no contender during it: 12-14 c2 acquire held; 13 c3 {inspect|acquire} failed
    no open one: 5-{6|} c3 acquire failed; 12 c2 acquire held
""",
)
def test_a_grant_is_seen_alive_between_10_s_and_20_s(run):
    return any(evidence(run).seen_alive(run.call, ns(10), ns(20), lambda _: FOREVER))


def proofs(run):
    return list(run.exemptions._sessions._live.proofs.values())


REFUSED = "5..5.5/0.5 c2 acquire held"
FREED = "6 c1 release; 6.2 c2 acquire"
WITNESSED = "5..5.5/0.5 witness acquire refused; 6 c1 release; 6.2 witness acquire ok"


@pairs(
    "1 c1* acquire",
    f"""
    a renewal does not disturb it: {REFUSED}; {FREED}; 5.8 c1 {{renew|acquire}}
    nor does an unsent acquire: {REFUSED}; {FREED}; 5.8 c3 acquire {{unsent|timeout}}
    a witness has released: {WITNESSED}; 2 witness release ok; 3 witness acquire ok;
        4 witness {{release ok|acquire refused}}
    a rival's release was answered: {REFUSED}; {FREED}; 3 c3 acquire; 4 c3 release {{not-held|timeout}}
    a stray release leaves no orphan: {REFUSED}; {FREED}; 3 c3 {{release|acquire}} timeout
    but may be what freed the key: {REFUSED}; {FREED}; {{3|5.8}} c3 release timeout
    an earlier holder is no rival: {REFUSED}; {FREED}; 0.5-{{1.005|2}} c3 acquire
    no call outlasts the refusals: {REFUSED}; {FREED}; 5.8-{{5.9|6.1}} c3 acquire held
    the grant follows the release: {REFUSED}; 6-{{6.1|6.3}} c1 release; 6.2 c2 acquire
    no refusal follows the next release: {REFUSED}; {FREED}; 7 {{c3 acquire held|c2 release}}; 8 c3 acquire held
    no contender begins during a refusal: {REFUSED}; {FREED}; {{5.6|5.505}} c3 acquire held
    the rival has released before the refusals: {REFUSED}; {FREED}; 3 c3 acquire; {{4|6.5}} c3 release;
        6.4 c2 release
    a known node: {REFUSED} node=null; {FREED} node=null; {{|4-9 pause n3}}
    that has granted another lock: {REFUSED}; {FREED}; 2-9 stall n2; 4 c5 acquire {{ok|held}} key=b
""",
)
def test_a_grant_has_a_firm_proof(run):
    return any(proof.firm for proof in proofs(run))


@pairs(
    f"1 c1* acquire; {REFUSED}; {FREED}; 2 c3 acquire; 3 c3 release; 4 c3 acquire; 4.5 c3 release",
    """
    between the rivals: {3.5|4.2} c4 acquire held
    not before them: {3.5|1.5} c4 acquire held
    by a refusal: 3.5 c4 {acquire held|release not-held}
""",
)
def test_n1_had_the_grant(run):
    return "n1" in proofs(run)[0].refused_by


@pairs(
    "5 witness acquire refused",
    """
    a client's: 1 witness acquire ok {client=1|}; 6 witness acquire refused
    granted: 1 witness acquire {ok|error} client=1; 6 witness acquire refused
    refused by one node: 1 witness acquire ok client=1; 6 witness acquire refused {|node=n3}
    for a while: 1 witness acquire ok client=1; {6|5.1} witness acquire refused
    without a fault: 1 witness acquire ok client=1; 6 witness acquire refused; {|2-9 stall n2}
""",
)
def test_a_control_lock_was_alive(run):
    return proofs(run)


CONTROL = "1 witness acquire ok key=c client=1"
GONE = "20 witness acquire ok key=c"


@pairs(
    "lease=session session=per-client; 2 c1* acquire",
    f"""
    a shared session: {CONTROL}; {GONE}; {{|session=per-lock}}
    no lease: {CONTROL}; {GONE}; {{|lease=renewed}}
    an older lock: {{1|3}} witness acquire ok key=c client=1; {GONE}
    that was granted: 1 witness acquire {{ok|error}} key=c client=1; {GONE}
    and is gone: {CONTROL}; 20 witness acquire {{ok|error}} key=c
    and was not alive since: {CONTROL}; {{5|15}} witness acquire refused key=c; {GONE}
    the last one that was tried: {CONTROL}; {GONE}; 1.5 witness acquire ok key=d client=1;
        {{|15 witness acquire refused key=d}}
    not a witness's own: {GONE}; {{{CONTROL}|1 witness acquire ok key=c; 1.5 c2* acquire child=1}}
""",
)
def test_the_session_had_ended_by_10_s(run):
    return run.exemptions._sessions.has_ended(run.call, ns(10))


@pairs(
    "lease=session session=per-connection session_timeout_s=20; 0 two-locks connections=1",
    """
    a later grant: 2 c1* acquire; {11|9} c1 acquire key=b
    no refusal: 2 c1* acquire; 11 c1 acquire {ok|held} key=b
    of the same instance: 2 c1* acquire; 11 c1 acquire key=b {|instance=1}
    no forked child's: 2 c1* acquire {|child=1}; 11 c1 acquire key=b {|child=1}
    no error in between: 2 c1* acquire; 5 c1 acquire {held|raised} key=b; 11 c1 acquire key=b
    requests renew the session: 2 c1* acquire; 11 c1 acquire key=b; {|session=per-client}
    a declared timeout: 2 c1* acquire; 11 c1 acquire key=b; {|session_timeout_s=null}
    no semaphore: 2 c1* acquire; 11..12/1 c1 acquire key=fresh; {|permits=2}
""",
)
def test_contact_shows_the_session_alive_at_11_s(run):
    sign = run.exemptions._sessions.after(run.call, ns(10))
    assert sign is None or (sign.proof.alive_at == ns(11) and "contact" in sign.describe())
    return sign


@pairs(
    "nodes=1 survives=[]; 1 c1* acquire; 2-3 kill n1; 50 c2* acquire held",
    """
    unless it was alive long after it: {|20 c3 acquire held}
""",
)
def test_a_fault_would_explain_a_supposed_rival(run):
    holder, refusal = run.marked
    supposed = SupposedExemptions(run.exemptions)
    supposed.suppose(as_granted(refusal, refusal.last_time, refusal.end), run.history.operations)
    return supposed.terms.ends(holder)[0] < ns(50)
