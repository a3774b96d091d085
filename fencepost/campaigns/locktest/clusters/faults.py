"""The faults of cluster cases, each defined relative to one target node."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from fencepost.campaigns.locktest.cases.baseline_cases import NO_FAULT
from fencepost.campaigns.locktest.cases.server_cases import CLOCK_JUMP, FAILOVER, RESTART
from nemesis.kinds import CLOCK, DELAY, KILL, PARTITION, PAUSE, PROMPT, RESUME
from nemesis.partition_shapes import majority
from nemesis.spec import FaultSpec

#: The rows that cluster cases add to the table of guarantees.
ISOLATED, PAUSED, SLOW, CLIENTS_SPLIT, PAIRS = "node isolated", "node paused", "node slow", "clients split", "two nodes"
#: Longer than any lease of these cases, and within the skew that signed requests tolerate.
JUMP_NS = 60 * 10**9
#: Several retries and timer ticks fit into one round trip, but common election timeouts do not.
DELAY_MS = 200
#: The slowest common failure detectors give up on a silent peer after a minute, and look only every 15 s.
LONG_S = 90


class Aim(NamedTuple):
    """Where a fault strikes.

    `others` are the remaining nodes, starting after `node`. `lagging` are those that may be made to miss its writes.
    `clients` maps each client's name to its own node, and `inside` names the clients on the target's side. `follows`
    is set if the node is known not to lead.
    """

    node: str
    others: tuple[str, ...]
    lagging: tuple[str, ...]
    clients: tuple[tuple[str, str], ...] = ()
    inside: tuple[str, ...] = ()
    follows: bool = False
    #: The node that leads, if that is known.
    leader: str | None = None

    @property
    def nodes(self) -> tuple[str, ...]:
        return self.node, *self.others

    def next(self) -> Aim:
        return self._replace(node=self.others[0], others=(*self.others[1:], self.node))

    def sides(self) -> Sides:
        others = sorted(self.others, key=lambda node: node != self.leader)
        quorum = majority(len(self.nodes))
        partners = tuple(others[: quorum - 1])
        return Sides(partners, tuple(others[quorum - 1 :]), partners[: len(self.nodes) - quorum])

    def kept(self) -> tuple[str, ...]:
        """Return the other nodes of the second majority of `sides`."""
        return tuple(node for node in self.others if node not in self.sides().dropped)


class Sides(NamedTuple):
    """The other nodes, split so that two majorities in turn have as little more than the target in common as possible.

    The first majority is the target with its `partners`, among them the leader. The second lacks the `dropped` ones,
    and has the `rest` instead.
    """

    partners: tuple[str, ...]
    rest: tuple[str, ...]
    dropped: tuple[str, ...]


def aim_at(node: str, nodes: Sequence[str], replicas: Sequence[str] = ()) -> Aim:
    """Return the aim at `node`. Its `replicas` lag, or else one other node, so that a majority keeps working."""
    place = nodes.index(node)
    others = (*nodes[place + 1 :], *nodes[:place])
    return Aim(node, others, tuple(one for one in replicas if one != node) or others[:2][-1:])


Specs = Callable[[Aim], list[FaultSpec]]


@dataclass(frozen=True, slots=True)
class Outage:
    """A power cut of the target, or of a `majority` with it, while it serves or is `catching_up`. See `power_rounds`.

    With a `call`, it comes just before the `nth` such disk call, or after that call `fails`, if it occurs `within_ms`.
    With a `command`, it comes during or after that command.
    """

    catching_up: bool = False
    majority: bool = False
    call: str | None = None
    nth: int = 1
    fails: bool = False
    within_ms: int = 0
    command: str | None = None


@dataclass(frozen=True, slots=True)
class ClusterFault:
    """One fault of the cluster cases. `title` has a placeholder for the target, unless the fault has none.

    `specs` start once the locks are in their states. `before` are in effect while they get there, and `throughout`
    from then until the end.
    """

    name: str
    row: str
    title: str
    specs: Specs
    before: Specs = lambda _: []
    throughout: Specs = lambda _: []
    #: Whether the target is lost to the other nodes, so that they must elect another leader if it leads.
    deposes: bool = False
    #: Whether a pass shows nothing unless the other nodes took over while the fault lasted.
    fails_over: bool = False
    #: Whether the target cannot answer any client, so that every reply comes from the other nodes.
    silences: bool = False
    #: If not 0, no majority may be left, so the fault ends after this many seconds instead of waiting for service.
    for_s: float = 0
    #: The least seconds that it lasts.
    min_s: float = 0
    #: Whether nodes restart from their data, which should then include a snapshot.
    restarts: bool = False
    #: Whether one case suffices, instead of one for each node.
    untargeted: bool = False
    shifts_clock: bool = False
    #: Whether its target may not exist, so that a case that misses it leaves no gap.
    optional: bool = False
    #: Whether the nodes need faulty disks.
    on_disk: bool = False
    outage: Outage | None = None
    #: If not 0, the locks are questioned this many seconds after the target serves again, so that its backlog is done.
    aftermath_s: float = 0
    #: Whether a majority must depend on the target in the end. See `rounds`.
    target_answers: bool = False
    #: Whether one case, on the most important role, suffices if the roles are known.
    first_role: bool = False
    #: Whether it needs a cluster of its own, which starts on the previous release.
    upgrades: bool = False
    #: The members of the store that it hits, if it hits a whole one.
    store: tuple[str, ...] = ()
    #: Whether this fault of a store or its links runs with the required node faults, before all other cases.
    early: bool = False
    #: Whether a test is incomplete without its case. For a failover, `Plan.must_fail_over` decides that.
    essential: bool = False
    #: The class of its rounds, if it needs steps or evidence of its own. See `rounds.kind_of`.
    round: type | None = None

    def elections(self, leader_odds: float) -> float:
        """Return about how many elections a case causes, if its target leads with this probability."""
        swaps_majority = self.target_answers or self.outage is not None
        return self.deposes * leader_odds + swaps_majority + (self.untargeted and self.restarts)


def _cut(links: Iterable[tuple[str, str]]) -> list[FaultSpec]:
    cuts = tuple(sorted(set(links)))
    return [FaultSpec(PARTITION, cuts=cuts)] if cuts else []


def _links(aim: Aim, group: Sequence[str]) -> list[tuple[str, str]]:
    outward = [(node, other) for node in group for other in aim.nodes if other not in group]
    return [*outward, *((other, node) for node, other in outward)]


def isolation(aim: Aim, group: Sequence[str]) -> FaultSpec:
    """Return the partition between a group of nodes or services and the other nodes."""
    return _cut(_links(aim, group))[0]


def prompt(spec: FaultSpec) -> FaultSpec:
    """Return a partition whose connections resume as soon as it is healed, instead of after TCP's backoff.

    Some bugs need links that return one by one. So one-way, long and lagging cuts are left to the backoff.
    """
    return replace(spec, options=((RESUME, PROMPT),))


def _split(aim: Aim) -> list[FaultSpec]:
    unreached = ((name, aim.others if name in aim.inside else (aim.node,)) for name, _ in aim.clients)
    return _cut([*_links(aim, [aim.node]), *((name, node) for name, nodes in unreached for node in nodes)])


def clock_jump(targets: tuple[str, ...], jump_ns: int) -> FaultSpec:
    return FaultSpec(CLOCK, targets, options=(("clock", "wall"), ("jump", jump_ns)))


def _jump(direction: str, jump_ns: int) -> ClusterFault:
    return ClusterFault(
        f"clock-{direction}",
        CLOCK_JUMP,
        f"the wall clock of {{}} jumps {direction}",
        lambda aim: [clock_jump((aim.node,), jump_ns)],
        shifts_clock=True,
    )


NONE = ClusterFault("no-fault", NO_FAULT, "the clients use different nodes", lambda _: [], untargeted=True)
RESTART_ALL = ClusterFault(
    "restart-all",
    RESTART,
    "all nodes are killed and restarted",
    lambda _: [FaultSpec(KILL, "all")],
    for_s=0.5,
    restarts=True,
    untargeted=True,
)
RESTART_MAJORITY = replace(
    RESTART_ALL,
    name="restart-majority",
    title="a majority of the nodes is killed and restarted",
    specs=lambda aim: [FaultSpec(KILL, aim.nodes[: majority(len(aim.nodes))])],
    for_s=2,
)
ISOLATE = ClusterFault(
    "isolate",
    ISOLATED,
    "{} is isolated",
    lambda aim: [prompt(isolation(aim, [aim.node]))],
    deposes=True,
    fails_over=True,
)
MUTE = replace(
    ISOLATE,
    name="cut-outbound",
    title="{} cannot send to the other nodes",
    specs=lambda aim: _cut((aim.node, other) for other in aim.others),
    fails_over=False,
)
DEAF = replace(
    MUTE,
    name="cut-inbound",
    title="{} cannot receive from the other nodes",
    specs=lambda aim: _cut((other, aim.node) for other in aim.others),
)
SPLIT = ClusterFault(
    "split",
    CLIENTS_SPLIT,
    "{} is cut off together with its clients",
    lambda aim: [*map(prompt, _split(aim))],
    deposes=True,
    fails_over=True,
)
LONG_SPLIT = replace(
    SPLIT,
    name="long-split",
    title=f"a node and its clients are cut off for {LONG_S} s",
    specs=_split,
    min_s=LONG_S,
    untargeted=True,
)
APART = ClusterFault(
    "clients-apart",
    CLIENTS_SPLIT,
    "each client reaches only its own node",
    lambda aim: _cut((name, node) for name, own in aim.clients for node in aim.nodes if node != own),
    for_s=4,
    untargeted=True,
)
KILLED = ClusterFault(
    "kill",
    FAILOVER,
    "{} is killed",
    lambda aim: [FaultSpec(KILL, (aim.node,))],
    deposes=True,
    fails_over=True,
    silences=True,
    restarts=True,
)
LAGGING = replace(
    KILLED,
    name="lagging",
    title="{} is killed while another node lags",
    before=lambda aim: _cut(link for link in _links(aim, aim.lagging) if aim.node not in link),
    # The kernel of a killed node would still deliver what it had sent.
    throughout=lambda aim: _cut(link for link in _links(aim, aim.lagging) if aim.node in link),
)
STOPPED = replace(
    KILLED,
    name="pause",
    row=PAUSED,
    title="{} is paused",
    specs=lambda aim: [FaultSpec(PAUSE, (aim.node,))],
    restarts=False,
)
SLOWED = ClusterFault(
    "slow", SLOW, "{} is slow", lambda aim: [FaultSpec(DELAY, (aim.node,), options=(("delay", (DELAY_MS, DELAY_MS)),))]
)
FORWARD, BACK = _jump("forward", JUMP_NS), _jump("back", -JUMP_NS)

#: In the order in which they take turns: the kill measures the failover, the long partition must not be the last to
#: end, and then the most telling come first.
FAULTS = (
    *(NONE, KILLED, LONG_SPLIT, RESTART_ALL, ISOLATE, LAGGING, STOPPED, SPLIT, SLOWED, FORWARD, BACK, MUTE, DEAF),
    *(APART, RESTART_MAJORITY),
)
#: What depends most on the client library, and on how it asks the server to replicate. Without the first, a bug that
#: needs no fault would be blamed on one.
SHORT = (NONE, SPLIT, LAGGING, RESTART_ALL, FORWARD)


def pairs() -> Iterator[ClusterFault]:
    """Yield the faults that consist of two: one that degrades a node, and one that takes the target away."""
    for second in (ISOLATE, KILLED, STOPPED):
        yield _pair(SLOWED, second, same_node=False)
        yield _pair(FORWARD, second, same_node=False)
    yield _pair(BACK, ISOLATE, same_node=True)  # a leader that trusts its clock to tell that it still leads
    yield _pair(BACK, STOPPED, same_node=True)
    for first in (ISOLATE, STOPPED):
        yield replace(_pair(first, KILLED, same_node=False), for_s=3, deposes=False, fails_over=False)


def _pair(first: ClusterFault, second: ClusterFault, *, same_node: bool) -> ClusterFault:
    return replace(
        second,
        name=f"{first.name}-and-{second.name}",
        row=PAIRS,
        title=f"{second.title}, and {first.title.format('that node' if same_node else 'another node')}",
        specs=lambda aim: [*first.specs(aim if same_node else aim.next()), *second.specs(aim)],
        shifts_clock=first.shifts_clock,
    )
