"""Parses a scenario's `nemesis` field."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator, Mapping
from functools import partial
from types import MappingProxyType

from cluster import quantities
from cluster.places.base import Clock
from cluster.quantities import normalize_characters
from cluster.trigger_spec import Trigger
from fencepost.scenario.lock_test import read_moves
from fencepost.scenario.syntax import value_parsers
from fencepost.scenario.syntax.value_parsers import COUNT_MAX
from fencepost.scenario.syntax.yaml_document import Fields, InvalidValueError, Item, choice, match_name, one_of
from nemesis.kinds import FAILURES, KINDS, RANDOM, Form, TargetType, Value, parameters
from nemesis.node_references import OF_STEP, renamed_events
from nemesis.random_faults import RANDOM_THROUGHOUT
from nemesis.spec import CLIENT, CLIENT_TARGETS, FOR_NS_MIN, ROLES, SHAPES, TARGETS, FaultSpec
from nemesis.walk import situations

FAULT_FIELDS = ("fault", "target", "shape", "cuts", "at", "every", "for", "when", "id", "after", "until", "step")
MOMENT_FIELDS = ("log", "counter", "grows", "after", "node")
#: Options that only some kinds of fault accept.
FAULT_OPTIONS = tuple(sorted({name for kind in KINDS.values() for name in kind.parameters}))


def read_roles(item: Item) -> dict[str, str]:
    """Read what each role asks for. Like those of nodes, the names of roles ignore case."""
    entries = item.pairs("a kind of node for each name, such as {old: leader, new: leader}")
    names = [key.name().lower() for key, _ in entries]
    fields = item.fields(names)
    for name in names:
        if not _ROLE.fullmatch(name):
            item.document.add_problem(fields.path_of(name), f"the name {name}", "letters, digits, - and _")
    return {name: fields.need(name, read_node, "one", "leader, follower or one") for name in names}


def read_nemesis(item: Item, roles: Collection[str] = ()) -> tuple[FaultSpec, ...]:
    """Read a list of faults, or `random` for random faults throughout the run."""
    if item.is_list() or item.is_mapping():
        return item.each("faults", partial(_fault, roles))
    if match_name(item.text("a list of faults, or random"), (RANDOM,)) is None:
        raise InvalidValueError(item.found(), "a list of faults, or random")
    return (RANDOM_THROUGHOUT,)


def _fault(roles: Collection[str], item: Item) -> FaultSpec:
    fields = item.fields(FAULT_FIELDS + FAULT_OPTIONS)
    kind = fields.need("fault", one_of(tuple(KINDS)), "", f"one of {', '.join(KINDS)}")
    read_target = _client_target if _hits_clients(kind) else partial(_target, kind, roles)
    return FaultSpec(
        fault=kind,
        target=fields.get("target", read_target, None) if kind else None,
        shape=fields.get("shape", one_of(tuple(SHAPES)), None),
        at_ns=fields.get("at", value_parsers.time_ns, None),
        every_ns=fields.get("every", value_parsers.duration_ns, None),
        for_ns=_duration_ns(fields, kind),
        cuts=fields.get("cuts", lambda cuts: cuts.each("links, such as [n1, n2]", _cut), None),
        options=tuple(_options(fields, kind)),
        when=fields.get("when", read_trigger, None),
        id=fields.get("id", value_parsers.text("a name for the fault"), None),
        after=fields.get("after", read_signals, ()),
        until=fields.get("until", read_signals, ()),
        step=fields.get("step", value_parsers.text("the id of a step"), None),
    )


def _duration_ns(fields: Fields, kind: str) -> int:
    if kind in FAILURES:
        return fields.get("for", value_parsers.duration_ns, FOR_NS_MIN)
    if "until" in fields:
        return fields.get("for", value_parsers.duration_ns, 0)
    return fields.need("for", value_parsers.duration_ns, 0, f"how long the fault lasts: {quantities.A_DURATION}")


def read_signals(item: Item) -> tuple[str, ...]:
    events = item.each("ids of steps or faults", value_parsers.text("the id of a step or fault"))
    return renamed_events(events, _spelled)


def _hits_clients(kind: str) -> bool:
    return kind in KINDS and KINDS[kind].aims is TargetType.CLIENTS


def _options(fields: Fields, kind: str) -> Iterator[tuple[str, Value]]:
    known = parameters(kind)
    for name in FAULT_OPTIONS:
        if name not in fields:
            continue
        if name in known:
            read = _FORMS[known[name].form]
            if known[name].form is Form.CHOICE:
                read = value_parsers.known(known[name].choices, "a word")
            value: Value | None = fields.get(name, read, None)
            if value is not None:
                yield name, value
        elif kind:
            remedy = f"only {', '.join(known)}, in addition to {', '.join(FAULT_FIELDS)}" if known else "no such field"
            fields.document.add_problem(f"{fields.path}.{name}", f"this field for the fault {kind}", remedy)


def read_trigger(item: Item) -> Trigger:
    fields = item.fields(MOMENT_FIELDS)
    return Trigger(
        log=fields.get("log", value_parsers.text("a regular expression"), None),
        counter=fields.get("counter", value_parsers.text("the name of a counter, such as grants"), None),
        grows=fields.get("grows", lambda number: number.integer(1, COUNT_MAX), 1),
        after_ns=fields.get("after", value_parsers.duration_ns, 0),
        node=fields.get("node", read_node, None),
    )


def _client_target(item: Item) -> str | tuple[str, ...]:
    remedy = f"one of {', '.join(CLIENT_TARGETS)}, or a list of clients"
    if item.is_list() or CLIENT.match(normalize_characters(item.text(remedy)).lower()):
        return item.each(
            "clients", lambda client: normalize_characters(client.text("a client, such as client-3")).lower()
        )
    return match_name(item.text(remedy), CLIENT_TARGETS) or item.text(remedy)


def _target(kind: str, roles: Collection[str], item: Item) -> str | tuple[str, ...]:
    choices = f"one of {', '.join(TARGETS)}, or a list of nodes"
    if item.is_list() or _NODE.match(item.text(choices)):
        return item.each("nodes", read_node)
    name = item.text(choices)
    if _spelled(name) in roles or name.endswith(OF_STEP):
        return (_spelled(name),)
    if CLIENT.match(name) and _hits_clients(f"client-{kind}"):
        raise InvalidValueError(item.found(), f"{choices}; for a client, use the fault client-{kind}")
    if CLIENT.match(name) or name == "holder":
        remedy = "STEP.node for the node that served a step, or the fault client-disconnect to cut off a client"
        raise InvalidValueError(item.found(), f"{choices}; use {remedy}")
    meant = match_name(name, (*TARGETS, *ROLES))
    if meant is None:
        raise InvalidValueError(item.found(), f"{choice(name, (*roles, *TARGETS))}, or a list of nodes")
    return meant


#: Nodes are named n1, n2 and so on. A single name counts as a list of one.
_NODE = re.compile(r"\s*n[0-9]+\b", re.IGNORECASE)
_ROLE = re.compile(r"[a-z][a-z0-9_-]*")


def read_node(item: Item) -> str:
    return _spelled(item.text("the name of a node"))


def _spelled(reference: str) -> str:
    return reference if reference.endswith(OF_STEP) else normalize_characters(reference).lower()


def _cut(item: Item) -> tuple[str, str]:
    ends = item.each("two nodes: from, to", read_node)
    if len(ends) != 2:
        raise InvalidValueError(f"a list of {len(ends)}", "two nodes: from, to")
    return ends[0], ends[1]


_FORMS: Mapping[Form, Callable[[Item], Value]] = MappingProxyType(
    {
        Form.SPAN: value_parsers.range_ms,
        Form.STEP: lambda item: value_parsers.parsed(item, quantities.parse_step_ns, quantities.A_STEP),
        Form.FACTOR: value_parsers.factor,
        Form.SPEED: lambda item: value_parsers.parsed(item, quantities.parse_speed, quantities.A_SPEED),
        Form.SIZE: lambda item: item.integer(1, COUNT_MAX),
        Form.SHARE: lambda item: value_parsers.share(item),
        Form.MEMORY: lambda item: value_parsers.parsed(item, quantities.parse_size, quantities.A_SIZE),
        Form.PORT: value_parsers.text("the name of a port"),
        Form.CLOCK: value_parsers.known(tuple(Clock), "lease or wall"),
        Form.CHOICE: value_parsers.text("a word"),
        Form.PATTERN: value_parsers.text("a file's name, or a pattern such as *.log"),
        Form.LABEL: value_parsers.text(Form.LABEL),
        Form.CALL: value_parsers.text(Form.CALL),
        Form.NAME: value_parsers.text(Form.NAME),
        Form.ORDINAL: lambda item: item.integer(1, COUNT_MAX),
        Form.KINDS: lambda item: item.each("faults", one_of(tuple(KINDS))),
        Form.MOVES: read_moves,
        Form.SITUATIONS: lambda item: item.each("situations", one_of(tuple(situations.BY_NAME))),
    }
)
