"""A scenario's fault specifications, and their validation against a cluster.

A `FaultSpec` says when (`at`, `every`, `for`, and the trigger `when`), what (`fault` and its options) and where. Node
and client faults take a `target`. Link faults take a `shape`, optionally built around a `target`; a `target` alone,
meaning all its links; or explicit `cuts`.
"""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from types import MappingProxyType

from cluster.faulty.power import CALLS
from cluster.places.base import Capability, Clock
from cluster.plurals import counted
from cluster.systems.base import Feature
from cluster.trigger_spec import Trigger
from nemesis import kinds
from nemesis.kinds import (
    DISK_RESTORE,
    KILL,
    KINDS,
    MEMBERSHIP,
    PARTITION,
    PAUSE,
    POWER_CUT,
    RANDOM,
    Form,
    Kind,
    Parameter,
    TargetType,
    Value,
)
from nemesis.step_signals import STARTED

__all__ = ["FAULTS", "KILL", "PARTITION", "PAUSE", "FaultSpec", "Problem", "Trigger", "first_start_ns", "validate"]

#: Every fault kind, with the capability that it needs, if any.
FAULTS: Mapping[str, Capability | None] = MappingProxyType({name: kind.needs for name, kind in KINDS.items()})

#: The named node targets, with their minimum cluster sizes.
TARGETS: Mapping[str, int] = MappingProxyType(
    {"one": 1, "minority": 3, "majority": 1, "all": 1, "leader": 1, "follower": 2}
)

#: The targets that require knowing the leader.
LEADER_TARGETS = frozenset({"leader", "follower"})

#: Additional targets for systems with these roles. Each selects one node that has the role.
ROLES = ("primary", "replica", "sentinel")


@dataclass(frozen=True, slots=True)
class ShapeRule:
    """The requirements of a partition shape: its minimum cluster size, with the reason, and its allowed targets.

    The first target is the default; if there are none, the shape takes no target.
    """

    nodes_min: int
    reason: str
    targets: tuple[str, ...] = ()
    list_max: int | None = 1  # the maximum length of an explicit node list; None allows all but one


SHAPES: Mapping[str, ShapeRule] = MappingProxyType(
    {
        "one": ShapeRule(2, "one node against the rest", ("one", "leader", "follower")),
        "majority-minority": ShapeRule(
            3, "two groups of which only one is a majority", ("minority", "one", "leader", "follower"), None
        ),
        "majorities-ring": ShapeRule(4, "every node sees a majority, and no two see the same one"),
        "bridge": ShapeRule(5, "two groups of two or more and one node that sees both", ("one", "leader", "follower")),
        "isolated-leader": ShapeRule(2, "the leader against the rest"),
        "one-way": ShapeRule(
            2, "one node that can send but not receive, or the reverse", ("one", "leader", "follower")
        ),
    }
)

#: With these capabilities, each client has its own links and cuts may name them.
CLIENTS_WITH_LINKS = frozenset({Capability.HAVE_CLIENT_PROCESSES, Capability.HOST_CLIENTS})

#: The named client targets. "holder" selects a client that holds a lock.
CLIENT_TARGETS = ("one", "holder", "minority", "majority", "all")

#: A client's name in a target list, with its thread number.
CLIENT = re.compile(r"client-(0|[1-9][0-9]{0,6})", re.ASCII)

#: A shorter fault could end before a probe timeout has shown that it took effect.
FOR_NS_MIN = 500_000_000


