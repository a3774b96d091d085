"""The claim `available`: `possible_holds`, `availability`, `reacquire_after_heal` and `hangs`."""

from checker import Verdict
from checker.claims.possible_holds import possible_spans
from checker.claims.reacquire_after_heal import patience_ns, unserved_keys
from checker.faults.fault_scope import FOREVER
from tests.checker.pairs.notation import ns, pairs

USED = "checks=[available]; 0.1 c1 acquire key=z; 0.2 c1 release key=z"
FILE_LOCK = "lease=session; 0-0.1 hold-request c9 lock_file=a"


@pairs(
    "0 leader n2",
    f"""
    a witness's error: 1 c1 acquire; 2 c1 release; 15 witness release {{error|ok}}
    its last refusal: 1 c1 acquire; 15 witness acquire refused; {{|16 witness release ok}}
    after an acquire: 15 witness acquire refused; {{1|30}} c1 acquire
    for that acquire's lease: 1 c1 acquire; 2 c1 release; {{15|5}} witness acquire refused
    an unknown outcome: 15 c1 acquire {{timeout|failed}}
    an open acquire: 1-{{|2}} c1 acquire timeout
    no cancelled one of a session: lease=session; 15 c1 acquire {{timeout|cancelled}}
    no exception of a file lock: {FILE_LOCK}; 15 c1 acquire {{timeout|raised}}
    a refusal under its client's fault: 1-5 c1 acquire held; 2-30 {{hold-reply c1|pause n1}}
    not of its clock: 1-5 c1 acquire held; 2-30 {{hold-reply|client-clock}} c1
    that began during the call: 1-5 c1 acquire held; {{2|0.5}}-30 hold-reply c1
    a late refusal: 1-25 c1 acquire {{held|failed}}; 2-3 pause n1
    well after its wait: 1-21 c1 acquire held wait={{10|18.5}}; 2-3 pause n1
    after a server's fault: 1-25 c1 acquire held; 2-3 {{pause n1|hold-reply c1}}
    not a clock's: 1-25 c1 acquire held; 2-3 {{pause|clock}} n1
    well after that fault: 1-25 c1 acquire held; 2-{{3|24}} pause n1
    a request that arrives late: 3 c1 acquire {{declined|failed}}; 2-19 pause n1
    which no clock causes: 3 c1 acquire declined; 2-19 {{pause|clock}} n1
    nor another follower: 3 c1 acquire declined; 2-19 pause {{n1|n3}}
    a renewed lease needs no calls: 1 c1 acquire; 30 c1 renew; {{lease=renewed|}}
    only a renewal starts a new period: 1 c1 acquire; 30 c1 {{release|renew}}
    a fixed lease ends in spite of a notice: 1 c1 acquire; 2 c1 lost; lease={{never|ends}}
    an open renewal: 1 c1 acquire; 2-{{|3}} c1 renew
    a lease of unknown length: 1 c1 acquire {{lease=null|}}
    no delayed release: 1 c1 acquire; 3 c1 {{renew|release}} timeout; 0.5-15 hold-request c1
    an unanswered question may extend a lease: 8 c1 acquire; 15 c1 lost {{timeout|failed}}
    a release does not: 8 c1 acquire; 15 c1 {{lost|release}} timeout
    nor a question about a renewed one: 8 c1 acquire; 9 c1 release timeout; 15 c1 lost held; {{|lease=renewed}}
    an earlier renewal was answered: 1 c1 acquire; 2-15 hold-request c1; 3 c1 renew {{timeout|ok}}; 4 c1 renew
    a renewal is no notice of a loss: lease=renewed; 1 c1 acquire; 2 c1 {{renew|lost}}
""",
)
def test_the_key_may_be_held_at_20_s(run):
    spans = possible_spans(run.history.operations, run.exemptions, None)
    return any(span.start <= ns(20) <= span.end for span in spans)


@pairs("1 c1 acquire; 2-30 client-pause c1", "a renewed lease: {lease=renewed|}")
def test_a_hold_may_resume_after_a_silence(run):
    return len(possible_spans(run.history.operations, run.exemptions, None)) == 2


