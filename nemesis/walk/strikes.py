"""The steps that inject a fault. It stays until a step heals it."""

from __future__ import annotations

import itertools
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from enum import Enum, auto

from nemesis import kinds
from nemesis.drawing import Options
from nemesis.spec import FaultSpec
from nemesis.walk import moves
from nemesis.walk.steps import Scene, Step


class At(Enum):
    """Where a fault hits. A node's *uplinks* lead to where the locks are stored: its backends, or else its peers."""

    NODE = auto()
    ALL_NODES = auto()
    STORE = auto()
    STORE_MEMBER = auto()
    #: The links of the node: all, those to other nodes, its uplinks, and only the way back on those.
    LINKS = auto()
    PEER_LINKS = auto()
    UPLINKS = auto()
    REPLIES = auto()
    #: The uplinks of the nodes that may take over from it, and those of all nodes.
    HEIRS_UPLINKS = auto()
    ALL_UPLINKS = auto()


@dataclass(frozen=True, slots=True)
class Strike:
    kind: str
    at: At
    options: Options = field(default_factory=dict)
    #: Whether the node then counts as away.
    takes_away: bool = False
    #: Whether the move is worth making on a cluster that cannot get this fault.
    is_optional: bool = False
    #: Begins as soon as the fault is applied, since proving its effect takes time.
    meanwhile: Step | None = None

    async def __call__(self, scene: Scene) -> None:
        async def follow() -> None:
            if self.meanwhile is not None:
                await self.meanwhile(scene)

        if self.kind not in scene.stage.named:
            return
        scene.is_away |= self.takes_away
        if (fault := await scene.stage.faults.inject(self._spec(scene), lambda: scene.start([follow()]))) is not None:
            scene.active.append(fault)

    def _spec(self, scene: Scene) -> FaultSpec:
        targets = self._targets(scene)
        if self.kind in (kinds.KILL, kinds.POWER_CUT):
            return moves.crash(self.kind, targets)
        spec = moves.draw(self.kind, targets, scene.stage.draws, **self.options)
        if not targets:
            spec = replace(spec, target=None, shape=None, cuts=self._links(scene))
        return moves.prompt(spec) if self.kind == kinds.PARTITION else spec

    def _targets(self, scene: Scene) -> tuple[str, ...]:
        terrain = scene.stage.terrain
        if self.at is At.STORE_MEMBER:
            return (scene.stage.draws.choice(terrain.stores),)
        return tuple({At.NODE: [scene.node], At.ALL_NODES: terrain.nodes, At.STORE: terrain.stores}.get(self.at, ()))

    def _links(self, scene: Scene) -> tuple[tuple[str, str], ...]:
        terrain, node = scene.stage.terrain, scene.node
        peers = [other for other in terrain.nodes if other != node]
        storage = terrain.backends or terrain.nodes
        sides: dict[At, tuple[Sequence[str], Sequence[str]]] = {
            At.LINKS: ([node], [*peers, *terrain.backends]),
            At.PEER_LINKS: ([node], peers),
            At.UPLINKS: ([node], storage),
            At.REPLIES: (storage, [node]),
            At.HEIRS_UPLINKS: (peers, storage),
            At.ALL_UPLINKS: (terrain.nodes, storage),
        }
        links = {(source, target) for source, target in itertools.product(*sides[self.at]) if source != target}
        if self.at is not At.REPLIES:
            links |= {(target, source) for source, target in links}
        return tuple(sorted(links))
