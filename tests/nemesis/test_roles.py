"""Faults of nodes that are chosen by what they are at the moment."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, cast

import pytest

from cluster.places.base import Place, ProcessState
from cluster.systems.base import Address, NodeStatus, NodeUnreachable
from nemesis.spec import FaultSpec, validate
from nemesis.targets import nodes_in_role

ROLES = {"n1": "replica", "n2": "primary", "n3": None, "n4": "replica"}


class Asked:
    """A place and its system, of which only roles are known; n3 gives no answer."""

    system = cast(Any, property(lambda self: self))

    async def state(self, node: str) -> ProcessState:
        return ProcessState.RUNNING

    def address(self, node: str) -> Address:
        return Address(node, 1)

    async def status(self, address: Address, timeout: float) -> NodeStatus:
        if ROLES[address.host] is None:
            raise NodeUnreachable("no answer")
        return NodeStatus("", 1, 0, leads=False, leader=None, role=ROLES[address.host])


@pytest.mark.parametrize(
    ("target", "found"),
    [("replica", ["n1", "n4"]), ("primary", ["n2"]), ("sentinel", []), ("all", [*ROLES]), (("n3",), [*ROLES])],
)
async def test_who_has_a_role_is_asked_for(target: str | Sequence[str], found: list[str]) -> None:
    assert [*await nodes_in_role(cast(Place, Asked()), target, [*ROLES], budget_s=0)] == found


def test_a_role_that_the_system_lacks_is_refused() -> None:
    spec = FaultSpec("kill", target="replica", at_ns=0, for_ns=10**9)
    assert validate(spec, [*ROLES], 10**10, roles=("primary", "replica")) == []
    (problem,) = validate(spec, [*ROLES], 10**10, roles=())
    assert problem.field == "target"
    cut = FaultSpec("partition", shape="one", target="primary", at_ns=0, for_ns=10**9)
    assert validate(cut, [*ROLES], 10**10, roles=("primary",)) == []
    assert validate(FaultSpec("client-pause", target="primary", at_ns=0, for_ns=10**9), [*ROLES], 10**10) != []
