"""The claims about single calls: `timely`, `errors`, `answers`, `told` and `asserted`."""

from checker import Verdict
from checker.claims.unexpected_exceptions import proper_calls
from tests.checker.pairs.notation import pairs

USED = "0.1 c1 acquire key=z; 0.2 c1 release key=z"


@pairs(
    "checks=[timely]",
    """
    an acquire: 1-20 c1 {acquire|inspect} wait_ms=0
    that has ended: 1-{20|} c1 acquire
    that was not abandoned: 1-20 c1 acquire {|abandon_ms=0}
    with a limit: 1-20 c1 acquire {|wait_ms=null}
    an early exception without a fault: 5-10 c1 acquire raised wait=20; {|6-6.1 client-pause c1}
    or a bystander: 0 leader n2; 5-45 c1 acquire raised wait=90; {|1-50 pause n3}; 4..44/4 c4 acquire key=fresh
    or a pause just before: 5-10 c1 acquire raised wait=20; {|4-4.5 client-pause c1}
    beyond a fault's recovery: 1-{50|30} c1 acquire raised; 2-3 kill n1
    late beside a bystander: 0 leader n2; 1-30 pause {n3|n1}; 5-20 c1 acquire; 6..18/4 c4 acquire key=fresh
    an unlimited wait gave up: 1 c1 acquire held wait_ms=-1 {|cancel_ms=5}
    or raised soon: 1-2 c1 acquire raised wait_ms={-1|20000}
""",
)
def test_an_acquire_ignored_its_limit(run):
    return run.results.violated


@pairs("checks=[timely]", "after its limit: 1-10 c1 acquire raised wait={1|20}")
def test_an_answer_was_late(run):
    return run.kinds == ["late-answer"]


@pairs(
    "checks=[timely]",
    """
    an untimely call before a rejoin: 2-3 kill n1; 10-{20|11} c1 acquire raised
    a late call after a cut: 2-9 partition n1; 12-{20|13} c1 acquire
""",
)
def test_a_call_is_exempt(run):
    return run.results.claims["timely"].exempted


@pairs("checks=[timely]", "not a stall: 1-9 c1 acquire {reply.setup_ms=5000|}; {|2-7 busy}")
def test_a_delay_is_put_down_to_the_setup(run):
    return "CPU starvation" not in run.results.claims["timely"].exempted


@pairs(
    f"checks=[errors]; {USED}",
    """
    after a short delay: 2-2.1 {pause|stall} n1; 9 c1 acquire raised
    that closes nothing: 2-2.1 pause n1 {|closes=true}; 9 c1 acquire raised
    a slight latency: 2-20 delay n1 delay={20|200}; 9 c1 acquire raised
    a briefly held request: 2-5 {hold-request|client-pause} c1 injected=4.9; 9 c1 acquire raised
    that was seen: 2-5 hold-request c1 injected=4.9 {|skipped=true}; 9 c1 acquire raised
    an attempt that was undone: 2-{2.1|} pause n1 skipped=true; 9 c1 acquire raised
    no call timed out: 2-2.1 pause n1; 3 c1 acquire {killed|timeout}; 9 c1 acquire raised
    a wait that ran out is none: 2-2.1 pause n1; 3 c1 acquire {waited|timeout}; 9 c1 acquire raised
    nor is a programming error: 2-2.1 pause n1; 9 c1 acquire raised error="raised\\u0020{Key|OS}Error:timeout"
    only an acquire can be a refusal: 1 c1 acquire; 2 {c1 renew|c2 acquire} raised reply.declares_none=true
""",
)
def test_an_exception_is_a_violation(run):
    return run.results.violated


@pairs("checks=[errors]; 9 c1 acquire raised", "a grant: 1 c1 {acquire|inspect} key=b")
def test_the_adapter_is_known_to_work(run):
    return run.results.violated


@pairs(
    "checks=[errors]",
    """
    it has ended: 1-{2|} c1 acquire
    it was made: 1 c1 acquire {held|unsent}
""",
)
def test_a_call_is_judged(run):
    return run.results.claims["errors"].judged


@pairs(
    f"checks=[errors]; {USED}; 1 c1 acquire; 2-3 busy; 7 c1 release raised", "a lock without a lease: {lease=never|}"
)
def test_an_earlier_stall_may_explain_an_exception(run):
    return run.results.verdict is Verdict.UNKNOWN


@pairs(
    "1 c1 acquire",
    """
    no fault has ended its grant: survives=[]; {|2-3 kill n1}; 5 c1* release raised
    or it is a programming error: survives=[]; 2-3 kill n1; 5 c1* release {bug|raised}
    by the holder's thread: 5 c1* renew raised {|thread=1}
    it has ended: 5-{6|} c1* renew raised
    before a denial: 2 c1 renew {ok|not-held}; 5 c1* release raised
    another thread's own lock object: 5 c1* acquire raised thread=1 wait=5 {|reuse=true}
""",
)
def test_a_call_is_no_misuse(run):
    return run.call.index in dict(proper_calls(run.history.operations, run.exemptions))


