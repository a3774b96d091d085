"""A fault exempts no exception and no overtaking of clients that it cannot have reached."""

from tests.checker.pairs.notation import pairs


@pairs(
    "checks=[errors] connects_to=assigned; 0 leader n2; 9 c4 acquire key=b; 10 c1 acquire raised; 11 c4 acquire key=c",
    """
    not its own node: 5-20 kill {n3|n1}
    not the leader: 5-20 kill {n3|n2}
    its node is known: 5-20 kill n3; {|connects_to=null}
    no earlier election: 5-20 kill n3; {|1 leader n1; 2 leader n2}
    no earlier fault of its node: 5-20 kill n3; {30-31|2-3} kill n1
    no fault of the client: 5-20 kill n3; {|6-7 client-disconnect c1}
    no earlier timeout: 5-20 kill n3; 6 {c2|c1} acquire timeout key=d
    the follower was not asked for the key: 5-20 kill n3; 6 c3 acquire declined key={d|a}
    its node has served since: {5|9.5}-20 kill n3
""",
)
def test_an_exception_is_a_violation(run):
    return run.kinds == ["exception"]


@pairs(
    "checks=[errors] connects_to=assigned; 0 leader n2; 5-20 kill n3; 9 c4 acquire key=b; 10 c1 acquire raised",
    "its node goes on serving: {11|15} c4 acquire key=c",
)
def test_an_exception_needs_a_later_witness(run):
    return run.kinds == ["exception"]


@pairs(
    "checks=[order] fair=true tokens=per-key nodes=7; 1-9 c1 acquire wait=20 token=2; 4-7 c2 acquire wait=20 token=1",
    """
    not the node of the waiter: 0 leader n3; 2-3 kill {n4|n1}
    nor that of its rival: 0 leader n3; 2-3 kill {n4|n2}
    nor the leader: 0 leader n3; 2-3 kill {n4|n3}
    the leader is known: {0 leader n3|}; 2-3 kill n4
    clients use their own nodes: 0 leader n3; 2-3 kill n4; {|connects_to=any}
    a majority is left: 0 leader n3; 2-3 kill n4,n5; {5-6|2-3} kill n6,n7
    a queue may be sorted by time: clock=monotonic; 0 leader n3; 2-3 {pause n4|clock n3 jump=-60}
    a slight delay: 0-9 delay n1,n2,n3 delay={5|500}
    within the margin: 0-9 delay n1,n2,n3 delay=5; overtaking_s_min={1|0.01}
""",
)
def test_overtaking_is_a_violation(run):
    return run.kinds == ["overtaken"]
