"""The claims about processes and clusters: `crashes`, `logs`, `progress`, `recovery`, `ghosts` and `agreement`."""

import json

from checker import Verdict
from checker.claims import recovery, replica_digests
from tests.checker.pairs.notation import pairs


@pairs(
    "checks=[crashes]; 20 exit n1",
    """
    an earlier fault: {2|21}-22 disk-flip n1
    a disk that still fails: 2-{|3} disk-error n1
    no service since: 2-3 disk-flip n1; 5 c1 acquire {failed|ok}
    by that node: 2-3 disk-flip n1; 5 {c2|c1} acquire
    after the fault: 2-3 disk-flip n1; {1|5} c1 acquire
    no next fault: 2-3 disk-flip n1; 5-6 pause {n2|n1}
    before it first gave up: 2-3 disk-flip n1,n2; 4 exit {n1|n2}; 5-6 pause n1
    the process that met the disk: 2-15 disk-error n1; 14-16 {pause|kill} n1
    and was not restarted: 2-15 disk-error n1; 14-16 kill {n2|n1}
    yet: 2-15 disk-error n1; 14-{|16} kill n1
    by another failing disk: 2-15 disk-error n1; 14-16 {disk-full|kill} n1
    any process while the disk fails: 2-{30|15} disk-error n1; 5 exit n1
""",
)
def test_a_node_may_exit(run):
    return not run.results.violated


@pairs("checks=[crashes]; 50 exit n1 clean=true restarted=true", "during a fault: 2-{|3} pause n2")
def test_a_restart_policy_explains_an_exit(run):
    return not run.results.violated


@pairs("checks=[crashes]; 20 exit n1", "a failed disk: 2-15 {disk-error|disk-flip} n1")
def test_the_exemption_of_an_exit_has_an_end(run):
    return run.results.claims["crashes"].excused[0].end_s


@pairs("checks=[crashes]; 40 exit n1 says=SIGABRT; 5-6 pause n2", "its own kill: 2-3 kill {n1|n3}")
def test_a_node_did_not_stay_up(run):
    assert run.findings[0].data["ending"] == "SIGABRT"
    return run.kinds == ["restart"]


@pairs(
    "checks=[crashes] on_loss=exits lease=renewed; 2-20 pause n1,n2; 9 exit client=client-1",
    """
    it held a lock: 1 {c1|c2} acquire
    by then: {1|10} c1 acquire
    not in a process that was killed: 1 c1 acquire; 3-4 {client-pause|client-kill} c1
    itself: 1 c1 acquire; 3-4 client-kill {c2|c1}
    before: 1 c1 acquire; 3-{10|4} client-kill c1; 11- client-kill c1
    or that exited: 1 c1 acquire; 1 c2 acquire key=b; 3 exit client=client-{2|1}
    its release failed: 1 c1 acquire; 3 c1 release {failed|ok}
    and released it only later: 1 c1 acquire; {10|3} c1 release
    other events are no exits: 1 c1 acquire; 3 {step|exit} client=client-2
""",
)
def test_a_client_may_exit(run):
    return not run.results.violated and run.results.claims["crashes"].exempted


@pairs("checks=[logs]", "a matching line: 5 {logged|logs-read} n1 error=lost")
def test_a_log_has_a_violation(run):
    return run.results.violated


@pairs(
    "checks=[logs]",
    """
    lines were read: 5 logs-read lines={9|0}
    all of them: 5 logs-read lines=9 {|error=lost}
""",
)
def test_the_logs_pass(run):
    return run.results.claims["logs"].verdict is Verdict.VALID


@pairs(
    "checks=[logs]; 20 logged n1",
    """
    an earlier one: {2|21}-22 kill n1
    an active one: 2-{30|3} kill n1; 4..6/2 pause n2
    one of the latest on servers: 2-3 kill n1; 4..6/2 {client-pause c1|pause n2}
""",
)
def test_a_logged_line_names_the_kill(run):
    return any(fault.kind == "kill" for fault in run.findings[0].faults)


N2_FAILS = "5..20/5 c2 acquire failed"


@pairs(
    "checks=[progress]; 5..20/5 c1 acquire failed; 30 counters",
    f"""
    a majority was asked: {{{N2_FAILS}|}}
    or independent servers: {{fails_over=false|}}
    an unknown outcome is no refusal: {N2_FAILS}; 8..16/8 c3 acquire {{timeout|held}} error=held
    the resource does not answer for the lock: {N2_FAILS}; 8..16/8 c3 {{read|inspect}}
    nor does an unknown node: {N2_FAILS}; 8..16/8 c3 inspect {{node=null|}}
    nor a balancer: {N2_FAILS}; 8..16/8 c3 inspect node=lb:1; {{0 entry lb:1|}}
    nor a wait without an answer: {N2_FAILS}; 8..16/8 c3 acquire {{timeout|waited}} wait_ms=1
    a call has ended: 5-{{6|}} c2 acquire failed
    not by its client: {N2_FAILS} {{|abandon_ms=0}}
    during the load: {N2_FAILS}; 1 {{role|phase}} name=recovery; 29- pause n3
    its nodes are up: {N2_FAILS}; 0- kill {{n3|n2}}
    and connected: {N2_FAILS}; 0- partition n2 cuts=n2~{{n3|n1}}
    cuts of clients part no nodes: {N2_FAILS}; 0- {{client-partition|partition}} n3 cuts=n1~n2
    a whole group: {N2_FAILS}; quorum=shrinks; 1-2 kill n2; {{|3- kill n3}}
    whose nodes were not away: {N2_FAILS}; quorum=shrinks; 1-2 {{clock|kill}} n2; 3- kill n3
    before: {N2_FAILS}; quorum=shrinks; {{25-26|1-2}} kill n2; 3- kill n3
    or had rejoined: {N2_FAILS}; quorum=shrinks; 1-2 kill n2; 3- kill n3; 2.5-{{2.6|25}} c5 acquire
""",
)
def test_a_majority_has_stalled(run):
    return run.results.violated


