"""The rules of `checker.excuses`."""

from checker import ClaimResult, Verdict
from checker.excuses import Excuses
from checker.explain.finding_messages import FindingBuilder
from tests.checker.pairs.notation import pairs

FAILOVER = "survives=[restart]; 0 leader n2; 3 leader n1"
WALL = "clock=wall; 0 leader n2"


def applied(run):
    """Apply the limits to the history's event `finding`, which cites the marked calls."""
    data = next(event.value for event in run.history.events if event.f == "finding")
    cited = [(call, "cited") for call in run.marked]
    finding = FindingBuilder(run.exemptions.timeline).finding(data["claim"], Verdict.INVALID, "", cited, data=data)
    result = ClaimResult(Verdict.INVALID, (finding,), {"violations": 1})
    result = Excuses(run.history, run.exemptions, run.options).apply(result)
    assert result.numbers["violations"] == (result.verdict is Verdict.INVALID)
    return result


@pairs(
    FAILOVER,
    """
    it cites calls: 0 finding claim=told; 1-4 {c1*|c1} acquire
    a leftover needs a lock without expiry: 0 finding claim=available kind=held-forever; 1 c1* acquire; {lease=never|}
    a symptom of its row: 0 finding claim={told|timely}; 1-4 c1* acquire
    the exemptions have judged lost grants: 0 finding claim={told|mutual-exclusion}; 1 c1* acquire; 4 c2* acquire
    a wrong answer within a lease: 0 finding claim=told; 1 c1* acquire; {10|12} c1* lost held
    or within the recovery bound: 0 finding claim=told; lease=never; 1 c1* acquire; {32|34} c1* lost held
    a token repeats that of an open acquire: 0 finding claim=fencing kind=duplicate; {2|4}-9 c1* acquire token=1;
        5 c2* acquire token=1
""",
)
def test_a_failover_explains_the_finding(run):
    return applied(run).excused


@pairs(
    "0 finding claim=available kind=free-key",
    f"""
    only a clock stretches a lease: {{{WALL}; 1-3 clock n2 jump=-9|{FAILOVER}}};
        2 c1* acquire; 6 c2* acquire held
    and only a granted one: {WALL}; 1-3 clock n2 jump=-9; 2 c1* acquire {{ok|timeout}}; 6 c2* acquire held
    on any server: {WALL}; 1-9 clock n3 jump=-9; 2 c1* acquire; {{6|60}} c2* acquire held
""",
)
def test_a_lock_may_linger_while_none_is_granted(run):
    return applied(run).excused


@pairs(
    f"{FAILOVER}; 0 finding claim=available kind=free-key; 6 c2* acquire held",
    """
    other locks are granted: 2 c1* acquire; 7 c3 {acquire|inspect} key=b
    a grant after the fault ends earlier ones: 2 c3 acquire; 4 c1* acquire {timeout|ok}; 7 c3 acquire key=b
    a release does not: {2|3.5} c3 acquire; 3.8 c3 release; 4 c1* acquire timeout; 7 c3 acquire key=b
    the refusals ended in time: 2 c1* acquire; 7 c3 acquire key={a|b}; 60 c2 acquire held
""",
)
def test_a_lock_may_linger_after_a_failover(run):
    return applied(run).excused


@pairs(
    f"{WALL}; 2-9 clock n2 jump=1; 1 c1* acquire; 3 c2* acquire",
    """
    an early end needs a large shift: 0 finding claim={linearizable|leases}
    a late one does not: 0 finding claim=leases {late_s=1|}
    nor does a stale token: 0 finding claim=mutual-exclusion {stale_token=true|}
""",
)
def test_a_small_shift_explains_the_finding(run):
    return applied(run).excused


@pairs(
    f"{WALL}; 0 finding claim=linearizable; 1 c1* acquire; 8 c2* acquire",
    """
    a clock that is ahead: 2-20 clock n3 jump={9|-9}
    unless any server may be involved: 2-20 clock n3 jump=9; {|connects_to=any}
    or a later fault explains it: 2-20 clock n3 jump=9; {|survives=[restart]; 7 leader n1}
""",
)
def test_the_clock_of_an_uninvolved_server_is_a_doubt(run):
    return applied(run).verdict is Verdict.UNKNOWN


@pairs("2-9 clock n2 jump=9 declared_by=redis", "declared promises: {|promises=null}")
def test_a_lock_has_known_limits(run):
    return Excuses(run.history, run.exemptions, run.options).possible


@pairs("lease=never; 0 finding claim=available kind=held-forever; 1 c1* acquire", "its own: 2-3 client-kill {c1|c2}")
def test_a_leftover_names_a_fault(run):
    return applied(run).excused[0].fault