@pairs(
    USED,
    """
    a refused acquire: 5-10 c1 {acquire|lost} held wait_ms=5000
    that was not abandoned: 5 c1 acquire held {|abandon_ms=0}
    a definite refusal: 5 c1 acquire {held|gave-up}
    three of them: 5..6/0.5 c1 acquire {held|gave-up}
    without a pause: 5-8 c1 acquire held wait=3; {|5.1-5.2 client-pause c1}
    three without one: 5-7.9 c1 acquire held; 8..8.5/0.5 c1 acquire held; {|5.1-5.2 client-pause c1}
    or starvation, for a session: 5..6/0.5 c1 acquire held; 4-4.1 busy; {|lease=session}
    well after a release: 1 c2 acquire; {3|4.5} c2 release; 5 c1 acquire held
    well before a renewal: 1 c2 acquire lease=1; 5 c1 acquire held; {7|5.5} c2 renew lease=1
    beside other calls: 5 c1 acquire held; 5.5 c2 {inspect|acquire} failed
    no open acquire: permits=2; 1-{2|} c2 acquire failed; 5 c1 acquire held
    an unanswered wait: 5-10 c1 acquire {timeout|raised} wait=5
    that no client ended: 5-10 c1 acquire {timeout|failed error=abandoned} wait=5
    a longer one, if it was granted: 5-{11|9} c1 acquire wait=9
    whatever its limit: 5-{11|9} c1 acquire wait=20
    within its limit: 1 c2 acquire; {3|6} c2 release; 2-20 c1 acquire timeout wait=5
    no pause, without a wait: 5-8 c1 acquire held wait=3; {|4-4.5 client-pause c1}
    no refusal before it was free: 1 c2 acquire; 2-6 c1 acquire held; 5 c2 release; {5.5..9.5/4|9.5} c3 acquire gave-up
    since the key became free: 1 c2 acquire; {4|7} c2 release; 2-11 c1 acquire wait=20
    a semaphore served no one meanwhile: permits=3; 5..9/4 c1 acquire gave-up; 7 c2 acquire {timeout|ok}
    once for each period: {5..9/2|5..5.5/0.5} c1 acquire held
""",
)
def test_a_free_key_was_not_available(run):
    assert run.kinds.count("free-key") <= 1
    return "free-key" in run.kinds


@pairs(
    f"{USED}; 3-4 kill n1; 5 c4 acquire key=b",
    """
    it was not served: 2-17 c1 acquire {waited|failed} wait=15
    an acquire: 2-17 c1 {acquire|inspect} waited wait_ms=15000
    no violation says more: 2-17 c1 acquire waited wait=15; {|30 c2 acquire held}
""",
)
def test_a_waiter_may_have_overslept(run):
    return "sleeping-waiter" in run.kinds


@pairs(f"{USED}; 3-4 kill n1", "long after its fault: 2-{12|8} c1 acquire waited wait=15")
def test_an_exempt_wait_is_listed(run):
    return run.results.claims["available"].exempt_outages


@pairs(
    f"{USED}; 10-30 c1 inspect hung",
    """
    no starvation: {|11-25 busy n1}
    since the last fault: 14-15 kill n1; 16 c4 acquire key=b; {|20-28 busy n1}
    a later fault: {31|8}-32 client-kill c2; 1 c2 inspect
    its own node has served again: 2-3 kill n1; 5 {c4|c2} acquire key=b
    successfully: 2-3 kill n1; 5 c4 acquire {ok|failed} key=b
""",
)
def test_a_hang_is_a_violation(run):
    return run.results.violated


@pairs("", "a lock without expiry: {lease=never|lease=session}")
def test_the_final_phase_waits_for_no_expiry(run):
    return patience_ns(run.options.promises, FOREVER) < ns(10)


@pairs(
    "10 final; 15 c2 acquire",
    """
    in that phase: {11|9} c1 acquire held
    an acquire: 11 c1 {acquire|inspect} failed
""",
)
def test_a_granted_key_was_also_refused_at_the_end(run):
    return list(unserved_keys(run.history, run.exemptions.timeline.final, only_granted=True))


END = "checks=[recovery]; 20 ready seconds=0; 20 final"
WORKS = "0.1 c1 acquire key=z; 0.2 c1 release key=z"
REFUSED = "21..25/2 c2 acquire held"
LEFT = f"{WORKS}; lease=never; 1 c1 acquire"


