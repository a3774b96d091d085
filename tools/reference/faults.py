"""Lists the kinds of fault with their options, and the shapes of partitions."""

from __future__ import annotations

import math
from collections.abc import Iterator

from cluster import places, quantities
from cluster.places.base import usable
from cluster.systems.lockd import Lockd
from fencepost.scenario import fault_plan
from nemesis.kinds import KINDS, Form, Kind, Parameter, TargetType, Value
from nemesis.spec import SHAPES
from tools.reference.markdown import code, definitions, table

SECTIONS = {
    TargetType.NODES: "Node faults",
    TargetType.LINKS: "Link faults",
    TargetType.CLIENTS: "Client faults",
    TargetType.NOBODY: "Random faults",
}


def blocks() -> Iterator[str]:
    yield "# Faults"
    yield (
        "A scenario names a fault and its options as in `{fault: kill, target: all, at: 2s, for: 1s, stagger: 1s}`. "
        "[Scheduling faults](nemesis.md) covers timing, targets and triggers. "
        f"A *time* is {Form.SPAN}, such as `50ms..2s`."
    )
    for aims, title in SECTIONS.items():
        yield f"## {title}"
        for name, kind in KINDS.items():
            if kind.aims is aims:
                yield from _kind(name, kind)
    yield "## Shapes"
    yield table(
        ("shape", "result", "`target` (default first)", "minimum nodes"),
        ((code(name), one.reason, code(*one.targets), str(one.nodes_min)) for name, one in SHAPES.items()),
    )
    yield "## Faults by place"
    yield table(("place", "unsupported for `lockd`"), ((code(one), code(*_unsupported(one))) for one in places.names()))


def _kind(name: str, kind: Kind) -> Iterator[str]:
    yield f"### {name}"
    yield kind.about
    if kind.one_of:
        yield f"Needs exactly one of {code(*kind.one_of)}."
    if kind.targets:
        yield f"Its target is {code(*kind.targets)} or a list."
    first = next(other for other, alike in KINDS.items() if alike.parameters == kind.parameters)
    if first != name and len(kind.parameters) > 1:
        yield f"Its options are those of [{first}](#{first})."
    else:
        yield definitions(
            (option, f"{one.about} ({_values(one)}{_default(one)})") for option, one in kind.parameters.items()
        )


def _values(parameter: Parameter) -> str:
    form, (low, high) = parameter.form, parameter.limits
    if parameter.choices:
        return code(*parameter.choices)
    what = "a time" if form is Form.SPAN else form
    if math.isfinite(high):
        return f"{what} from {_written(form, low)} to {_written(form, high)}"
    return f"{what}, at least {_written(form, low)}" if low else what


def _default(parameter: Parameter) -> str:
    if parameter.default is None:
        return "; required" * parameter.required
    return f"; default {code(_written(parameter.form, parameter.default))}"


def _written(form: Form, value: Value) -> str:
    """Return a value as a scenario would spell it."""
    match value:
        case (int(low), int(high)):
            return quantities.format_range_ms((low, high))
        case int() if form is Form.SPAN:
            return quantities.format_range_ms((value, value))
        case int() | float():
            return f"{value:.0%}" if form is Form.SHARE else f"{value:.13g}"
    return str(value)


def _unsupported(place: str) -> list[str]:
    able = usable(places.load(place).capabilities, Lockd()) | fault_plan.harness_capabilities(place, library=True)
    return [name for name, kind in KINDS.items() if kind.needs is not None and kind.needs not in able]
