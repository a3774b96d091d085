"""The claims `mutual-exclusion` and `fencing`."""

from contextlib import nullcontext
from unittest import mock

import pytest

from checker import ClaimResult, Verdict
from checker.claims import leases, mutual_exclusion
from checker.lock import cross_grant_constraints, overlaps, precedence, tokenless_exclusion
from checker.lock.token_order_exclusion import Undecided
from checker.verifier.certificate_format import Rejected
from checker.verifier.mutual_exclusion import verify
from tests.checker.pairs.notation import pairs

TOKENS = "checks=[fencing] tokens=per-key prefilter=true"
EXCLUSION = "checks=[mutual-exclusion]"


@pairs(
    "",
    f"""
    a falling token: {TOKENS}; 1 c1 acquire token=2; 2 c2 acquire token={{1|3}}
    one token for concurrent acquires: {TOKENS}; 1-3 c1 acquire token=2; 2-4 c2 acquire token={{2|1}}
    a jump below the rest of the lease: {EXCLUSION}; 1 c1 acquire; 3 c2 acquire;
        2-9 clock n1 clock=lease breaks=true jump={{1|9}}
""",
)
def test_it_is_a_violation(run):
    return run.results.violated


@pairs(f"{TOKENS}; 1 c1 acquire token=1", "without the prefilter: {prefilter=false|}")
def test_a_graph_is_built_for_tokens_in_order(run):
    with mock.patch.object(precedence, "token_violations", return_value=[]) as search:
        return run.results and search.called


@pairs(
    f"{EXCLUSION} nodes=1 survives=[]",
    """
    after the fault: 1 c1 acquire; 2-3 kill n1; {4|1.5} c2 acquire
    with a grant that only an inspect shows: tokens=per-key; 1 c1 acquire token=1; {2-3 kill n1|};
        4..5/1 c2 inspect token=2
    unless it is reported: lease=session session_timeout_s=4 tokens={none|per-key}; 1-8 c1 acquire token=1;
        1.5-9 c2 acquire token=2; 1.6-8.9 client-pause c2
""",
)
def test_an_overlap_is_exempt(run):
    return [len(overlap.events) for overlap in run.results.claims["mutual-exclusion"].excused] == [2]


@pairs(f"{EXCLUSION} nodes=1 survives=[]; 2-3 kill n1", "a key: {1 c1 acquire; 4 c2 acquire|}")
def test_an_abandoned_search_is_no_pass(run):
    undecided = mock.Mock(return_value=Undecided(9))
    with (
        mock.patch.object(overlaps, "find_overlaps", undecided),
        mock.patch.object(mutual_exclusion, "find_overlaps", undecided),
    ):
        return run.results.claims["mutual-exclusion"].verdict is Verdict.UNKNOWN


@pairs("1 c1 acquire; 9 c2 acquire", "a lock that a fault can end: {survives=[]|}")
def test_exempt_overlaps_are_searched(run):
    with mock.patch.object(run.exemptions, "may_apply", return_value=False) as may_apply:
        mutual_exclusion.with_exemptions(run.history, run.exemptions, lambda _: ClaimResult(Verdict.VALID), None)
    return may_apply.called


@pairs(
    EXCLUSION,
    """
    a late reply, unless its lease can have come first: 1-20 c1 acquire lease={8|1}; 5 c2 acquire lease=60
    a reader beside a writer: checks=[read-write] shared=true; 1 c1 acquire {|shared=true}; 2 c2 acquire shared=true
    one token for two keys: checks=[linearizable] tokens=all-keys; 1 c1 acquire token=1; 2 c2 acquire token={1|2} key=b
    a gap in consecutive tokens: checks=[linearizable] tokens=all-keys tokens_dense=true; 1 c1 acquire token=1;
        2 c2 acquire token={3|2} key=b
    unless an unknown acquire fills it: checks=[linearizable] tokens=per-key tokens_dense=true; 1 c1 acquire token=1;
        {5|2} c3 acquire timeout; 3 c2 acquire token=3
""",
)
def test_no_order_fits_the_grants(run):
    return run.results.violated


@pairs(f"{EXCLUSION}; 1-20 c1 acquire lease=1; 5 c2 acquire lease=60", "without a definite overlap: {|6 c3 acquire}")
def test_too_many_orders_leave_it_undecided(run):
    with mock.patch.object(tokenless_exclusion, "STATES_MAX", 0):
        return run.results.verdict is Verdict.UNKNOWN


@pairs(
    "tokens=all-keys; 1 c1 acquire token=1",
    """
    for leases: checks=[leases]; {|2 c1 release; 3 c1 release}
    for several keys: checks=[linearizable]; 20 c2 acquire token=2 key={b|a}
    unless one has a violation: checks=[linearizable]; 20 c2 acquire token=2 key=b; {|2 c1 release; 3 c1 release}
""",
)
def test_too_many_cases_leave_it_undecided(run):
    gives_up = mock.Mock(return_value=cross_grant_constraints.Undecided(9))
    with (
        mock.patch.object(leases, "decide_timed", gives_up),
        mock.patch.object(cross_grant_constraints, "decide", gives_up),
    ):
        return run.results.verdict is Verdict.UNKNOWN


@pairs(
    "checks=[linearizable] tokens=per-key",
    """
    a refusal: 1 c1 acquire {held|failed}
    a definite one: 1 c1 acquire {held|timeout} error=held
    of the lock: 1 c1 {inspect|read}
""",
)
def test_a_call_counts_for_linearizability(run):
    return run.results.claims["linearizable"].judged


@pairs(
    "checks=[linearizable] tokens=per-key tokens_dense=true; 1 c1 acquire token=1; 2 c1 release",
    """
    it was requested too late: {7|3} c2 acquire timeout; 5 c3 acquire held
    its token was denied: 3 c2 acquire timeout; 5..7/2 c3 acquire held; 6 c4 release not-held token={2|9}
""",
)
def test_no_unobserved_grant_explains_a_refusal(run):
    return run.results.violated


@pairs(
    f"{EXCLUSION} tokens=per-key; 1 c1 acquire token=1; 5 c2 acquire token=2",
    """
    too slight a gain: 0-9 clock n1 clock=lease breaks=true rate={1.9|2.1}
    no slow clock, which jumps when it is put right: 0-4 clock n1 clock=lease breaks=true rate={1.1|0.1}
    no wall clock: 0-9 clock n1 clock={lease|wall} breaks=true rate=1.1
""",
)
def test_a_fast_clock_does_not_explain_two_holders(run):
    proof = mock.Mock(verdict="invalid", operations=[call.index for call in run.history.operations])
    with nullcontext() if run.results.violated else pytest.raises(Rejected, match="clock error"):
        verify(run.history, mock.Mock(clock_error=0), proof)
    return run.results.violated
