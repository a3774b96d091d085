"""A bounded model checker for lockd, which visits every state of a small cluster.

Problem. Random simulation may never hit one particular sequence of ten steps, and when it does, the bug is at the end
of a long trace. A node's core is pure, so for two or three nodes, two clients and one key, *all* orderings of a bounded
number of events can be enumerated.

Method. The search is breadth-first (`search`), so the first violation has the shortest trace. The nodes are the real
cores of `lockd` or a mutant. All nondeterminism around them is explicit (`state_space`): deliveries, losses, crashes,
restarts, timeouts, lease expiries, disks and clients. The Raft and lock invariants are checked after each step
(`invariants`).

These reductions keep the state space small without missing states:

1. *States are deduplicated.* A state reached by two paths is expanded once. States are compared in full, never by
   digest, and `frozen` compares all attributes of a core, so distinct states are never merged.
2. *Time is relative.* A core compares deadlines only with the current time, so only their order matters. The expiry of
   a deadline is an event, and a node's clock stays at 0 (`node_transitions`). States that differ only in absolute time
   are equal.
3. *A node's step depends only on that node.* Single-node steps are computed once and composed.
4. *Leader silence is deferred.* That a follower has not heard from its leader matters only when it is asked to vote,
   and hearing from the leader resets it. The event is therefore tried only when the next message is a vote request: any
   other order leads to the same states.
5. *Replies reach clients immediately.* Clients act at any time, so a late reply is equivalent to a slow client.

Not covered: anything beyond the bounds, clock errors that break the lease assumptions, torn writes (the simulation
tests the log format), and liveness. A result holds only for its `Bounds` and the completed depth.
"""

from cluster.explore.invariants import InvariantError
from cluster.explore.search import Explored, InitialStateError, elect, explore
from cluster.explore.state_space import Bounds, Event, Space
from cluster.explore.trace_rendering import Line, lines, mermaid

__all__ = [
    "Bounds",
    "Event",
    "Explored",
    "InitialStateError",
    "InvariantError",
    "Line",
    "Space",
    "elect",
    "explore",
    "lines",
    "mermaid",
]