@pairs(
    END,
    f"""
    a lock has been granted: {REFUSED}; 1 c1 acquire {{ok|failed}} key=z
    no release has only raised: {REFUSED}; 1 c1 acquire key=z; 2 c1 {{renew|release}} raised key=z
    except on purpose: {REFUSED}; 1 c1 acquire key=z; 2 c1 release raised key=z {{raises=true|}}
    or beside one that worked: {REFUSED}; {{{WORKS}|}}; 1 c1 acquire key=z; 2 c1 release raised key=z
    other calls follow: {WORKS}; {REFUSED}; 26 c2 {{inspect|acquire}}
    a killed attempt follows: {WORKS}; {REFUSED}; 26 c2 acquire {{killed|failed}}
    an abandoned one: {WORKS}; {REFUSED}; 26 c2 acquire failed {{abandon_ms=0|}}
    an open one: {WORKS}; {REFUSED}; 26-{{|27}} c2 acquire failed
    no check of fresh keys: {WORKS}; {REFUSED} {{|step=service-check}}
    its own later error leaves no grant: {WORKS}; {REFUSED}; 22 {{c2|c3}} acquire timeout
    repeated refusals in spite of stalls: {WORKS}; 21-25 busy; 21 c2 acquire {{held|failed}}; 25 c2 acquire held
    of the free key: {WORKS}; 22-26 busy; 13 c1 acquire; {{22.5|21}} c2 acquire held; 26 c2 acquire held
    a release raised: {LEFT}; 2 c1 release {{raised|timeout}}; {REFUSED}
    and has ended: {LEFT}; 2-{{3|}} c1 release raised; {REFUSED}
    unexpectedly: {LEFT}; 2 c1 release raised {{|reply.expected=true}}; {REFUSED}
    in the holder's thread: {LEFT}; 2 c1 release raised {{|thread=1}}; {REFUSED}
    without an election: {LEFT}; 2 c1 release raised; {REFUSED}; 0 leader n1; {{|3 leader n2}}
    without stalls: {LEFT}; 2 c1 release raised; {REFUSED}; {{|2-6 busy}}
    and a rival hung: {LEFT}; 2 c1 release raised; 21-22 c2 acquire {{hung|failed}}
    beyond the lease: {WORKS}; 1 c1 acquire lease={{8|30}}; 2 c1 release raised; 21-22 c2 acquire hung
    of a known grant: {WORKS}; {{1 c1 acquire; 2 c1 release|1 c1 acquire}} raised; 21-22 c2 acquire hung
""",
)
def test_a_lock_is_stuck_at_the_end(run):
    return run.results.violated


@pairs(
    f"{END}; {WORKS}",
    """
    a holder keeps it: lease=session; 1 c1 acquire; {|19 c1 release timeout}; 21 c2 acquire held
    a leftover that never expires: {lease=never|}; 15 c1 acquire; 16 c1 release killed; 21 c2 acquire held
    to the end: lease=session; 1 c1 acquire; 21 c2 acquire held; {|22 c1 release killed}
    a notice ends no fixed lease: scripted=true; 1 c1 acquire lease=60; 2 c1 {lost|release timeout}; 21 c2 acquire held
    for very long: 1 c1 acquire lease={900|60}; 21 c2 acquire held
    and it is refused: 1 c1 acquire lease=900; 21 c2 acquire {held|failed}
    a script's lease is running: scripted=true; 1 c1 acquire lease={60|19.5}; 21 c2 acquire held
    its client is replaced between attempts: scripted=true; 1 c1 acquire lease=60; 21 c2 acquire failed;
        {22|19} c1 release killed; 23 c2 acquire held
    and did not release it: scripted=true; 1 c1 acquire lease=60; 21 c2 acquire failed;
        22 c1 release {killed|timeout}; 23 c2 acquire held
    a leftover explains no exception: lease=never; 1 c1 acquire; 2 c1 release killed; 21 c2 acquire held;
        5 c3 acquire {failed|raised}
    except under a fault: lease=never; 1 c1 acquire; 2 c1 release killed; 21 c2 acquire held; 5 c3 acquire raised;
        {4-6 kill n3|}
    or before an answer: lease=never; 1 c1 acquire; 2 c1 release killed; 21 c2 acquire held; 5 c3 acquire raised;
        6 c3 acquire {held|failed}
    or before a grant: lease=never; 0.5 c3 acquire raised; 1 {c3|c1} acquire; 2 {c3|c1} release killed;
        21 c2 acquire held
""",
)
def test_a_key_may_stay_taken(run):
    return run.results.claims["recovery"].verdict is Verdict.VALID


@pairs(f"{USED}; 20 final; {REFUSED}", "if a known limit may excuse the first: {survives=[]|}; 1-2 kill n1")
def test_a_stuck_key_has_a_second_finding(run):
    return "stuck" in run.kinds