@dataclass(frozen=True, slots=True)
class FaultSpec:
    """One entry of a scenario's `nemesis`. Times are nanoseconds since the start of the run's main phase.

    With only `at_ns`, the fault occurs once. With `every_ns` it repeats while it fits into the time limit, starting at
    `at_ns` or else after one period. `cuts` lists directed links (source, target) instead of a shape. `options` holds
    the parameters that the scenario gives, sorted by name.
    """

    fault: str
    target: str | tuple[str, ...] | None = None
    shape: str | None = None
    at_ns: int | None = None
    every_ns: int | None = None
    for_ns: int = 0
    cuts: tuple[tuple[str, str], ...] | None = None
    options: tuple[tuple[str, Value], ...] = ()
    when: Trigger | None = None
    # The fields below are not in the repr, which seeds the draws of `random`.
    #: The name by which steps and other faults wait for this one; see `nemesis.step_signals`.
    id: str | None = dataclasses.field(default=None, repr=False)
    #: Start when all these signals have been given; `at_ns` then counts from the last of them.
    after: tuple[str, ...] = dataclasses.field(default=(), repr=False)
    #: End at the first of these signals, or after `for_ns` at the latest.
    until: tuple[str, ...] = dataclasses.field(default=(), repr=False)
    #: The id of the step whose request or reply is meant.
    step: str | None = dataclasses.field(default=None, repr=False)

    @property
    def waits_for(self) -> tuple[str, ...]:
        return self.after if self.step is None else (*self.after, self.step + STARTED)

    @property
    def uses_signals(self) -> bool:
        return bool(self.id or self.waits_for or self.until)

    @property
    def is_open_ended(self) -> bool:
        """Whether it has `until` without `for`, so that its story depends on that event."""
        return bool(self.until) and not self.for_ns

    @property
    def is_recurring(self) -> bool:
        return self.every_ns is not None or self.fault == RANDOM

    @property
    def partition_shape(self) -> str | None:
        """Its shape. A partition that has only a target cuts that node, or that group, off from the others."""
        if self.shape is not None or self.fault != PARTITION or self.target is None:
            return self.shape
        is_group = len(self.target) > 1 if isinstance(self.target, tuple) else self.target == "minority"
        return "majority-minority" if is_group else "one"

    @property
    def needs_leader(self) -> bool:
        return self.target in LEADER_TARGETS or self.shape == "isolated-leader"

    @property
    def linked_clients(self) -> list[str]:
        """The names of the clients at either end of a link in `cuts`."""
        return sorted({end for link in self.cuts or () for end in link if CLIENT.fullmatch(end)})

    @property
    def named_kinds(self) -> tuple[str, ...]:
        """The `kinds` of a random fault."""
        return self.listed("kinds")

    def listed(self, option: str) -> tuple[str, ...]:
        """Return the names in an option that is a list; none if it is not given."""
        names = dict(self.options).get(option)
        return tuple(map(str, names)) if isinstance(names, tuple) else ()

    @property
    def is_walk(self) -> bool:
        """Whether it is a random fault that follows the cluster, and so has no schedule."""
        return self.fault == RANDOM and dict(self.options).get("pace") == kinds.CLUSTER_PACE

    def given(self) -> dict[str, Value]:
        """Return the options with defaults filled in."""
        known = kinds.parameters(self.fault)
        return {name: entry.default for name, entry in known.items() if entry.default is not None} | dict(self.options)

    def span_ms(self, name: str) -> tuple[int, int]:
        """Return the lower and upper limit, in ms, of an option whose value is a range of durations."""
        value = self.given()[name]
        assert isinstance(value, tuple)
        low, high = value
        assert isinstance(low, int)
        assert isinstance(high, int)
        return low, high

    def number(self, name: str) -> float:
        """Return a numeric option. Raises KeyError if it is absent and has no default."""
        value = self.given()[name]
        assert isinstance(value, int | float)
        return value


@dataclass(frozen=True, slots=True)
class Problem:
    """A validation error: the scenario `field`, what was found there, and what was expected."""

    field: str
    found: str
    remedy: str


#: The system has whatever the place's capabilities need.
@dataclass(frozen=True, slots=True)
class Unavailable:
    """Why a capability is missing, as a clause that follows a fault's name, and what to do about it."""

    reason: str
    remedy: str


#: For each missing capability, the system feature that it needs, or another explanation.
Lacking = Mapping[Capability, Feature | Unavailable]
NO_MISSING_FEATURES: Lacking = MappingProxyType({})


