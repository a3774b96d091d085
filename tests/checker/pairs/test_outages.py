"""What counts as an outage, and under which name: `outages`, `labels`, `unmet_waits` and `slow_service`."""

from checker import ClaimResult, Verdict
from checker.claims import waits
from checker.explain.finding_messages import FindingBuilder
from checker.service import slow_service
from tests.checker.pairs.notation import pairs

BOTH = "checks=[available,recovery]; 200 ready seconds=0"
USED = f"{BOTH}; 0.1 c1 acquire key=z; 0.2 c1 release key=z"
FAILING = "1..41/4 c1 acquire failed"


@pairs(
    USED,
    f"""
    rare retries of one key: 1..41/20 c1 acquire failed key={{a|fresh}}
    by one client: 1 c1 acquire failed; 21 c2 acquire failed; 41 {{c1|c3}} acquire failed
    refusals of a key: checks=[recovery]; 1..{{41|21}}/4 c1 acquire held
    three failures since the fault: 1..3/1 c1 acquire failed; 4-5 kill n1; {{38|39}}..40/1 c1 acquire failed
    an exception from a call that has worked: 1..41/4 c1 inspect raised; {{0.5 c1 inspect|}}
    or after a fault: 1..41/4 c1 inspect raised; {{0.3-0.4 kill n1|}}
    any other error: 1..41/4 c1 inspect {{failed|raised}}
    others are served after an exit: 5-40 no-recovery nodes=[n1]; 35 exit n3; {{37 c2 acquire|}}
    the starved server kept serving: {FAILING}; 1-41 busy n2; {{20 c2 acquire key=b|}}
    without a known node, any server counts: {FAILING} {{|node=null}}; 1-41 busy n2; 20 c2 acquire key=b
    a wait of a node that is up: 5-40 no-recovery nodes=[n1]; 45 exit {{n3|n1}}
    and bound to serve: 5-40 no-recovery nodes=[n1]; 1 exit n3; {{|survives=[]}}
    a failover from a node that has exited: 5-40 {{no-failover|no-recovery}} nodes=[n3]; 1 exit n3
    only the runner's waits: 5-40 {{no-recovery|other}} nodes=[n1]
    a step that never got its lock: must_serve=[s]; 1-40 c2 acquire {{failed|ok}} step=s
    and had to: must_serve=[s]; 1-40 c2 acquire failed step={{s|t}}
    an acquire: must_serve=[s]; 1-40 c2 {{acquire|inspect}} failed step=s
    through a node that is up: must_serve=[s]; 1-40 c2 acquire failed step=s; 45 exit {{n3|n2}}
    and bound: must_serve=[s]; 1-40 c2 acquire failed step=s; 0.5 exit n3; {{|survives=[]}}
    although its node served others: must_serve=[s]; 1-40 c2 acquire failed step=s; 9 c5 acquire key=b;
        2-{{3|50}} pause n3
    a later holder explains no refusal: checks=[recovery] must_serve=[s]; 1-40 c2 acquire held step=s;
        {{41|39}} c3 acquire
""",
)
def test_there_is_an_outage(run):
    return not {"available", "recovery"}.isdisjoint(run.results.violated)


@pairs(f"{BOTH}; {FAILING}", "a lock was granted: {0.1 c1 acquire key=z|}")
def test_the_service_is_blamed_and_not_the_adapter(run):
    return run.results.violated


@pairs(
    f"{USED}; 5-40 no-recovery nodes=[n1] call=renew; 1 c2 acquire key=b",
    """
    it kept failing: 6 c1 acquire; {30|7} c1 renew timeout
    without an answer: 6 c1 acquire; 30 c1 renew {timeout|not-held}
    or success: 6 c1 acquire; 30 c1 renew {timeout|ok}
    and has ended: 6 c1 acquire; 30-{31|} c1 renew timeout
    that call: 6 c1 acquire; 30 c1 {renew|release} timeout
    at that node: 6 c1 acquire; 30 {c1 renew|c2 renew key=b} timeout
    which granted locks: {6|4} c1 acquire; 30 c1 renew timeout
""",
)
def test_a_wait_for_renewals_is_an_outage(run):
    return run.results.violated


@pairs("1 c1 acquire", "a refusal, except of an acquire: 2 c1* {lost|acquire} held")
def test_a_call_has_worked(run):
    return waits.has_worked(run.call.completion)


NEED = "step name=s do=acquire client=2 key=a unserved_since=1000000000"


@pairs(
    USED,
    f"""
    for the whole bound: 1-{{40|20}} c2 acquire failed; 41 {NEED}
    its own calls: 1-40 {{c2|c3}} acquire failed; 41 {NEED}
    since it was unserved: {{1|0.5}}-40 c2 acquire failed; 41 {NEED}
    a step: 1-40 c2 acquire failed; 41 {{|other-}}{NEED}
    once, if it also had to be served: must_serve=[s]; 1-{{40|20}} c2 acquire failed step=s; 41 {NEED}
    once, if its calls show the outage: checks=[available]; 1..{{37|21}}/4 c2 acquire failed; 41 {NEED}
""",
)
def test_an_unmet_need_is_one_violation(run):
    return [finding.verdict for finding in run.findings] == [Verdict.INVALID]


@pairs(
    f"{USED}; 21 {NEED}",
    """
    it waited for a while: 1-{20|2} c2 acquire failed
    in a story that happened: 1-20 c2 acquire failed; 0 round names={}; 30 round why=late happened={true|false}
    through a node that is up: 1-20 c2 acquire failed; 45 exit {n3|n2}
""",
)
def test_an_unmet_need_is_a_doubt(run):
    return run.results.claims["recovery"].verdict is Verdict.UNKNOWN