@pairs("checks=[progress]; 30 c1 acquire", "no majority: 0- kill {n1,n2|n2}")
def test_progress_is_undecided(run):
    return "never" in run.kinds


@pairs(
    "",
    """
    a grant: 2-3 kill n1; 5 c1 acquire {ok|held}
    after the last fault: 2-{3|} kill n1; 5 c1 acquire
    through a known node: 5 c1 acquire {|node=null}
    an exit for good: 5 exit n1 {|restarted=true}
""",
)
def test_a_node_needs_no_probe(run):
    return recovery.accounted_for(run.history, run.exemptions.timeline)


@pairs(
    "checks=[recovery]; 1 c1 acquire",
    """
    no time: 9 ready {|seconds=1}
    no names: across_keys=true; 9 ready seconds=1 error=dead {|missing=[n1]}
""",
)
def test_a_probe_has_failed(run):
    return run.results.violated


HUNG_UP = "1 c1 acquire abandoned lease=90 abandon_ms=0"
NO_TOKEN = "5 c1 acquire timeout lease=90 reply.token=null"


@pairs(
    "checks=[ghosts]; 20 final; 21 c2 acquire held",
    f"""
    no keeper's key: 1 c1 acquire {{|step=(keeper)}}
    in the last final phase: 30 {{role|phase}} name=final; 31 phase name=end
    a client hung up after the last fault: {HUNG_UP}; 0-{{0.5|}} pause n3
    without a grant: 1 c1 acquire {{abandoned|ok}} lease=90 abandon_ms=0
    its node stayed up since: {NO_TOKEN}; 2-{{3|}} kill n1
    it says that it got no token: 5 c1 acquire timeout lease=90 reply.{{token|other}}=null
    and no grant: 5 c1 acquire {{timeout|ok}} lease=90 reply.token=null
    a denied release: tokens=per-key; 1 c1 acquire lease=90 token=1; 2 c1 release {{not-held|timeout}}
    a renewal is no grant: 1 c1 acquire; 2 c1 renew lease=90; {{3 c1 release|}}
    an earlier release frees no later grant: 1 c1 acquire; 2 c1 release; 3 c1 acquire lease={{8|90}}
    no open acquire: 1-{{2|}} c1 acquire timeout
    no client keeps it alive: 12.5 c1 acquire; {{|lease=session}}
    nor an unknown grant: lease=session; 1 c1 acquire {{timeout|ok}}
    the last attempt has ended: 1 c1 acquire; 22-{{23|}} c2 acquire held
""",
)
def test_a_ghost_holds_the_key(run):
    return run.results.violated


@pairs(
    "checks=[ghosts] tokens=per-key; 1 c1 acquire token=1; 20 final; 31 c2 acquire held",
    """
    a failed release: 2 c1 release {timeout|not-held}
    that was not repeated: 2 c1 release timeout; {|3 c1 release}
    before the final phase: {2|21} c1 release timeout
    an unknown acquire: 2 c3 {acquire|inspect} timeout
""",
)
def test_a_ghost_has_a_likely_cause(run):
    return len(run.findings[0].operations) == 2


def readings(*states):
    """Return the field of an event with these readings, each a node, a position, a digest and a group."""
    rows = (dict(zip(("node", "position", "digest", "group"), state, strict=False)) for state in states)
    return "readings=" + json.dumps(list(rows), separators=(",", ":"))


SAME, DIFFERENT = readings(("n1", 1, "x"), ("n2", 1, "x")), readings(("n1", 1, "x"), ("n2", 1, "y"))
LAGGING = readings(("n1", 1, "x"), ("n2", 2, "y"), ("n3", 2, "y", "{|other}"))


@pairs(
    "checks=[agreement]",
    f"""
    their digests differ: 1 replicas {readings(("n1", 1, "x"), ("n2", 1, "{y|x}"))}
    in one group: 1 replicas {readings(("n1", 1, "x"), ("n2", 1, "y", "{|other}"))}
    until they agree: 1..3/2 replicas {DIFFERENT} stalled=[n1]; 2 {{other|replicas}} {SAME}
    in a run: checks=[] {{scripted=true|}}; 1 replicas {DIFFERENT}
""",
)
def test_replicas_have_diverged_once(run):
    return run.kinds.count("different-state") == 1


@pairs("checks=[agreement]", f"a stalled node: 1 replicas {SAME} {{stalled=[n1]|}}")
def test_agreement_is_undecided(run):
    assert not any(replica_digests.warnings(run.history.events))
    return run.results.verdict is Verdict.UNKNOWN


@pairs("", f"most of its group: 1 replicas {LAGGING}")
def test_a_node_is_behind(run):
    return next(replica_digests.rounds(run.history.events))[1].behind()