def validate(
    spec: FaultSpec,
    nodes: Sequence[str],
    time_limit_ns: int,
    capabilities: Collection[Capability] = tuple(Capability),
    clients: int | None = None,
    lacking: Lacking = NO_MISSING_FEATURES,
    ports: Collection[str] | None = None,
    files: Collection[str] | None = None,
    roles: Collection[str] = ROLES,
    has_leader: bool = True,
) -> list[Problem]:
    """Return all problems with `spec` for a cluster of `nodes` whose runtime has `capabilities`.

    `lacking` maps unusable capabilities to the system features that they need. `clients` is the client count, `ports`
    the system's port names and `files` a node's file names; each is None if unknown. `roles` lists the system's node
    roles, and `has_leader` is whether its leader can be found.
    """
    spec = with_default_clock(spec, capabilities)
    client_links = CLIENTS_WITH_LINKS.issubset(capabilities)
    if spec.linked_clients and not client_links:
        remedy = "links between nodes: only the clients of a `library`, at local or docker, have their own links"
        return [Problem("cuts", f"a link of {_listing(spec.linked_clients)}", remedy)]
    if spec.cuts is not None and clients and client_links:
        nodes = [*nodes, *(f"client-{number}" for number in range(clients))]
    kind = KINDS.get(spec.fault)
    if kind is None:
        return [Problem("fault", repr(spec.fault), f"one of {_listing(FAULTS)}")]
    problems = []
    needs = kinds.needs(spec.fault, dict(spec.options))
    if needs is not None and needs not in capabilities:
        problems.append(_why_unsupported("fault", spec.fault, needs, lacking))
    if spec.target in ROLES and kind.aims in (TargetType.NODES, TargetType.LINKS):
        if spec.target not in roles:
            has = f"the system's own roles, {_listing(roles)}" if roles else "a system with that role"
            problems.append(Problem("target", f"{spec.target!r}, a role that this system does not have", has))
        problems += _AIMED[kind.aims](replace(spec, target="one"), nodes, clients)
    else:
        problems += _AIMED[kind.aims](spec, nodes, clients)
    if spec.needs_leader and not has_leader and not problems:
        field, name = ("target", spec.target) if spec.target in LEADER_TARGETS else ("shape", spec.shape)
        others = f"a role ({_listing(roles)})" if roles else "`one`"
        remedy = f"{others}, a `leader` probe for containers (`fencepost docs compose`), or a system with `status`"
        problems.append(Problem(field, f"{name}, but nothing reports which node leads", remedy))
    problems += _option_problems(spec, kind, capabilities, lacking)
    if spec.named_kinds and all(name in KINDS and not fits(name, nodes) for name in spec.named_kinds):
        found = f"only faults that need more than {counted(len(nodes), 'node')}"
        problems.append(Problem("kinds", found, "more nodes, or a fault such as kill or pause"))
    problems += _trigger_problems(spec)
    problems += _signal_problems(spec)
    port = spec.given().get("port")
    if port is not None and ports is not None and needs in capabilities and port not in ports:
        problems.append(Problem("port", repr(port), f"one of {_listing(ports)}"))
    pattern = spec.given().get("file")
    if pattern is not None and files is not None and not any(fnmatchcase(name, str(pattern)) for name in files):
        found = f"{pattern!r}, which matches none of a node's files"
        problems.append(Problem("file", found, f"a name or a pattern that fits one of {_listing(files)}"))
    return problems + _time_problems(spec, time_limit_ns)


def with_default_clock(spec: FaultSpec, capabilities: Collection[Capability]) -> FaultSpec:
    """Return the spec, on the wall clock if it is a clock fault that names none and no lease clock can be shifted."""
    if spec.fault != kinds.CLOCK or "clock" in dict(spec.options) or Capability.TURN_LEASE_CLOCKS in capabilities:
        return spec
    return replace(spec, options=tuple(sorted((*spec.options, ("clock", Clock.WALL.value)))))


def needed_by(fault: str, capabilities: Collection[Capability]) -> Capability | None:
    """Return the capability that a kind of fault needs with its default options."""
    return kinds.needs(fault, dict(with_default_clock(FaultSpec(fault), capabilities).options))


def fits(fault: str, nodes: Sequence[str]) -> bool:
    """Return whether the cluster is large enough for a kind of fault. Links to clients do not count."""
    kind = KINDS[fault]
    return len(nodes) >= (2 if kind.aims is TargetType.LINKS else kind.nodes_min)


def _link_problems(spec: FaultSpec, nodes: Sequence[str], clients: int | None) -> list[Problem]:
    """Validate a link fault. A target alone means all its links, or for a partition those to the other nodes."""
    if spec.fault != PARTITION and spec.shape is None and spec.cuts is None:
        if len(nodes) < 2:
            remedy = "at least 2 nodes, or the link of a library's client: `cuts: [[client-0, n1]]`"
            return [Problem("fault", f"{spec.fault} with 1 node", remedy)]
        return _node_problems(spec, nodes, clients)
    return _shape_problems(spec if spec.cuts is not None else replace(spec, shape=spec.partition_shape), nodes)


