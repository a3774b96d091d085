"""Parses a scenario's `workload` field."""

from __future__ import annotations

from dataclasses import replace

from checker.operations import UNLIMITED
from cluster import quantities
from fencepost.scenario.nemesis import read_signals, read_trigger
from fencepost.scenario.syntax import value_parsers
from fencepost.scenario.syntax.value_parsers import COUNT_MAX, SEED_MAX
from fencepost.scenario.syntax.yaml_document import Fields, Item, one_of
from workloads import kinds
from workloads.scripted_steps import ACTIONS
from workloads.similar_keys import ALIKE, PLAIN
from workloads.spec import Step, WorkloadSpec

WORKLOAD_FIELDS = (
    "kind",
    "clients",
    "keys",
    "rate",
    "lease",
    "hold",
    "wait",
    "overrun",
    "reads",
    "timeout",
    "operations",
    "names",
    "left",
    "shared",
    "steps",
    "prefix",
    "wire",
    "latency",
    "host_names",
)
#: The arguments that a step can pass to its operation.
VALUE_FIELDS = ("lease_ms", "wait_ms", "abandon_ms", "token", "grant", "data", "guarded", "shared")
#: The boolean ones among them.
SWITCHES = ("guarded", "shared")
STEP_FIELDS = ("at", "client", "do", "key", "value", "grant", "when", "lose", "id", "after", "retry")
REPEAT_FIELDS = ("until", "turns", "hold")
USAGE_FIELDS = ("thread", "child", "instance", "reuse", "cancel", "callback_raises", "slow_files")
LANES_MAX = 200
RESOURCE_FIELDS = ("write_delay",)
CLIENTS_MAX = 10_000
LEFT_MAX = 1_000_000
#: A placeholder for an unreadable workload, so that the rest of the file can still be checked.
PLACEHOLDER = WorkloadSpec("mutex", 1, 1, 1.0, 1, (0, 0))
#: The placeholder for libraries. Most cannot read a lock's state, and have longer timeouts of their own.
LIBRARY_PLACEHOLDER = replace(PLACEHOLDER, reads=0.0, timeout_ms=20_000)


def read_workload(item: Item, usual: WorkloadSpec = PLACEHOLDER) -> WorkloadSpec:
    """Parse a scenario's `workload` field. If it omits `reads` or `timeout`, use the values in `usual`."""
    fields = item.fields(WORKLOAD_FIELDS + RESOURCE_FIELDS)
    kind = fields.need("kind", one_of(kinds.names()), PLACEHOLDER.kind, f"one of {', '.join(kinds.names())}")
    if not item.document.broken(f"{item.path}.kind") and not kinds.uses_resource(kind):
        for name in RESOURCE_FIELDS:
            if name in fields:
                remedy = f"{name} only for a kind that writes to the resource"
                item.document.add_problem(f"{item.path}.{name}", f"this field for the kind {kind}", remedy)
    return WorkloadSpec(
        kind=kind,
        clients=_count(fields, "clients", CLIENTS_MAX),
        keys=_count(fields, "keys", CLIENTS_MAX),
        rate=fields.need("rate", value_parsers.rate, 1.0, quantities.A_RATE),
        lease_ms=fields.need("lease", value_parsers.lease_ms, 1, quantities.A_DURATION),
        hold_ms=fields.need("hold", value_parsers.range_ms, (0, 0), quantities.A_RANGE_MS),
        wait_ms=fields.get("wait", value_parsers.duration_ms, 0),
        overrun=fields.get("overrun", value_parsers.share, 0.0),
        reads=fields.get("reads", value_parsers.share, usual.reads),
        timeout_ms=fields.get("timeout", value_parsers.lease_ms, usual.timeout_ms),
        operations=fields.get("operations", lambda item: item.integer(1, COUNT_MAX), None),
        write_delay_ms=fields.get("write_delay", value_parsers.range_ms, PLACEHOLDER.write_delay_ms),
        names=fields.get("names", one_of((PLAIN, ALIKE)), PLAIN),
        left=fields.get("left", lambda item: item.integer(0, LEFT_MAX), 0),
        shared=fields.get("shared", lambda item: item.integer(1, CLIENTS_MAX), 1),
        steps=fields.get("steps", lambda item: item.each("steps of clients", _step), None),
        prefix=fields.get("prefix", value_parsers.text("a prefix for every key's name"), ""),
        wire=fields.get("wire", Item.boolean, None),
        host_names=fields.get("host_names", Item.boolean, False),
        latency_ms=fields.get("latency", value_parsers.duration_ms, 0),
    )


def _step(item: Item) -> Step:
    fields = item.fields(STEP_FIELDS + REPEAT_FIELDS + USAGE_FIELDS)
    return Step(
        at_ns=fields.get("at", value_parsers.time_ns, 0),
        client=fields.need(
            "client", lambda number: number.integer(0, CLIENTS_MAX), 0, "the number of a client, from 0"
        ),
        do=fields.need("do", one_of(ACTIONS), ACTIONS[0], f"one of {', '.join(ACTIONS)}"),
        key=fields.need("key", value_parsers.text("a key"), "", "a key"),
        value=fields.get("value", _value, ()),
        grant=fields.get("grant", value_parsers.text("a name for the grant"), None),
        when=fields.get("when", read_trigger, None),
        lose=fields.get("lose", one_of(("request", "reply")), None),
        id=fields.get("id", value_parsers.text("a name for the step"), None),
        after=fields.get("after", read_signals, ()),
        retry_ns=fields.get("retry", value_parsers.duration_ns, 0),
        thread=fields.get("thread", lambda number: number.integer(0, LANES_MAX), None),
        child=fields.get("child", lambda number: number.integer(1, LANES_MAX), 0),
        instance=fields.get("instance", lambda number: number.integer(0, LANES_MAX), 0),
        reuse=fields.get("reuse", Item.boolean, False),
        cancel_ms=fields.get("cancel", value_parsers.duration_ms, None),
        callback_raises=fields.get("callback_raises", Item.boolean, False),
        slow_files_ms=fields.get("slow_files", value_parsers.duration_ms, 0),
        until=fields.get("until", read_signals, ()),
        turns=fields.get("turns", lambda number: number.integer(1, COUNT_MAX), 0),
        hold_ns=fields.get("hold", value_parsers.time_ns, 0),
    )


def _value(item: Item) -> tuple[tuple[str, int | bool], ...]:
    fields = item.fields(VALUE_FIELDS)
    parts: dict[str, int | bool] = {}
    for name in VALUE_FIELDS:
        if name in fields:
            number = _wait_ms if name == "wait_ms" else _part
            parts[name] = fields.get(name, Item.boolean, True) if name in SWITCHES else fields.get(name, number, 0)
    return tuple(parts.items())


def _wait_ms(item: Item) -> int:
    return item.integer(UNLIMITED, SEED_MAX)


def _part(item: Item) -> int:
    return item.integer(0, SEED_MAX)


def _count(fields: Fields, name: str, high: int) -> int:
    return fields.need(name, lambda item: item.integer(1, high), 1, f"a whole number from 1 to {high}")