@pairs(
    f"{USED}; checks=[recovery]",
    """
    errors: 1..3/1 c1 acquire {failed|held}; 4 c1 acquire timeout; 5..6/1 c1 acquire killed
    without a fault: 1..3/1 c1 acquire failed; {|0.5-0.6 kill n1}
    of one client: 1 c1 acquire failed; 2 c2 acquire failed; 3 {c1|c3} acquire failed
    in the final phase: 1..3/1 c1 inspect failed; {0.5|4} final
    that it did not see cured: 1..3/1 c1 acquire failed; 4 final; 5 c2 {inspect|acquire} key=b
""",
)
def test_a_history_ends_in_errors(run):
    return "unrecovered" in run.kinds


@pairs(
    f"{USED}; 0 leader n2",
    f"""
    its fault is active: {FAILING}; 0.5-{{50|5}} pause n3
    and availability is checked: {FAILING}; 0.5-50 pause n3; {{|checks=[recovery]}}
""",
)
def test_it_is_a_minoritys_outage(run):
    return "minority-outage" in run.kinds and run.findings[0].data["faulty_nodes"] == ["n3"]


@pairs(
    USED,
    f"""
    acquires: 1..41/4 c1 {{acquire|inspect}} failed
    of one key: {FAILING} key={{a|fresh}}
    that fails at the end, for recovery: checks=[recovery]; {FAILING}; {{40|50}} final
    errors: checks=[recovery]; 1..41/4 c1 acquire {{failed|held}}; 40 final
""",
)
def test_a_key_keeps_failing(run):
    return "keeps-failing" in run.kinds


@pairs(USED, f"an outage of the service: {FAILING} key={{fresh|a}}")
def test_recovery_reports_it(run):
    return "recovery" in run.results.violated


@pairs(
    USED,
    f"""
    most of its clients: {FAILING} key=fresh; 1..41/4 {{c4|c2}} acquire failed key=fresh
    in a cluster: nodes={{3|1}}; {FAILING} key=fresh; 1..41/4 c4 acquire failed key=fresh
    a known one: {FAILING} key=fresh {{|node=null}}; 1..41/4 c4 acquire failed key=fresh {{|node=null}}
    a wait of several clients: 5-40 no-recovery nodes=[n1] clients={{[1,4]|[1]}}
    while it served none: 5-40 no-recovery nodes=[n1] clients=[1,4]; {{|9 c7 acquire}}
""",
)
def test_a_node_is_blamed(run):
    return "nodes" in run.findings[0].data


@pairs(
    f"{USED}; 5-40 no-recovery nodes=[n1] clients=[1]",
    """
    of its clients: 9 {c1|c4} acquire failed
    that failed: 9 c1 acquire {failed|ok}
""",
)
def test_a_wait_cites_calls(run):
    return run.findings[0].operations


@pairs(
    f"{USED}; 0 leader n2",
    f"""
    the rest is long enough: {FAILING}; 0.5-{{6|16}} pause n3
    and has three failures: 1..3/1 c1 acquire failed; {{39|40}}..41/1 c1 acquire failed; 0.5-6 pause n3
""",
)
def test_an_outage_is_cited_without_its_fault(run):
    return run.findings[0].operations[0].invoked_s > 1


@pairs(
    f"{USED}; 0.5-45 pause n1",
    """
    three failures: {1..41/20|1..41/40} c1 acquire failed
    that kept asking: 1..41/{4|20} c1 acquire failed key=fresh
""",
)
def test_an_exempt_outage_is_listed(run):
    return run.results.claims["recovery"].exempt_outages


def is_slow(run):
    data = run.history.events[1].value
    verdict, cited = Verdict(data.get("verdict", "invalid")), [(call, "cited") for call in run.marked]
    finding = FindingBuilder(run.exemptions.timeline).finding("", verdict, "", cited, data=data)
    result = slow_service.measured(ClaimResult(verdict, (finding,)), run.history, run.exemptions)
    return "slow" in result.findings[0].data


@pairs(
    "1 c1 acquire; 2-3 kill n1; 40 c1* acquire failed",
    """
    a violation: 0 finding kind=outage {|verdict=unknown}; 50 c1 acquire
    a success: 0 finding kind=outage; 50 c1 acquire {ok|failed}
    of that call: 0 finding kind=outage; 50 c1 {acquire|release}
    for that client: 0 finding kind=outage; 50 {c1|c2} acquire
    without a cure: 0 finding kind=outage; 50 c1 acquire; {|45-46 kill n1}
""",
)
def test_a_recovery_was_only_slow(run):
    return is_slow(run)


@pairs(
    "0.5 c3 acquire; 0.6 c3 release; 15 c2* acquire held",
    """
    a refused key: 0 finding kind={free-key|hung}; 1 c1* acquire; 20 c2 acquire
    a cited holder: 0 finding kind=free-key; 1 {c1*|c1} acquire; 30 c2 acquire
    a fixed lease: 0 finding kind=free-key; 1 c1* acquire; 20 c2 acquire; {|lease=renewed}
    a later grant: 0 finding kind=free-key; 1 c1* acquire; {20|14} c2 acquire
    no renewal before it: 0 finding kind=free-key; 1 c1* acquire; 20 c2 acquire; {21|3} c1 renew
    no server fault: 0 finding kind=free-key; 1 c1* acquire; 20 c2 acquire; 2-3 {client-kill c1|kill n1}
    within the largest factor: 0 finding kind=free-key; 1 c1* acquire; {20|200} c2 acquire
""",
)
def test_an_expiry_was_only_slow(run):
    return is_slow(run)