def _shape_problems(spec: FaultSpec, nodes: Sequence[str]) -> list[Problem]:
    if spec.cuts is not None:
        problems = _cut_problems(spec.cuts, nodes)
        for field, value in (("shape", spec.shape), ("target", spec.target)):
            if value is not None:
                problems.append(
                    Problem(field, f"{field} together with cuts", "either the shape of a partition or its cuts")
                )
        return problems
    rule = SHAPES.get(spec.shape or "")
    if rule is None:
        found = "a partition without a shape" if spec.shape is None else repr(spec.shape)
        return [Problem("shape", found, f"one of {_listing(SHAPES)}")]
    if len(nodes) < rule.nodes_min:
        remedy = f"at least {counted(rule.nodes_min, 'node')} ({rule.reason})"
        return [Problem("shape", f"{spec.shape} with {counted(len(nodes), 'node')}", remedy)]
    if spec.target is None:
        return []
    if not rule.targets:
        return [Problem("target", f"a target for the shape {spec.shape}", "no target: the shape needs none")]
    if isinstance(spec.target, str):
        if spec.target in rule.targets:
            return []
        remedy = f"one of {_listing(rule.targets)}, or a list of nodes"
        return [Problem("target", f"{spec.target!r} for the shape {spec.shape}", remedy)]
    problems = _list_problems(spec.target, nodes)
    list_max = len(nodes) - 1 if rule.list_max is None else rule.list_max
    if not problems and len(spec.target) > list_max:
        found = f"{len(spec.target)} of {counted(len(nodes), 'node')} for the shape {spec.shape}"
        problems.append(Problem("target", found, f"a list of at most {list_max}"))
    return problems


def _node_problems(spec: FaultSpec, nodes: Sequence[str], clients: int | None) -> list[Problem]:  # noqa: ARG001
    kind = KINDS[spec.fault]
    if len(nodes) < kind.nodes_min:
        found = f"{spec.fault} with {counted(len(nodes), 'node')}"
        return [Problem("fault", found, f"at least {counted(kind.nodes_min, 'node')}")]
    problems = _unexpected_shape_problems(spec)
    named = kind.targets or TARGETS
    choice = f"one of {_listing(named)}, or a list of nodes"
    if spec.target is None:
        problems.append(Problem("target", f"a {spec.fault} without a target", choice))
    elif not isinstance(spec.target, str):
        problems += _list_problems(spec.target, nodes)
        if spec.fault == MEMBERSHIP and len(spec.target) >= len(nodes) and not problems:
            problems.append(Problem("target", "every node", "a list that leaves at least one node in the cluster"))
    elif spec.target not in named:
        problems.append(Problem("target", repr(spec.target), choice))
    elif len(nodes) < named[spec.target]:
        found = f"{spec.target} of {counted(len(nodes), 'node')}"
        problems.append(Problem("target", found, f"at least {counted(named[spec.target], 'node')}"))
    return problems


def _client_problems(spec: FaultSpec, nodes: Sequence[str], clients: int | None) -> list[Problem]:  # noqa: ARG001
    problems = _unexpected_shape_problems(spec)
    choice = f"one of {_listing(CLIENT_TARGETS)}, or a list of clients such as [client-0, client-3]"
    if spec.target is None:
        problems.append(Problem("target", f"a {spec.fault} without a target", choice))
    elif isinstance(spec.target, str):
        if spec.target not in CLIENT_TARGETS:
            problems.append(Problem("target", repr(spec.target), choice))
    else:
        unknown = [name for name in spec.target if not _is_client(name, clients)]
        if unknown:
            known = "" if clients is None else f" (client-0 to client-{clients - 1})"
            problems.append(Problem("target", f"no client {_listing(unknown)}", f"a list of clients{known}"))
        elif not spec.target or len(set(spec.target)) < len(spec.target):
            problems.append(Problem("target", "no client, or one named twice", "each client once"))
    return problems


def _is_client(name: str, clients: int | None) -> bool:
    match = CLIENT.fullmatch(name)
    return match is not None and (clients is None or int(match[1]) < clients)


def _untargeted_problems(spec: FaultSpec, nodes: Sequence[str], clients: int | None) -> list[Problem]:  # noqa: ARG001
    if spec.target is None:
        return _unexpected_shape_problems(spec)
    return [
        *_unexpected_shape_problems(spec),
        Problem("target", f"a target for the fault {spec.fault}", "no target: it chooses its own"),
    ]


_AIMED: Mapping[TargetType, Callable[[FaultSpec, Sequence[str], int | None], list[Problem]]] = MappingProxyType(
    {
        TargetType.LINKS: _link_problems,
        TargetType.NODES: _node_problems,
        TargetType.CLIENTS: _client_problems,
        TargetType.NOBODY: _untargeted_problems,
    }
)


