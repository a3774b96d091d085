"""Generates the candidates for shrinking: simpler versions of a failing run, the largest reductions first."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import combinations
from typing import TypeVar

from checker.claims.ghost_locks import KEEPER
from checker.history import NEMESIS, Event
from checker.verdict import CitedOperation, Finding, Verdict
from fencepost.campaigns.fuzzing.simulated.simulated_run import SimulatedRun
from fencepost.scenario import Scenario, keepers
from fencepost.scenario.by_role import names_in
from fencepost.scenario.story import is_story
from nemesis.spec import FOR_NS_MIN, FaultSpec, first_start_ns
from workloads.scripted_steps import ACTIONS
from workloads.similar_keys import PLAIN
from workloads.spec import Step

T = TypeVar("T")

MS = 1_000_000
SECOND = 1_000 * MS

#: The time that a shortened run keeps after the finding's last event.
MARGIN_NS = 300 * MS

#: Longer lists are not tried with single items removed.
SINGLES_MAX = 60

#: Thinning keeps one step in this many.
THINNED = (32, 8, 2)


# ---- time


def earlier_end(run: SimulatedRun) -> Iterator[Scenario]:
    """End the run just after the finding's operations, or at a half or three quarters of its length."""
    scenario = run.scenario
    if is_story(scenario) and scenario.workload.steps is not None:  # cut short, it could not pass after a fix
        return
    limits = [scenario.time_limit_ns // 2, scenario.time_limit_ns * 3 // 4]
    first = finding(run)
    if first is not None and first.operations:
        limits.insert(0, int(_over_s(first) * SECOND) + MARGIN_NS)
    for limit_ns in limits:
        limit_ns = max(SECOND, limit_ns // (100 * MS) * 100 * MS)
        if limit_ns < scenario.time_limit_ns:
            yield _ending(scenario, limit_ns)


def _ending(scenario: Scenario, limit_ns: int) -> Scenario:
    faults = []
    for fault in scenario.nemesis:
        start_ns = fault.at_ns if fault.at_ns is not None else fault.every_ns or 0
        lasts_ns = min(fault.for_ns, limit_ns - start_ns)
        if lasts_ns >= FOR_NS_MIN:
            faults.append(replace(fault, for_ns=lasts_ns))
    steps = scenario.workload.steps
    if steps is not None:
        steps = tuple(step for step in steps if step.at_ns < limit_ns)
    longest_ms = max(1, limit_ns // MS - 1)
    workload = replace(
        scenario.workload,
        steps=steps,
        wait_ms=min(scenario.workload.wait_ms, longest_ms),
    )
    return replace(scenario, time_limit_ns=limit_ns, nemesis=tuple(faults), workload=workload)


def earlier_start(run: SimulatedRun) -> Iterator[Scenario]:
    """Shift all faults and steps earlier, removing idle time at the start."""
    scenario = run.scenario
    steps = scenario.workload.steps
    starts = [fault.at_ns for fault in scenario.nemesis if fault.at_ns is not None]
    starts += [step.at_ns for step in steps or ()]
    if not starts:
        return
    for cut_ns in (min(starts), min(starts) // 2):
        cut_ns = cut_ns // (100 * MS) * 100 * MS
        limit_ns = scenario.time_limit_ns - cut_ns
        if cut_ns > 0 and limit_ns >= SECOND:
            faults = tuple(replace(f, at_ns=None if f.at_ns is None else f.at_ns - cut_ns) for f in scenario.nemesis)
            moved = None if steps is None else tuple(replace(step, at_ns=step.at_ns - cut_ns) for step in steps)
            workload = replace(scenario.workload, steps=moved)
            yield replace(scenario, nemesis=faults, time_limit_ns=limit_ns, workload=workload)


# ---- faults


def fewer_faults(run: SimulatedRun) -> Iterator[Scenario]:
    for faults in _parts(run.scenario.nemesis):
        yield replace(run.scenario, nemesis=tuple(faults))


def last_fault(run: SimulatedRun) -> Iterator[Scenario]:
    """Keep only the last fault that began before the violation showed."""
    first = finding(run)
    shown_ns = math.inf if first is None else _over_s(first) * SECOND
    if before := [fault for fault in run.scenario.nemesis if first_start_ns(fault) <= shown_ns]:
        yield replace(run.scenario, nemesis=(max(before, key=first_start_ns),))


def merged_faults(run: SimulatedRun) -> Iterator[Scenario]:
    """Replace two faults of the same kind with one that spans both."""
    return _with_pairs_as_one(run, _spanning)


def repeated_faults(run: SimulatedRun) -> Iterator[Scenario]:
    """Replace two faults of the same kind with one that repeats."""
    return _with_pairs_as_one(run, _repeated)


def _with_pairs_as_one(
    run: SimulatedRun, as_one: Callable[[FaultSpec, FaultSpec], FaultSpec | None]
) -> Iterator[Scenario]:
    faults = run.scenario.nemesis
    for first, second in combinations(range(len(faults)), 2):
        merged = as_one(faults[first], faults[second])
        if merged is not None:
            left = _replaced(faults, first, merged)
            yield replace(run.scenario, nemesis=(*left[:second], *left[second + 1 :]))


def _spanning(first: FaultSpec, second: FaultSpec) -> FaultSpec | None:
    """Return one fault from the earlier start to the later end, or None if they cannot be merged."""
    whom = _together(first, second)
    if whom is None or first.at_ns is None or second.at_ns is None or first.every_ns or second.every_ns:
        return None
    at_ns = min(first.at_ns, second.at_ns)
    end_ns = max(first.at_ns + first.for_ns, second.at_ns + second.for_ns)
    return replace(whom, at_ns=at_ns, for_ns=end_ns - at_ns)


def _repeated(first: FaultSpec, second: FaultSpec) -> FaultSpec | None:
    """Return one fault that repeats at the interval between the two, or None if they cannot be merged."""
    whom = _together(first, second)
    if whom is None or first.at_ns is None or second.at_ns is None or first.every_ns or second.every_ns:
        return None
    every_ns, for_ns = abs(first.at_ns - second.at_ns), max(first.for_ns, second.for_ns)
    if every_ns <= for_ns:
        return None
    return replace(whom, at_ns=min(first.at_ns, second.at_ns), every_ns=every_ns, for_ns=for_ns)


def _together(first: FaultSpec, second: FaultSpec) -> FaultSpec | None:
    """Return the first fault with the targets of both, or None if their kinds or shapes are incompatible."""
    if first.fault != second.fault:
        return None
    if (first.shape, first.target, first.cuts) == (second.shape, second.target, second.cuts):
        return first
    if first.cuts is not None and second.cuts is not None:
        return replace(first, cuts=tuple(dict.fromkeys((*first.cuts, *second.cuts))))
    if first.shape is None and isinstance(first.target, tuple) and isinstance(second.target, tuple):
        return replace(first, target=tuple(dict.fromkeys((*first.target, *second.target))))
    return None


def shorter_faults(run: SimulatedRun) -> Iterator[Scenario]:
    faults = run.scenario.nemesis
    for position, fault in enumerate(faults):
        lasts_ns = max(FOR_NS_MIN, fault.for_ns // 2 // (100 * MS) * 100 * MS)
        if lasts_ns < fault.for_ns:
            yield replace(run.scenario, nemesis=_replaced(faults, position, replace(fault, for_ns=lasts_ns)))


def named_faults(run: SimulatedRun) -> Iterator[Scenario]:
    """Yield the scenario with the target `leader` in place of the node name, for each fault that hit the leader.

    These faults then still hit the leader if another node is elected.
    """
    faults = []
    for fault in run.scenario.nemesis:
        leader = _leader_at(run.events, fault.at_ns)
        links = {frozenset(link) for link in fault.cuts or ()}
        around = {frozenset((leader, node)) for node in run.scenario.node_names() if node != leader}
        if fault.at_ns is not None and fault.target == (leader,):
            fault = replace(fault, target="leader")
        elif (
            fault.at_ns is not None
            and leader is not None
            and links == around
            and len(fault.cuts or ()) == 2 * len(links)
        ):
            fault = replace(fault, cuts=None, shape="isolated-leader", target=None)
        faults.append(fault)
    if tuple(faults) != run.scenario.nemesis:
        yield replace(run.scenario, nemesis=tuple(faults))


def _leader_at(events: Sequence[Event], at_ns: int | None) -> str | None:
    leader = None
    for event in events:
        if at_ns is None or event.time > at_ns:
            break
        if event.process == NEMESIS and event.f == "leader" and event.value is not None:
            leader = event.value["node"]
    return leader


def _replaced(faults: Sequence[FaultSpec], position: int, fault: FaultSpec) -> tuple[FaultSpec, ...]:
    return (*faults[:position], fault, *faults[position + 1 :])


# ---- nodes


def fewer_nodes(run: SimulatedRun) -> Iterator[Scenario]:
    """Yield smaller clusters, with and without renumbering the faults' target nodes to fit.

    Validation rejects clusters that are too small.
    """
    scenario = run.scenario
    for nodes in (1, 2, 3, 4):
        if nodes >= scenario.nodes:
            return
        yield replace(scenario, nodes=nodes)
        yield _renamed(scenario, nodes)


def _renamed(scenario: Scenario, nodes: int) -> Scenario:
    names = scenario.node_names()
    mentioned = dict.fromkeys(name for fault in scenario.nemesis for name in names_in(fault) if name in names)
    kept = dict.fromkeys([*mentioned, *names])
    new = {name: names[number % nodes] for number, name in enumerate(kept)}
    faults = [_with_nodes(fault, new) for fault in scenario.nemesis]
    steps = scenario.workload.steps
    if steps is None:
        return replace(scenario, nodes=nodes, nemesis=tuple(faults))
    where = {client: names.index(new[names[client % len(names)]]) for client in {step.client for step in steps}}
    return _with_clients(replace(scenario, nodes=nodes, nemesis=tuple(faults)), where)


def _with_nodes(fault: FaultSpec, new: Mapping[str, str]) -> FaultSpec:
    """Return the fault with its nodes renamed. Several may get one name, and a node has no link to itself."""
    if not isinstance(fault.target, str | None):
        fault = replace(fault, target=tuple(dict.fromkeys(new.get(name, name) for name in fault.target)))
    if fault.cuts is not None:
        cuts = dict.fromkeys((new.get(source, source), new.get(sink, sink)) for source, sink in fault.cuts)
        fault = replace(fault, cuts=tuple(link for link in cuts if link[0] != link[1]))
    return fault


# ---- snapshots

#: A violation that needs a snapshot needs at least as many operations as the snapshot interval.
SNAPSHOT_EVERY = (4, 10, 30)


def earlier_snapshots(run: SimulatedRun) -> Iterator[Scenario]:
    """Yield shorter snapshot intervals if the workload is random, or the default interval if it is scripted."""
    scenario = run.scenario
    if scenario.workload.steps is not None:
        if scenario.snapshot_every is not None:
            yield replace(scenario, snapshot_every=None)
    elif scenario.snapshot_every is None:
        for entries in SNAPSHOT_EVERY:
            yield replace(scenario, snapshot_every=entries)


# ---- clients and their operations


def made_explicit(run: SimulatedRun) -> Iterator[Scenario]:
    """Replace the random workload with the run's operations as scripted steps."""
    scenario = run.scenario
    if scenario.workload.steps is None:
        if scenario.workload.rules:
            scenario = _timed_from_relay(run)
        for grain_ns in (MS, 1_000):
            clients = keepers.all_clients(scenario)
            steps = steps_of(run.events, clients, grain_ns)
            workload = replace(scenario.workload, steps=steps, operations=None, overrun=0.0, reads=0.0)
            if keepers.count(scenario) or run.scenario.workload.rules:
                workload = replace(workload, clients=clients, keepers=0, keys=len({step.key for step in steps}))
            yield replace(scenario, workload=workload)


def _timed_from_relay(run: SimulatedRun) -> Scenario:
    """Return the scenario without its relay, and with its faults postponed by the time that the relay took."""
    scenario = run.scenario
    main = (event for event in run.events if event.f == "phase" and (event.value or {}).get("name") == "main")
    took_ns = next((event.time // MS * MS for event in main), 0)
    faults = []
    for fault in scenario.nemesis:
        start_ns = fault.at_ns if fault.at_ns is not None else fault.every_ns or 0
        faults.append(fault if fault.waits_for else replace(fault, at_ns=start_ns + took_ns))
    workload = replace(scenario.workload, rules=False)
    return replace(scenario, workload=workload, nemesis=tuple(faults), time_limit_ns=scenario.time_limit_ns + took_ns)


def steps_as_taken(run: SimulatedRun) -> Iterator[Scenario]:
    """Yield the scenario with each scripted step moved to the time at which it actually ran.

    Whatever delayed a step can then be removed by a later pass. Short delays are ignored, because `simpler_steps` would
    round them away again.
    """
    workload = run.scenario.workload
    if workload.steps is None:
        return
    taken = steps_of(run.events, workload.clients, MS)
    planned, real = (sorted(step.at_ns for step in steps) for steps in (workload.steps, taken))
    if len(real) < len(planned) or any(late - soon >= 100 * MS for soon, late in zip(planned, real, strict=False)):
        yield _with_steps(run.scenario, taken)


def steps_of(events: Sequence[Event], clients: int, grain_ns: int) -> tuple[Step, ...]:
    """Convert the clients' calls before the final phase to steps, with times rounded down to `grain_ns`."""
    calls = list(_calls_before_final_phase(events))
    grants, names = _grant_names(calls)
    steps: list[Step] = []
    for event in calls:
        if event.type != "invoke":
            continue
        assert isinstance(event.process, int)
        value = dict(event.value or {})
        if value.get("step") == KEEPER:
            del value["step"]
        name = names.get(event.index)
        if name is not None:
            value.pop("abandon_ms", None)  # the reply came first, so it was not abandoned
        if event.f != "acquire" and (token := value.get("token")) in grants:
            name = grants[token]
            del value["token"]
        at_ns = event.time // grain_ns * grain_ns
        steps.append(Step(at_ns, event.process % clients, event.f, event.key or "", tuple(value.items()), name))
    return tuple(steps)


def _calls_before_final_phase(events: Sequence[Event]) -> Iterator[Event]:
    for event in events:
        if event.f == "phase" and (event.value or {}).get("name") == "final":
            return
        if isinstance(event.process, int) and event.f in ACTIONS:
            yield event


def _grant_names(calls: Sequence[Event]) -> tuple[dict[int, str], dict[int, str]]:
    """Name each grant. Return the names by token, and by the index of the invocation that got the grant."""
    by_token: dict[int, str] = {}
    by_index: dict[int, str] = {}
    latest: dict[object, Event] = {}
    for event in calls:
        if event.f != "acquire":
            continue
        token = (event.value or {}).get("token")
        if event.type == "invoke":
            latest[event.process] = event
        elif event.type == "ok" and token is not None and token not in by_token:
            by_index[latest[event.process].index] = by_token[token] = f"g{len(by_token) + 1}"
    return by_token, by_index


def far_fewer_steps(run: SimulatedRun) -> Iterator[Scenario]:
    """Yield much shorter scripts: only the steps that the violation cites, only those on its key, or a sample."""
    steps = run.scenario.workload.steps
    if steps is None:
        return
    first = finding(run)
    operations = () if first is None else first.operations
    keys = {operation.key for operation in operations} if first is None or first.key is None else {first.key}
    about = {(one.process % run.scenario.workload.clients, one.f) for one in operations}
    on_key = [step for step in steps if step.key in keys]
    bold = [*_cited_steps(steps, operations), [step for step in on_key if (step.client, step.do) in about], on_key]
    for some in (*bold, *_thinned(steps)):
        if len(some) < len(steps):
            yield _with_steps(run.scenario, some)


def _cited_steps(steps: Sequence[Step], operations: Sequence[CitedOperation]) -> Iterator[list[Step]]:
    """Yield the steps of these operations, first with the acquires of their grants, and then with all uses of those."""
    moments = [one.invoked_s * SECOND for one in operations]
    near = [step for step in steps if any(abs(step.at_ns - moment) < 2 * MS for moment in moments)]
    grants = {step.grant for step in near if step.grant is not None}
    related = [step for step in steps if step in near or step.grant in grants]
    yield [step for step in related if step in near or step.do == "acquire"]
    yield related


def fewer_steps(run: SimulatedRun) -> Iterator[Scenario]:
    for some in _parts(run.scenario.workload.steps or ()):
        yield _with_steps(run.scenario, some)


def _thinned(steps: Sequence[Step]) -> Iterator[list[Step]]:
    """Yield shorter versions of a long script. Each keeps every n-th acquire, with the steps that use its grant.

    A shorter script behaves similarly but runs much faster, so many more candidates can be tried.
    """
    groups = dict.fromkeys(step.grant or index for index, step in enumerate(steps))
    for share in THINNED:
        if len(groups) >= SINGLES_MAX and len(groups) >= 2 * share:
            for offset in (0, share // 2):
                left = set(list(groups)[offset::share])
                yield [step for index, step in enumerate(steps) if (step.grant or index) in left]


def finding(run: SimulatedRun) -> Finding | None:
    """Return the violation that ended first, or None if the violated claim has no findings."""
    assert run.results is not None
    found = [
        one
        for claim in run.scenario.expect.invalid
        for one in run.results.claims[claim].findings
        if one.verdict is Verdict.INVALID
    ]
    return min(found, key=_over_s, default=None)


def _over_s(finding: Finding) -> float:
    """Return the time in seconds at which the finding's last operation ended, or infinity if it cites none."""
    return max((_end_s(one) for one in finding.operations), default=math.inf)


def _end_s(operation: CitedOperation) -> float:
    return operation.invoked_s if operation.completed_s is None else operation.completed_s


def _with_steps(scenario: Scenario, steps: Sequence[Step]) -> Scenario:
    """Return the scenario with only these steps, dropping those that refer to a removed acquire."""
    named = {step.grant for step in steps if step.do == "acquire"}
    left = tuple(step for step in steps if step.do == "acquire" or step.grant is None or step.grant in named)
    return replace(scenario, workload=replace(scenario.workload, steps=left))


def fewer_clients(run: SimulatedRun) -> Iterator[Scenario]:
    """Yield scenarios without the clients that have no steps.

    In the first, the remaining clients keep their nodes. In the second, they are numbered consecutively and may move.
    """
    scenario = run.scenario
    if scenario.workload.steps is None:
        return
    used = sorted({step.client for step in scenario.workload.steps})
    where = {client: client % scenario.nodes for client in used}
    yield _with_clients(scenario, where)
    yield _with_clients(scenario, dict.fromkeys(used, 0), spread=True)


def fewer_keys(run: SimulatedRun) -> Iterator[Scenario]:
    """Remove unused keys, then try merging all keys, then each pair."""
    steps = run.scenario.workload.steps
    if steps is None:
        return
    names = sorted({step.key for step in steps})
    yield _with_keys(run.scenario, {})
    yield _with_keys(run.scenario, dict.fromkeys(names, ""))
    for name, other in combinations(names, 2):
        yield _with_keys(run.scenario, {other: name})


def _with_keys(scenario: Scenario, instead: Mapping[str, str]) -> Scenario:
    """Return the scenario with keys merged as `instead` maps them (old to new), and all keys renumbered from 1."""
    workload = scenario.workload
    steps = [replace(step, key=instead.get(step.key, step.key)) for step in workload.steps or ()]
    names = sorted({step.key for step in steps})
    new = {name: workload.key_name(number) for number, name in enumerate(names, 1)}
    renamed = tuple(replace(step, key=new[step.key]) for step in steps)
    return replace(scenario, workload=replace(workload, steps=renamed, keys=max(1, len(new))))


def _with_clients(scenario: Scenario, where: dict[int, int], *, spread: bool = False) -> Scenario:
    """Return the scenario with its clients renumbered as low as possible.

    A client's number determines its node. Each client stays on the node index given in `where`, unless `spread` is set:
    then the numbers are consecutive, and clients may change nodes.
    """
    numbers: dict[int, int] = {}
    for client, node in sorted(where.items()):
        number = len(numbers) if spread else node
        while number in numbers.values():
            number += scenario.nodes
        numbers[client] = number
    steps = tuple(replace(step, client=numbers[step.client]) for step in scenario.workload.steps or ())
    clients = max(numbers.values(), default=0) + 1
    return replace(scenario, workload=replace(scenario.workload, steps=steps, clients=clients))


def smaller_workload(run: SimulatedRun) -> Iterator[Scenario]:
    """Reduce the rate, keys, clients and edge cases of a workload that is still random."""
    spec = run.scenario.workload
    if spec.steps is not None:
        return
    for changed in (
        *(replace(spec, rate=max(1.0, spec.rate / part)) for part in (16, 4, 2)),
        *(replace(spec, keys=keys) for keys in _below(spec.keys)),
        *(replace(spec, clients=clients) for clients in _below(spec.clients)),
        replace(spec, overrun=0.0),
        replace(spec, reads=0.0),
        replace(spec, left=0),
        replace(spec, names=PLAIN),
        replace(spec, shared=1),
    ):
        if changed != spec:
            yield replace(run.scenario, workload=changed)


def simpler_steps(run: SimulatedRun) -> Iterator[Scenario]:
    """Remove the waits of acquires, and round the steps' times."""
    steps = run.scenario.workload.steps
    if not steps:
        return
    for position, step in enumerate(steps):
        value = dict(step.value)
        if value.get("wait_ms"):
            plain = replace(step, value=tuple({**value, "wait_ms": 0}.items()))
            yield _with_steps(run.scenario, (*steps[:position], plain, *steps[position + 1 :]))
    for grain_ns in (100 * MS, 10 * MS):
        rounded = tuple(replace(step, at_ns=step.at_ns // grain_ns * grain_ns) for step in steps)
        if rounded != steps:
            yield _with_steps(run.scenario, rounded)
            break


def _below(number: int) -> Iterator[int]:
    """Yield a few smaller candidates for `number`: 1, a quarter, a half, three quarters, and `number` - 1."""
    candidates = dict.fromkeys((1, number // 4, number // 2, number * 3 // 4, number - 1))
    return (smaller for smaller in candidates if 1 <= smaller < number)


def _parts(whole: Sequence[T]) -> Iterator[list[T]]:
    """Yield copies of the list with one part removed: everything, then each half, each quarter and so on.

    The list is split into at most `SINGLES_MAX` parts.
    """
    size = len(whole)
    while size >= 1 and len(whole) <= size * SINGLES_MAX:
        for start in range(len(whole) - size, -size, -size):
            yield [*whole[: max(0, start)], *whole[start + size :]]
        size //= 2


Candidates = Callable[[SimulatedRun], Iterator[Scenario]]

#: Each pass: its name, its candidates and a multiplier for their seeds. With fewer nodes or scripted steps a bug may
#: need another seed, and these passes enable many others. Nodes are reduced before faults, because with few faults left
#: a smaller cluster may no longer fail.
PASSES: Sequence[tuple[str, Candidates, int]] = (
    ("ends sooner", earlier_end, 1),
    ("faults by role", named_faults, 1),
    ("sooner snapshots", earlier_snapshots, 1),
    ("steps made explicit", made_explicit, 5),
    ("far fewer steps", far_fewer_steps, 1),
    ("fewer nodes", fewer_nodes, 5),
    ("fewer faults", fewer_faults, 1),
    ("merged faults", merged_faults, 1),
    ("steps as taken", steps_as_taken, 1),
    ("fewer steps", fewer_steps, 1),
    ("fewer keys", fewer_keys, 1),
    ("fewer clients", fewer_clients, 1),
    ("begins sooner", earlier_start, 1),
    ("smaller workload", smaller_workload, 1),
    ("shorter faults", shorter_faults, 1),
    ("plainer steps", simpler_steps, 1),
    ("repeated faults", repeated_faults, 1),
)
#: Real runs are few, so they start with the likeliest candidates that matter most to a reader.
FIRST_ON_REAL_NODES: Sequence[tuple[str, Candidates, int]] = (
    ("only the last fault", last_fault, 1),
    ("fewer faults", fewer_faults, 1),
)
