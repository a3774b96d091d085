"""Which outages become findings (`checker.service.judge`), and how a run's ending counts (`checker.run_ending`)."""

from unittest import mock

from checker import Verdict
from checker.explain.finding_messages import FindingBuilder
from checker.service import judge
from checker.service.outages import Outage, Scope
from tests.checker.pairs.notation import pairs

USED = "checks=[available,recovery]; 0.1 c1 acquire key=z; 0.2 c1 release key=z; 200 ready seconds=0"
FAILING = "1..41/4 c1 acquire failed"


@pairs(
    "10..50/40 c1* acquire failed",
    """
    a minority's outage stands alone: 0 new kind={outage|minority-outage}; 0 known key=a
    a doubt covers only a doubt: 0 new verdict={unknown|invalid}; 0 known key=a verdict=unknown
    another claim covers only refusals: 0 new; 0 known key=a claim=ghosts; {51 c1* acquire held|}
    the service covers only the service: 0 new {|key=a}; 0 known
    and only by an outage: 0 new; 0 known kind={outage|leader-changes}
    the same key: 0 new; 0 known key={a|b}
    not by a hang: 0 new; 0 known key=a kind={stuck|hung}
    not by an earlier finding: 0 new; 0 known key=a; {11|5} c2 acquire held
    by a later one, if it was refused: 0 new; 0 known key=a; 60 c2 acquire held; {51 c1* acquire held|}
""",
)
def test_a_known_finding_already_shows_the_outage(run):
    def finding(name, calls):
        data = {"kind": "outage", "claim": "available", "verdict": "invalid", "key": None}
        data |= next(event.value for event in run.history.events if event.f == name)
        cited, narrator = [(call, "cited") for call in calls], FindingBuilder(run.exemptions.timeline)
        return narrator.finding(data["claim"], Verdict(data["verdict"]), "", cited, key=data["key"], data=data)

    others = [call for call in run.history.operations if call not in run.marked]
    outage = Outage(Scope.ALL, run.marked, None)
    return judge._is_shown(outage, finding("new", run.marked), [finding("known", others)])


WAIT = "60-100 no-recovery nodes=[n2]"
STEP = "must_serve=[s]; 60-100 c2 acquire failed step=s"
STALL = "60..80/4 c1 acquire failed key=fresh; 60..80/4 c3 acquire failed key=fresh; 101 c1 acquire key=y"


@pairs(
    USED,
    f"""
    two keys: {FAILING}; 1..41/4 c2 acquire failed key={{b|a}}; 1..41/4 c4 acquire key=fresh
    two periods: {FAILING}; {{42 c1 acquire; 43 c1 release|}}; 45..85/4 c1 acquire failed
    a wait and a minority's outage: 0 leader n2; 0.5-50 pause n3; {FAILING}; {{{WAIT}|}}
    a stuck key, and errors beside it: {FAILING} key={{b|a}}; 19 c2 acquire held;
        1..41/4 c4 acquire key=fresh
    an outage in a step, which is another claim's: {FAILING}; 42 c1 acquire; 43 c1 release; {STEP};
        {{|checks=[available]}}
""",
)
def test_there_are_two_violations(run):
    count = sum(finding.verdict is Verdict.INVALID for finding in run.findings)
    assert count in (1, 2), run.kinds
    return count == 2


@pairs(
    f"{USED}; across_keys=true; {WAIT}",
    f"""
    of a search: {FAILING} key=fresh; {{|across_keys=false}}
    of its acquires: 1..41/4 c1 {{acquire|inspect}} failed key=fresh
    of several keys: checks=[recovery]; {FAILING} key={{fresh|a}}
""",
)
def test_the_calls_stand_for_a_wait(run):
    return all("index" not in finding.data for finding in run.findings)


@pairs(
    f"{USED}; {STEP}",
    f"""
    unless no client was served: checks=[available,progress]; {{|{STALL}}}
    which recovery reports too: {STALL}; checks={{[recovery,progress]|[available,progress]}}
    beside a doubt on its key: checks=[available]; 110 final; 111 c1 acquire failed; {{|must_serve=[]}}
""",
)
def test_a_step_has_an_outage(run):
    return any(finding.key == "a" and finding.data["kind"] == "outage" for finding in run.findings)


@pairs(USED, f"an outage: {{{FAILING}|}}")
def test_a_violation_is_counted(run):
    return run.results.claims["available"].numbers["violations"]


@pairs(f"{USED}; {FAILING}", "a fault: {0.5-45 pause n1|}")
def test_an_exempt_outage_is_listed(run):
    return run.results.claims["recovery"].exempt_outages


@pairs(f"{USED}; {WAIT}", "repeated without load: 101-141 no-recovery nodes=[n2] again={true|false}")
def test_an_outage_persists(run):
    return run.findings[0].data.get("persists")


@pairs(
    f"{USED}; 1..9/4 c1 acquire failed; 10 c2 acquire key=b; 11 c3 acquire key=b",
    """
    beside a violation of safety: checks=[available,mutual-exclusion]; {|20 c2 acquire held key=c}
""",
)
def test_unfinished_errors_are_reported(run):
    return "unrecovered" in run.kinds


@pairs("", "a claim about service: checks={[available]|[fencing]}")
def test_outages_are_searched(run):
    with mock.patch.object(judge, "Scanner", wraps=judge.Scanner) as scanner:
        return run.results and scanner.called


@pairs(
    f"{USED}; checks=[available,progress]; {STALL}; 1-3 kill n3; 2-150 kill n2",
    """
    after a swap: 55-85 no-failover nodes=[n2] after_swap={true|false}
    not an earlier one: 5-{85|30} no-failover nodes=[n2] after_swap=true
    not a later one: {55|90}-99 no-failover nodes=[n2] after_swap=true
""",
)
def test_a_stall_depends_on_the_kind_of_quorum(run):
    return run.results.claims["progress"].verdict is Verdict.UNKNOWN


RUN = "scripted=true checks=[available]; 1 c1 acquire; 2 c1 release"
UNREADY = "9 ready seconds=40 error=dead missing=[n2]; 10 final; 11 c1 acquire"


@pairs(f"{RUN}; {UNREADY}", "unless another claim is violated: {|5 c2 acquire held}")
def test_a_failed_probe_violates_recovery(run):
    return "recovery" in run.results.violated


@pairs(
    RUN,
    f"""
    unless it has a violation: 9 phase name=end cut_short=late; {{|5 c2 acquire held}}
    whatever follows the phase: 9 phase name=end {{cut_short=late|}}; 10 counters
    only an acquire shows service: checks=[fencing]; 9 final; 10 c1 acquire failed; 11 c1 {{inspect|acquire}}
    recovery reads the probe itself: 3 c2 acquire key=b; {UNREADY}; across_keys=true;
        {{|checks=[available,recovery]}}
""",
)
def test_a_run_was_cut_short(run):
    return any(finding.data.get("demand") == "cut_short" for finding in run.findings)