def _unexpected_shape_problems(spec: FaultSpec) -> list[Problem]:
    return [
        Problem(field, f"{field} for the fault {spec.fault}", "a target; only link faults take a shape or cuts")
        for field, value in (("shape", spec.shape), ("cuts", spec.cuts))
        if value is not None
    ]


def _why_unsupported(field: str, fault: str, needs: Capability, lacking: Lacking) -> Problem:
    """Explain whether the place, the system or the clients lack support for a fault."""
    if needs is Capability.HAVE_CLIENT_PROCESSES:
        return Problem(
            field, f"{fault}, which needs clients with their own OS processes", "`library:`, a client library to test"
        )
    if isinstance(lack := lacking.get(needs), Unavailable):
        return Problem(field, f"{fault}, {lack.reason}", lack.remedy)
    if needs in lacking:
        found = f"{fault}, which needs a system with the feature {lacking[needs]}"
        remedy = "another fault, or a system with that feature (`fencepost docs systems`)"
        return Problem(field, found, remedy)
    return Problem(field, f"{fault}, which needs a place that can {needs}", "another place")


def _option_problems(
    spec: FaultSpec, kind: Kind, capabilities: Collection[Capability], lacking: Lacking
) -> Iterator[Problem]:
    given = dict(spec.options)
    for name in given:
        if name not in kind.parameters:
            remedy = f"only {_listing(kind.parameters)}" if kind.parameters else "no options"
            yield Problem(name, f"{name} on the fault {spec.fault}", remedy)
    for name, parameter in kind.parameters.items():
        if name in given:
            yield from _value_problems(name, parameter, given[name])
        elif parameter.required:
            yield Problem(name, "nothing", f"{parameter.form}: a {spec.fault} needs it")
    chosen = [name for name in kind.one_of if name in given]
    if kind.one_of and len(chosen) != 1:
        found = f"both {' and '.join(chosen)}" if chosen else f"none of {_listing(kind.one_of)}"
        yield Problem(chosen[1] if chosen else "fault", found, f"one of {_listing(kind.one_of)}")
    if spec.fault == POWER_CUT and "before" not in given:
        needless = (name for name in ("nth", "within", "error") if name in given)
        yield from (Problem(name, f"{name} without before", "`before` as well") for name in needless)
    if spec.fault == RANDOM and not spec.is_walk:
        for name in filter(spec.listed, (kinds.REPEATED, kinds.SKIP)):
            yield Problem(name, f"{name} on a timer", "`pace: cluster` as well")
        for name in spec.named_kinds:
            wanted = needed_by(name, capabilities) if name in KINDS else None
            drawn = [other for other, one in KINDS.items() if one.random is not None]
            if name not in drawn:
                yield Problem("kinds", repr(name), f"some of {_listing(drawn)}")
            elif wanted is not None and wanted not in capabilities:
                yield _why_unsupported("kinds", name, wanted, lacking)


def _value_problems(name: str, parameter: Parameter, value: Value) -> Iterator[Problem]:
    low, high = parameter.limits
    match parameter.form:
        case Form.CLOCK if value not in tuple(Clock):
            yield Problem(name, repr(value), f"one of {_listing(tuple(Clock))}")
        case Form.CHOICE if value not in parameter.choices:
            yield Problem(name, repr(value), f"one of {_listing(parameter.choices)}")
        case Form.CALL if str(value).partition(" ")[0] not in CALLS:
            yield Problem(name, repr(value), f"one of {_listing(CALLS)}, and optionally a pattern for the file")
        case Form.STEP if value == 0:
            yield Problem(name, "0s", "a step such as +60s or -500ms")
        case Form.FACTOR if value == 1:
            yield Problem(name, "1", "a factor other than 1, such as 1.5 or 0.5")
        case Form.SHARE if not (isinstance(value, int | float) and 0 < value <= 1):
            yield Problem(name, str(value), "more than 0, and 1 at most")
        case Form.MEMORY if not (isinstance(value, int) and value >= low):
            yield Problem(name, f"{value} bytes", f"at least {low / 2**20:g}MiB")
        case Form.SPAN | Form.SPEED | Form.SIZE | Form.FACTOR | Form.SHARE:
            ends = value if isinstance(value, tuple) else (value,)
            if any(isinstance(end, str) or not low <= end <= high for end in ends):
                unit = {Form.SPAN: " ms", Form.SPEED: " bytes/s", Form.SIZE: " bytes"}.get(parameter.form, "")
                yield Problem(name, "..".join(map(str, ends)) + unit, f"from {low:g} to {high:g}{unit}")


