"""Selects the links that a network fault affects."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from cluster.places.base import Link, Place
from nemesis import other_services, partition_shapes
from nemesis.schedule import PlannedFault
from nemesis.spec import PARTITION, SHAPES, FaultSpec
from nemesis.targets import choose, leader_for, nodes_in_role


@dataclass(frozen=True, slots=True)
class LinkSelection:
    """The links that a fault affects, the target nodes that its shape is built `around`, and the shape's name."""

    around: tuple[str, ...]
    links: frozenset[Link]
    shape: str
    #: The detail about the ends that are not nodes.
    of_services: Mapping[str, object] = field(default_factory=dict, compare=False)

    def detail(self) -> dict[str, object]:
        return {"shape": self.shape, "cuts": [list(link) for link in self.listed()], **self.of_services}

    def listed(self) -> tuple[tuple[str, str], ...]:
        return tuple(sorted((link.source, link.target) for link in self.links))

    def explicit(self, spec: FaultSpec) -> FaultSpec:
        """Return `spec` with these links as explicit cuts, for replay."""
        return replace(spec, shape=None, target=None, cuts=self.listed())

    def describe(self, kind: str, nodes: Sequence[str]) -> str:
        is_everywhere = set(nodes).issubset(self.around)
        return f"{kind} {self.shape}" + ("" if is_everywhere else f" {','.join(self.around)}")


async def select_links(place: Place, nodes: Sequence[str], planned: PlannedFault) -> LinkSelection:
    """Resolve a fault's shape and target to links. Raises Skipped if there is no target."""
    aim = await _select(place, nodes, planned)
    return replace(aim, of_services=other_services.cut_detail(place, nodes, aim.links))


async def _select(place: Place, nodes: Sequence[str], planned: PlannedFault) -> LinkSelection:
    spec, backends = planned.spec, other_services.backends(place)
    services = other_services.of(place) if spec.fault in other_services.KINDS else backends
    if other_services.named(spec, services):
        nodes = [*nodes, *services]
    if spec.cuts is not None:
        links = frozenset(Link(*link) for link in spec.cuts)
        touched = {node for link in links for node in link}
        return LinkSelection(tuple(node for node in nodes if node in touched), links, "cuts")
    draws = planned.draws()
    leader = await leader_for(place, nodes, _target(spec))
    candidates = await nodes_in_role(place, _target(spec), nodes)
    around = choose(_target(spec), nodes, candidates, leader, draws)
    if spec.shape is None and spec.partition_shape is not None:
        return LinkSelection(around, partition_shapes.isolate(nodes, around), spec.partition_shape)
    if spec.shape is None:
        ends = [*nodes, *backends]
        links = frozenset(Link(a, b) for a in ends for b in ends if a != b and (a in around or b in around))
        return LinkSelection(around, links, "all links of")
    return LinkSelection(around, partition_shapes.build(spec.shape, nodes, around, draws), spec.shape)


def _target(spec: FaultSpec) -> str | Sequence[str]:
    if spec.shape == "isolated-leader":
        return "leader"
    if spec.target is not None:
        return spec.target
    assert spec.shape is not None or spec.fault != PARTITION
    return next(iter(SHAPES[spec.shape].targets), "all") if spec.shape is not None else "all"


def links_of(detail: object) -> frozenset[Link]:
    """Parse the links stored in a fault's detail."""
    assert isinstance(detail, list)
    return frozenset(Link(source, target) for source, target in detail)
