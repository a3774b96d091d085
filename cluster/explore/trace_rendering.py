"""Formats a trace as text and as a Mermaid sequence diagram."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from cluster.explore.invariants import InvariantError
from cluster.explore.state_space import Event, Space, State
from cluster.node.message_base import Message
from cluster.node.messages import Append, AppendReply, TimeoutNow, VoteReply, VoteRequest
from cluster.node.protocol import Deliver, Forward, PeerMessage
from cluster.node.raftlog import Entry

#: Descriptions of node-local events.
_NODE_EVENTS = {
    "start": "starts",
    "silence": "has not heard from a leader for long enough to vote",
    "timeout": "times out and begins an election",
    "beat": "sends a heartbeat",
    "sync": "syncs its oldest pending write",
    "patience-over": "times out its waiting clients",
}
_CLIENT_EVENTS = {
    "acquire": "acquires",
    "acknowledge": "acknowledges the grant",
    "release": "releases",
    "read": "asks who holds the key",
    "leave": "loses its connection",
}


class Line(NamedTuple):
    """One event of a trace, formatted as text. `target` is empty if the event is local to `source`."""

    source: str
    target: str
    words: str


def lines(space: Space, trace: Sequence[Event]) -> Iterator[Line]:
    """Yield a line per event from the initial state, followed by the violation, if any."""
    state: State | None = space.first()
    for event in trace:
        assert state is not None, "a trace must stay within the bounds"
        line = _line(space, state, event)
        yield line
        try:
            state = space.step(state, event)
        except InvariantError as violation:
            yield Line(line.target or line.source, "", f"VIOLATION: {violation}")
            return


def _line(space: Space, state: State, event: Event) -> Line:
    name, a, b = event
    if name in ("deliver", "lose"):
        message = describe_message(space.nodes.messages[space.waiting(state, a, b)[0]])
        return Line(space.names[a], space.names[b], message if name == "deliver" else f"lost: {message}")
    if name == "crash":
        kept = f", with {b} of its writes on disk" if space.bounds.slow_disks else ""
        return Line(space.names[a], "", f"crashes{kept}")
    if name == "lease-over":
        return Line(space.names[a], "", f"the lease of token {b} expires")
    if name in _NODE_EVENTS:
        return Line(space.names[a], "", _NODE_EVENTS[name])
    return Line(f"client_{a}", space.names[space.home(a)], _CLIENT_EVENTS[name])


def describe_message(message: PeerMessage) -> str:
    match message:
        case VoteRequest(term=term, pre=pre, last_index=index, last_term=last):
            return f"{'PreVote' if pre else 'RequestVote'}, term {term} (log ends at index {index}, term {last})"
        case VoteReply(term=term, granted=granted, pre=pre):
            return f"{'pre-vote' if pre else 'vote'} {'granted' if granted else 'refused'}, term {term}"
        case Append(term=term, prev_index=prev, entries=entries, commit=commit):
            what = ", ".join(map(_entry, entries)) or "no entries"
            return f"AppendEntries, term {term}, after index {prev}: {what}; commit index {commit}"
        case AppendReply(term=term, ok=True, index=index):
            return f"logs match up to index {index}, term {term}"
        case AppendReply(term=term, index=index, rejected=rejected):
            return f"append after index {rejected} rejected, retry after {index}, term {term}"
        case TimeoutNow(term=term):
            return f"TimeoutNow, term {term}"
        case Forward(request=request):
            return f"forwarded: {_plain(request)}"
        case Deliver(answer=answer):
            return f"for a client: {_plain(answer)}"
    return _plain(message)


def _entry(entry: Entry) -> str:
    return f"{entry.index}/{entry.term} {_plain(entry.command)}"


def _plain(message: Message) -> str:
    parts = (f"{name} {getattr(message, name)}" for name in message.__struct_fields__ if name in ("token", "error"))
    return " ".join((type(message).__name__, *parts))


def mermaid(trace: Sequence[Line]) -> str:
    diagram = ["sequenceDiagram"]
    for number, line in enumerate(trace, 1):
        text = f"{number}. {line.words}".replace(";", ",").replace("#", " ")
        if line.target:
            arrow = "-x" if line.words.startswith("lost") else "->>"
            diagram.append(f"  {line.source}{arrow}{line.target}: {text}")
        else:
            diagram.append(f"  Note over {line.source}: {text}")
    return "\n".join(diagram) + "\n"