def _trigger_problems(spec: FaultSpec) -> list[Problem]:
    moment = spec.when
    if moment is None:
        return []
    if spec.fault == RANDOM:
        return [Problem("when", "`when` on the fault random", "no `when`: it chooses its own times")]
    wrong = moment.wrong()
    return [] if wrong is None else [Problem("when", *wrong)]


def _signal_problems(spec: FaultSpec) -> Iterator[Problem]:
    if spec.step is not None and spec.fault not in kinds.MESSAGE_FAULTS:
        yield Problem(
            "step", f"`step` on the fault {spec.fault}", f"`after`, or one of {_listing(kinds.MESSAGE_FAULTS)}"
        )
    if spec.until and spec.fault in kinds.FAILURES:
        yield Problem("until", f"`until` on the fault {spec.fault}", "no `until`: a drop has no duration")
    if spec.uses_signals and spec.is_recurring:
        yield Problem("fault", "id, after, until or step on a repeated or random fault", "a fault that happens once")


def _list_problems(target: Sequence[str], nodes: Sequence[str]) -> list[Problem]:
    unknown = [node for node in target if node not in nodes]
    if unknown:
        return [Problem("target", f"no node {_listing(unknown)} in this cluster", f"some of {_listing(nodes)}")]
    if not target:
        return [Problem("target", "an empty list", f"some of {_listing(nodes)}")]
    if len(set(target)) < len(target):
        return [Problem("target", "a node named twice", "each node once")]
    return []


def _cut_problems(cuts: Sequence[tuple[str, str]], nodes: Sequence[str]) -> list[Problem]:
    if not cuts:
        return [Problem("cuts", "no link", "at least one [from, to]")]
    problems = []
    for source, target in cuts:
        unknown = [node for node in (source, target) if node not in nodes]
        if unknown:
            found = f"no node {_listing(unknown)} in this cluster"
            problems.append(Problem("cuts", found, f"links between {_listing(nodes)}"))
        elif source == target:
            problems.append(Problem("cuts", f"a link from {source} to itself", "links between two nodes"))
    return problems


def _time_problems(spec: FaultSpec, time_limit_ns: int) -> list[Problem]:
    problems = []
    if spec.for_ns < FOR_NS_MIN and not spec.is_open_ended:
        remedy = f"at least {_seconds(FOR_NS_MIN)}, so that its effect can be verified"
        problems.append(Problem("for", _seconds(spec.for_ns), remedy))
    if spec.at_ns is None and spec.every_ns is None and not spec.uses_signals:
        problems.append(Problem("at", "neither at nor every", "at: a time of the run, every: a period, or both"))
        return problems
    if spec.at_ns is not None and spec.at_ns < 0:
        problems.append(Problem("at", _seconds(spec.at_ns), "a time since the start of the run"))
    age_ns = spec.span_ms("age")[1] * 1_000_000 if spec.fault == DISK_RESTORE and "age" in spec.given() else 0
    if age_ns > first_start_ns(spec) >= 0:
        found = f"data that is {_seconds(age_ns)} old at {_seconds(first_start_ns(spec))}"
        problems.append(Problem("age", found, "less than the time at which the fault begins"))
    overlaps = spec.fault == RANDOM  # it expands to separate faults, which may overlap
    if spec.every_ns is not None and spec.every_ns <= spec.for_ns and not overlaps:
        found = f"every {_seconds(spec.every_ns)} for {_seconds(spec.for_ns)}"
        problems.append(Problem("every", found, "a period that is longer than the fault lasts"))
    first_ns = first_start_ns(spec)
    if first_ns + spec.for_ns > time_limit_ns:
        field = "at" if spec.at_ns is not None else "every"
        found = f"from {_seconds(first_ns)} to {_seconds(first_ns + spec.for_ns)}"
        problems.append(Problem(field, found, f"a fault that ends within the time limit, {_seconds(time_limit_ns)}"))
    return problems


def first_start_ns(spec: FaultSpec) -> int:
    return spec.at_ns if spec.at_ns is not None else spec.every_ns or 0


def starts_ns(spec: FaultSpec, latest_ns: int) -> Iterator[int]:
    """Yield the times at which the fault is due, up to and including `latest_ns`."""
    start_ns = first_start_ns(spec)
    while start_ns <= latest_ns:
        yield start_ns
        if spec.every_ns is None:
            return
        start_ns += spec.every_ns


def _listing(names: Collection[str]) -> str:
    return ", ".join(names)


def _seconds(ns: int) -> str:
    return f"{ns / 1e9:g}s"
