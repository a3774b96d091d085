"""The leaders of a system module that reports no terms."""

import pytest

from cluster.systems.base import Address, NodeStatus, NodeUnreachable
from cluster.systems.contract_enforcement import Contract
from cluster.systems.server import Server


class Scripted(Server):
    async def status(self, address, timeout):
        if self.answer is None:
            raise NodeUnreachable
        return self.answer


LEADS, FOLLOWS = NodeStatus(leads=True), NodeStatus()


@pytest.mark.parametrize(
    ("answers", "terms"),
    [
        ([(1, LEADS), (1, None), (2, LEADS), (1, FOLLOWS), (2, None), (1, LEADS)], [0, 1, 2]),
        ([(1, LEADS), (2, LEADS), (1, LEADS), (2, LEADS)], [0, 1, 0, 1]),
        ([(1, LEADS), (2, LEADS), (2, None), (1, LEADS)], [0, 1, 2]),
        ([(1, LEADS), (2, NodeStatus(term=1, leads=True)), (1, LEADS)], [0, 1, 0]),
    ],
    ids=["leads again", "deposed unawares", "outlasts its successor", "real terms from 0"],
)
async def test_each_new_leader_gets_a_higher_term(answers, terms):
    Contract().enforce(system := Scripted())
    seen = []
    for node, system.answer in answers:
        try:
            seen.append(await system.status(Address("node", node), 1))
        except NodeUnreachable:
            continue
    assert [status.term for status in seen if status.leads] == terms
