"""What a fault of the nodes' store exempts, and which promises it tests."""

import pytest

from checker.promise_list import of_promises
from fencepost.results import no_chance
from tests.checker.pairs.notation import Run, pairs

LINK = 'services=[db] stores=[["db"]]'
DB = f"{LINK} outage=true"
UI = "services=[ui] outage=true"
MEMBERS = 'services=[e1,e2,e3] stores=[["e1","e2","e3"]]'


def spelled(table):
    for name, detail in {"$LINK": LINK, "$DB": DB, "$UI": UI, "$MEMBERS": MEMBERS}.items():
        table = table.replace(name, detail)
    return table


@pairs(
    "checks=[mutual-exclusion]; 1 c1 acquire lease=20; 15 c2 acquire",
    spelled("""
    a crash, unless restarts are survived: {survives=[failover,minority]|}; 0 leader n1; 3-4 kill db $DB
    a power cut, if syncs are deferred: {fsync=deferred|}; 3-4 power-cut db $DB
    but no kill: fsync=deferred; 3-4 {power-cut|kill} db $DB
    nor that of another service: fsync=deferred; 3-4 power-cut {db $DB|ui $UI}
    a member is no node: fsync=deferred; 3-4 power-cut n1,n2,e1{,n3|} $MEMBERS
    a replicated store fails over: nodes=1 survives=[restart]; 3-5 pause {e1 $MEMBERS|db $DB}
    its wall clock: clock={wall|monotonic}; 0 leader n1; 3-16 clock db jump=60 $LINK
    which every call involves: clock=wall; 0 leader n1; 3-16 clock {db $LINK|n3} jump=60
"""),
)
def test_a_second_holder_is_a_known_limit(run):
    return not run.findings


@pairs(
    "checks=[mutual-exclusion]; 1 c1 acquire; 15 c2 acquire",
    spelled("""
    a renewal needs the store: lease=renewed; 0 leader n2; 3-14 pause {db $DB|ui $UI}
    unless its node served: lease=renewed; 3-14 pause db $DB; {|3..16/1 c4 acquire key=fresh}
    and the link of its node: lease=renewed; 0 leader n2; 3-14 partition cuts={n1|n3}~db $LINK
    and that of the leader: lease=renewed; 0 leader n2; 3-14 partition cuts={n2|n3}~db $LINK
    but no other link: lease=renewed nodes=5; 0 leader n2; 3-14 partition cuts=n3~db,n1~{db|n4} $LINK
"""),
)
def test_a_renewed_lease_may_have_ended(run):
    return not run.findings


@pairs(
    "checks=[fencing] tokens=per-key; 1 c1 acquire token=5; 2 c1 release; 9 c2 acquire token=1",
    spelled("a power cut, if syncs are deferred: {fsync=deferred|}; 3-4 power-cut db $DB"),
)
def test_a_stale_token_is_a_known_limit(run):
    return not run.findings


@pairs(
    "checks=[available]; 1 c1 acquire; 2 c1 release; 90 c1 acquire",
    spelled("""
    while the store is down, and no longer: 3-{70|10} kill db $DB; 4..70/2 c1 acquire declined
    a slight delay explains nothing: 3-70 delay db delay={900|5} $DB; 4..70/2 c1 acquire declined
    a store is no follower: clock=wall; 0 leader n1; 3-70 clock {db $LINK|n3} jump=0.5; 4..70/2 c1 acquire declined
    leases restart when it returns: nodes=1; 3 c1 acquire; 4-10 pause {db $DB|ui $UI}; 14..19/1 c2 acquire held
"""),
)
def test_the_lock_may_be_unavailable(run):
    return not run.findings


def chances(fault, stores="stores=[db]"):
    held = "checks=[mutual-exclusion] clock=monotonic; 1 c1 acquire; 6 c2 acquire held"
    return Run(spelled(f"{held}; 0 phase {stores}; 3-4 {fault}")).results.chances


@pytest.mark.parametrize(
    ("fault", "tested"),
    [
        ("kill n1", "kills"),
        ("kill ui $UI", ""),
        ("pause ui $UI", ""),
        ("kill db $DB", "store-crashes"),
        ("kill db,n1 $DB", "kills store-crashes"),
        ("stop db $DB", ""),
        ("power-cut n1", "power-cuts"),
        ("power-cut db $DB", "power-cuts store-crashes store-power-cuts"),
        ("power-cut e1,e2 $MEMBERS outage=true", ""),
        ("pause db $DB", "store-outages"),
        ("partition db $DB", "store-outages"),
        ("partition n1 cuts=n1~db $LINK", ""),
        ("partition n1 cuts=n1~db,n1~n2,n1~n3 $LINK", "partitions"),
        ("delay db delay=100 $DB", ""),
        ("clock db jump=60 $LINK", "store-clock-jumps"),
    ],
)
def test_a_fault_tests_only_the_promises_about_what_it_hit(fault, tested):
    counts = of_promises(chances(fault))
    assert [promise.key for promise, count in counts.items() if promise.row and count] == tested.split()


@pytest.mark.parametrize(
    ("settings", "listed"),
    [
        ("clock=monotonic", "crashes power-cuts outages clock-jumps"),
        ("clock=wall fsync=deferred", "crashes outages"),
        ("clock=wall survives=[minority]", "outages"),
    ],
)
def test_the_promises_say_which_faults_of_a_store_are_survived(settings, listed):
    keys = [promise.key for promise in of_promises(chances(f"kill n1; {settings}"))]
    assert [key.removeprefix("store-") for key in keys if key.startswith("store-")] == listed.split()


def test_the_faults_that_missed_a_tier_are_named_as_not_tested():
    def untested(*run):
        phrases = " ".join(no_chance.phrases(chances(*run)))
        return [topic for topic in ("node kills", "store crashes") if topic in phrases]

    assert untested("kill n1") == ["store crashes"]
    assert untested("kill db $DB") == ["node kills"]
    assert untested("kill n1", "") == []
