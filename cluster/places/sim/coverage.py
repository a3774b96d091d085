"""The behavioural coverage of the simulated lockd nodes in a run, which guides fuzzing.

- A *transition* is the effect of one message, other than a heartbeat, on a node: the message type, the role before and
  after, whether its log and commit index grew or shrank, and whether the message was out of date.
- A *succession* is two transitions of one node, one after the other.
- A *state* is either a node's role after it restored a snapshot, together with the snapshot's approximate size, or the
  types of two consecutive commands that it applied in one batch.

None of this depends on how Python runs the code, so the same seed gives the same coverage on every Python version.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Any

from cluster.node.core import Applied, Core
from cluster.node.messages import Append, AppendReply, SnapshotChunk, VoteReply, VoteRequest
from cluster.node.protocol import Deliver, Forward
from cluster.places.sim.coverage_ids import Fact, Family, edges, magnitude

#: The features that distinguish messages of one type.
_FORMS: Mapping[type, Callable[[Any], object]] = {
    Append: lambda append: len(append.entries) > 1,
    AppendReply: lambda reply: reply.ok,
    VoteRequest: lambda request: (request.pre, request.transfer),
    VoteReply: lambda reply: (reply.granted, reply.pre),
    SnapshotChunk: lambda chunk: chunk.offset > 0,
    Forward: lambda forward: type(forward.request).__name__,
    Deliver: lambda deliver: type(deliver.answer).__name__,
}

State = tuple[str, int, int, int]


def idle(message: Any) -> bool:
    """Return whether this is a heartbeat or a successful append reply, which are too common to distinguish runs."""
    kind = type(message)
    return (kind is AppendReply and message.ok) or (kind is Append and not message.entries)


def state(core: Core) -> State:
    """Return a node's Raft role, term, commit index and last log index, from which transitions are derived."""
    raft = core.raft
    return raft.role, raft.term, raft.commit, raft.log.last_index


class Coverage:
    """The fuzzing coverage that a run's nodes have reached, across restarts."""

    __slots__ = ("_restored", "_states", "_transitions")

    def __init__(self) -> None:
        self._transitions: dict[str, list[Fact]] = {}
        self._states: Counter[Fact] = Counter()
        #: Each node's table object, which a snapshot replaces, and the magnitude of its initial size.
        self._restored: dict[str, tuple[object, int]] = {}

    def note(self, core: Core, message: Any, before: State) -> None:
        """Record, as fuzzing coverage, the change of Raft state that `message` has just caused."""
        kind, raft = type(message), core.raft
        role, term, commit, last = before
        form = _FORMS.get(kind)
        grown = raft.log.last_index - last
        transition = (
            kind.__name__, None if form is None else form(message), role, raft.role, raft.term > term,
            raft.commit > commit, (grown > 0) - (grown < 0), getattr(message, "term", term) < term,
            kind is Append and message.prev_index + len(message.entries) < last,
        )  # fmt: skip
        self._transitions.setdefault(core.id, []).append(transition)
        table, size = self._restored.get(core.id, (None, 0))
        if table is not core.table:
            self._restored[core.id] = core.table, magnitude(len(core.table.held))
        elif size:
            self._states["restored", size, role, grown > 0] += 1

    def applied(self, batch: Sequence[Applied]) -> None:
        for one, other in pairwise(entry.command for entry in batch):
            same = getattr(one, "key", 0) == getattr(other, "key", 1)
            self._states[type(one).__name__, type(other).__name__, same] += 1

    def edges(self) -> Iterator[int]:
        nodes = self._transitions.values()
        yield from edges(Family.TRANSITION, Counter(one for node in nodes for one in node))
        yield from edges(Family.SUCCESSION, {one + other: 1 for node in nodes for one, other in pairwise(node)})
        yield from edges(Family.STATE, self._states)
