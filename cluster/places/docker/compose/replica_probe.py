"""Reads a node's position and digest from its answer to the user's `replica:` probe."""

from __future__ import annotations

import re

from cluster.places.docker.compose.probe_runner import Answer
from cluster.systems.base import NodeUnreachable, ReplicaState

_POSITION = re.compile("[0-9]{1,18}|0x[0-9a-fA-F]{1,15}")


def state_of(answer: Answer) -> ReplicaState:
    """Raises NodeUnreachable if the answer lacks the position or the digest."""
    found = {} if answer.match is None else answer.match.groupdict()
    position = found.get("position") or ""
    if not _POSITION.fullmatch(position) or found.get("digest") is None:
        raise NodeUnreachable(f"the `replica` probe gave no position and digest: it {answer.description}")
    # Hashed again, because the pattern may capture the state itself, which can be long or secret.
    return ReplicaState.of(int(position, 16 if "x" in position else 10), found["digest"].encode())
