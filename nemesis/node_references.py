"""How a scenario refers to a node: by its name, by a role, or as `STEP.node`, the node that served a step."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace

from cluster.trigger_spec import Trigger
from nemesis.spec import FaultSpec

OF_STEP = ".node"
#: The endings of a node's events. Unlike signals they are states, which are tested when something waits for them.
SERVES, LEADS = ".serves", ".leads"

Rename = Callable[[str], str]


def node_of(event: str) -> str | None:
    """Return the node reference of a node's event; None for the signal of a step or fault."""
    return event.rpartition(".")[0] if event.endswith((SERVES, LEADS)) else None


def signals_among(events: Iterable[str]) -> tuple[str, ...]:
    return tuple(event for event in events if node_of(event) is None)


def targets_of(fault: FaultSpec) -> tuple[str, ...]:
    """Return each name in the fault's target list, its cuts and its option `node`, once."""
    about = (str(value) for name, value in fault.options if name == "node")
    listed = fault.target if isinstance(fault.target, tuple) else ()
    return tuple(dict.fromkeys((*listed, *about, *(end for link in fault.cuts or () for end in link))))


def with_targets(fault: FaultSpec, rename: Rename) -> FaultSpec:
    """Return the fault with `rename` applied to each of its `targets_of`."""
    target = tuple(map(rename, fault.target)) if isinstance(fault.target, tuple) else fault.target
    cuts = fault.cuts and tuple((rename(source), rename(sink)) for source, sink in fault.cuts)
    options = tuple((name, rename(str(value)) if name == "node" else value) for name, value in fault.options)
    return replace(fault, target=target, cuts=cuts, options=options)


def renamed_events(events: Iterable[str], rename: Rename) -> tuple[str, ...]:
    return tuple(rename(node) + event[len(node) :] if (node := node_of(event)) else event for event in events)


def renamed_trigger(trigger: Trigger | None, rename: Rename) -> Trigger | None:
    return trigger if trigger is None or trigger.node is None else replace(trigger, node=rename(trigger.node))