DENIED = "5 c1 release not-held"


@pairs(
    "checks=[answers]",
    f"""
    a denied renewal: 1 c1 acquire; 5 c1 renew {{not-held|ok}}
    no failed question: 1 c1 acquire; 5 c1 {{renew|lost}} not-held
    no leader whose work raises: 1 c1 acquire {{|raises=true}}; {DENIED}
    no resignation: 1 c1 acquire; 10 c2 acquire; 11 c1 release {{|reply.resigned=true}}
    a success only after its lease: 1 c1 acquire lease={{8|20}}; 10 c2 acquire; 11 c1 release
    a session that is reported lost: lease=session; 1 c1 acquire; 5 c1 {{lost|release}}
    a stray release is no answer: 1 c1 acquire; {DENIED} {{|thread=1}}
    a fault before the grant: 4 c1 acquire; {DENIED}; 3-{{3.5|4.5}} kill n1
    a later release changes nothing: 1 c1 acquire; {DENIED}; {{6|4}} c1 release timeout
    nor does a renewal: 1 c1 acquire; {DENIED}; 4 c1 {{renew|release}} timeout
    a concurrent release may have worked: 1 c1 acquire; 4-6 c1 lost; 5 c2 release {{failed|not-held}} of=1
    a renewal of unknown length has failed: 1 c1 acquire; 2 c1 renew {{failed|timeout}} lease=null; {DENIED}
    a session needs no length: 1 c1 acquire lease=null; {DENIED}; {{lease=session|}}
    no clock fault: 1 c1 acquire; 1.5-2 {{pause|clock}} n1; {DENIED}
    a renewal has confirmed it since: 1 c1 acquire lease=90; 2-3 pause n1; {{40|60}} c1 renew lease=90; 50 c1 lost
    a slight shift, far from the end: 0 leader n2; 1 c1 acquire; 2-3 clock n3 jump=0.5; {{5|8.7}} c1 lost
    only prompt calls before it: 0 leader n2; 1 c1 acquire; 2-9 pause n3; 5 c1 lost; {{6|4}} c1 renew timeout
    a grant since the fault: 1 c1 acquire; 2-3 pause n1; 4 c1 acquire {{ok|held}} key=b; 5 c1 lost
    no other success: 1 c1 acquire; 2-3 pause n1; 4 c1 {{acquire|inspect}} key=b; 5 c1 lost
    a definite refusal of an unused key: 2-9 pause n1; 3 c1 acquire held; {{answers=definite|}}
    no error: answers=definite; 2-9 pause n1; 3 c1 acquire {{held|failed}}
    no contender: answers=definite; 2-9 pause n1; 3-5 c1 acquire held; {{6|4}} c2 acquire
    under a fault: answers=definite; {{2-9 pause n1|}}; 3 c1 acquire held
""",
)
def test_an_answer_is_wrong(run):
    return run.results.violated


@pairs("checks=[answers]; 1 c1 acquire; 5 c1 lost", "after a fault: {2-3 pause n1|}")
def test_a_wrong_answer_is_exempt_with_a_warning(run):
    assert bool(run.results.claims["answers"].exempted) == bool(run.results.warnings)
    return run.results.warnings


ELECTION = "lease=renewed; 10 c2 acquire; 40 c2 release reply.resigned=true"


@pairs(
    "checks=[told]; 1 c1 acquire",
    f"""
    a confirmation: 10 c2 acquire; 11 c1 lost {{held|failed}}
    a renewal: 10 c2 acquire; 11 c1 renew {{ok|timeout}}
    of another client's lock: 10 {{c2|c1}} acquire; 11 c1 lost held grant=2
    a leader's answer: {ELECTION}; 30 c1 lost {{held|ok}}
    only a pause stops its time: {ELECTION}; 30 c1 lost held; 2-29 {{client-disconnect|client-pause}} c1
""",
)
def test_a_loss_went_unnoticed(run):
    return run.results.violated


@pairs("checks=[told]; 1 c1 acquire", "a denial: 2 c1 renew {not-held|timeout}")
def test_an_answer_to_a_holder_is_judged(run):
    return run.results.claims["told"].judged


STORY = "checks=[asserted]; 0 round names={}; 1 c1 acquire; 1.5 c2 acquire key=b; 2- c3 acquire; 3 step key=b call=5"


@pairs(
    STORY,
    """
    a step: 4 {step|caveat} key=a call=3 expect=refused wrong=granted
    with an expectation: 4 step key=a call=3 {expect=refused|} wrong=granted
    that failed: 3.5 step key=a; 4 step key=a call=3 expect=refused {wrong=granted|}
""",
)
def test_a_step_has_an_unexpected_result(run):
    return run.results.violated and len(run.findings[0].operations) == 1


@pairs(STORY, "an expectation: 4 step key=a {expect=granted|}")
def test_the_steps_pass(run):
    return run.results.claims["asserted"].verdict is Verdict.VALID
