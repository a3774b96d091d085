"""Serializes a scenario as YAML."""

from __future__ import annotations

import contextlib
import pickle
from functools import lru_cache
from typing import Any

import yaml

from cluster.places.simulation_options import DEFAULT_OPTIONS, SimulationOptions
from cluster.quantities import (
    NS_PER_MS,
    format_duration,
    format_range_ms,
    format_rate,
    format_size,
    format_speed,
    format_step,
)
from cluster.registry import UnknownNameError
from cluster.trigger_spec import Trigger
from fencepost.scenario import (
    adapters,
    container_fields,
    container_replay,
    keepers,
    lock_test,
    relay,
    stored_disconnects,
)
from fencepost.scenario.container_fields import non_empty
from fencepost.scenario.model import (
    OVERTAKING_NS,
    PROGRESS_NS,
    RECOVER_ALL,
    RECOVERY_NS,
    SETTLE_NOTHING,
    Expectation,
    Scenario,
)
from fencepost.scenario.replay_code_lookup import run_containing
from fencepost.scenario.syntax.yaml_document import ScenarioError
from nemesis.kinds import Form, parameters
from nemesis.spec import FaultSpec
from workloads import kinds
from workloads.similar_keys import PLAIN
from workloads.spec import Step, WorkloadSpec


def dump_repro(scenario: Scenario) -> str:
    """Return the YAML for a `repro.yaml`. It also works as a copy beside the adapter, in any checkout."""
    return dump(portable(scenario))


def portable(scenario: Scenario) -> Scenario:
    """Return the scenario with paths that are relative to its adapter."""
    if scenario.deployment is None:
        return scenario
    folder = None
    with contextlib.suppress(UnknownNameError, ScenarioError):  # the adapter may have been moved during the run
        adapter = adapters.for_scenario(scenario)
        if adapter and adapter.root != adapters.SHIPPED.resolve() and not run_containing(adapter.root):
            folder = adapter.root
    return container_replay.portable(scenario, folder)


def dump(scenario: Scenario) -> str:
    """Return YAML that `load` reads back as an equal scenario."""
    return to_yaml(to_plain(scenario))


def to_plain(scenario: Scenario) -> dict[str, Any]:
    """Return all of the scenario's fields as plain YAML data."""
    plain = _not_none(name=scenario.name, system=scenario.system, library=scenario.library, version=scenario.version)
    if scenario.server_version is not None:
        plain["version"] = _not_none(library=scenario.version, server=scenario.server_version)
    plain |= {
        **_not_none(python=scenario.python, mutant=scenario.mutant),
        "place": scenario.place,
        **non_empty(servers=list(scenario.servers)),
        **container_fields.to_dict(scenario),
        **_not_none(hosts=scenario.hosts, network=scenario.network),
        **non_empty(outside=list(scenario.outside)),
        "nodes": scenario.nodes,
        **_not_none(snapshot_every=scenario.snapshot_every),
        **({} if scenario.simulation == DEFAULT_OPTIONS else {"simulation": _simulation(scenario.simulation)}),
        "seed": scenario.seed,
        "time_limit": format_duration(scenario.time_limit_ns),
        "assumptions": _assumptions(scenario),
        **non_empty(roles=dict(scenario.roles), repeat=scenario.repeat > 1 and scenario.repeat),
        "workload": plain_workload(scenario.workload) | plain_additions(scenario),
        "nemesis": [_fault(spec) for spec in scenario.nemesis],
        **({} if scenario.recovery == RECOVER_ALL else {"recovery": scenario.recovery}),
        "checks": list(scenario.checks),
        **non_empty(fail_on_log=list(scenario.fail_on_log)),
        "coverage": dict(scenario.coverage),
        "expect": _expectation(scenario.expect),
    }
    if scenario.test is not None:
        plain = {name: value for name, value in plain.items() if name not in lock_test.GENERATED}
        plain["test"] = scenario.test.to_dict()
    if scenario.reproduces is not None:
        plain["reproduces"] = scenario.reproduces.to_dict()
    return plain


def to_yaml(plain: dict[str, Any]) -> str:
    return "".join(_line(name, value) for name, value in plain.items())


def _expectation(expect: Expectation) -> Any:
    if expect.invalid:
        return non_empty(invalid=list(expect.invalid), tolerated=list(expect.tolerated))
    return {"excused": list(expect.excused)} if expect.excused else "valid"


def _line(name: str, value: Any) -> str:
    """Format a top-level field on one line, except that faults and steps get a line each."""
    if name == "nemesis" and value:
        return "nemesis:\n" + "".join(f"  - {_flow(fault)}" for fault in value)
    if name == "workload" and "steps" in value:
        fields = "".join(
            f"  {_flow({field: content}, braces=False)}" for field, content in value.items() if field != "steps"
        )
        steps = "".join(f"    - {_flow(step)}" for step in value["steps"])
        return f"workload:\n{fields}  steps:" + (f"\n{steps}" if steps else " []\n")
    return f"{name}: {_flow(value)}" if isinstance(value, dict | list) else _flow({name: value}, braces=False)


def _flow(value: Any, *, braces: bool = True) -> str:
    """Return a line of YAML. A test writes thousands of steps, but they consist of few different fields."""
    if braces and isinstance(value, dict):
        fields = (_yaml(pickle.dumps({name: part}), braces=True).rstrip()[1:-1] for name, part in value.items())
        return f"{{{', '.join(fields)}}}\n"
    return _yaml(pickle.dumps(value), braces=braces)


@lru_cache(maxsize=4096)
def _yaml(pickled: bytes, *, braces: bool) -> str:
    value = pickle.loads(pickled)  # lists and mappings cannot be the keys of a cache
    # libyaml is much faster, but escapes some characters and fails on surrogates.
    dumper = yaml.SafeDumper if "\\" in ascii(value) else getattr(yaml, "CSafeDumper", yaml.SafeDumper)
    text: str = yaml.dump(
        value, None, dumper, default_flow_style=braces, sort_keys=False, allow_unicode=True, width=10_000
    )
    return text


def _assumptions(scenario: Scenario) -> dict[str, Any]:
    late = {} if scenario.late_ns is None else {"late": format_duration(scenario.late_ns)}
    settle = {} if scenario.settle else {"settle": SETTLE_NOTHING}
    changes = _not_none(leader_changes=scenario.leader_changes_max)
    bounds = {"progress": scenario.progress_ns, "overtaking": scenario.overtaking_ns, "recovery": scenario.recovery_ns}
    usual = {"progress": PROGRESS_NS, "overtaking": OVERTAKING_NS, "recovery": RECOVERY_NS}
    others = {name: format_duration(ns) for name, ns in bounds.items() if ns != usual[name]}
    servers = non_empty(connects_to=scenario.connects_to, quorum=scenario.quorum, expiry_factor=scenario.expiry_factor)
    return {"clock_error": scenario.clock_error, **late, **changes, **others, **settle, **servers}


def _simulation(odd: SimulationOptions) -> dict[str, Any]:
    values = {
        "late": odd.late or None,
        "election": None if odd.election_ms is None else format_duration(odd.election_ms * NS_PER_MS),
        "chunk": odd.chunk_bytes,
        "entries": odd.append_entries,
        "batch": format_duration(odd.batch_ms * NS_PER_MS) if odd.batch_ms else None,
    }
    return _not_none(**values)


def plain_additions(scenario: Scenario) -> dict[str, Any]:
    """Return the workload's fields that depend on the rest of the scenario."""
    return plain_keepers(scenario) | non_empty(rules=relay.plan(scenario) is not None)


def plain_keepers(scenario: Scenario) -> dict[str, int]:
    """Return the field `keepers`, unless the scenario has none with or without it."""
    count = keepers.count(scenario)
    return {"keepers": count} if count or keepers.usual_count(scenario) else {}


def plain_workload(spec: WorkloadSpec) -> dict[str, Any]:
    plain: dict[str, Any] = {
        "kind": spec.kind,
        "clients": spec.clients,
        "keys": spec.keys,
        "rate": format_rate(spec.rate),
        "lease": format_duration(spec.lease_ms * NS_PER_MS),
        "hold": format_range_ms(spec.hold_ms),
        "wait": format_duration(spec.wait_ms * NS_PER_MS),
        "overrun": spec.overrun,
        "reads": spec.reads,
        "timeout": format_duration(spec.timeout_ms * NS_PER_MS),
    }
    if spec.operations is not None:
        plain["operations"] = spec.operations
    if kinds.uses_resource(spec.kind):
        plain["write_delay"] = format_range_ms(spec.write_delay_ms)
    if spec.names != PLAIN:
        plain["names"] = spec.names
    if spec.left:
        plain["left"] = spec.left
    if spec.shared > 1:
        plain["shared"] = spec.shared
    plain |= non_empty(prefix=spec.prefix)
    plain |= _not_none(wire=spec.wire)
    plain |= non_empty(host_names=spec.host_names)
    if spec.latency_ms:
        plain["latency"] = format_duration(spec.latency_ms * NS_PER_MS)
    if spec.load:
        plain["load"] = spec.load
    if spec.steps is not None:
        plain["steps"] = [_step(step) for step in spec.steps]
    return plain


def _step(step: Step) -> dict[str, Any]:
    plain = non_empty(id=step.id, after=list(step.after))
    if step.at_ns or not plain:
        plain["at"] = format_duration(step.at_ns)
    if step.is_call:
        plain["client"] = step.client
    plain |= non_empty(node=step.node, do=step.do, key=step.key, value=dict(step.value))
    plain |= _not_none(grant=step.grant, when=step.when and _trigger(step.when), lose=step.lose)
    if step.retry_ns:
        plain["retry"] = format_duration(step.retry_ns)
    plain |= non_empty(until=list(step.until), turns=step.turns, hold=step.hold_ns and format_duration(step.hold_ns))
    if step.thread is not None:
        plain["thread"] = step.thread
    if step.cancel_ms is not None:
        plain["cancel"] = f"{step.cancel_ms}ms"
    plain |= non_empty(
        slow_files=step.slow_files_ms and f"{step.slow_files_ms}ms", callback_raises=step.callback_raises
    )
    within = step.within_ns and format_duration(step.within_ns)
    plain |= non_empty(needs=list(step.needs), expect=list(step.expect), within=within, must_serve=step.must_serve)
    return plain | non_empty(child=step.child, instance=step.instance, reuse=step.reuse)


def _not_none(**fields: Any) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value is not None}


def _trigger(moment: Trigger) -> dict[str, Any]:
    plain: dict[str, Any] = {"log": moment.log} if moment.log is not None else {"counter": moment.counter}
    if moment.grows != 1:
        plain["grows"] = moment.grows
    if moment.after_ns:
        plain["after"] = format_duration(moment.after_ns)
    return plain | non_empty(node=moment.node)


def _fault(spec: FaultSpec) -> dict[str, Any]:
    plain = _not_none(fault=spec.fault, shape=spec.shape)
    if spec.target is not None:
        plain["target"] = spec.target if isinstance(spec.target, str) else list(spec.target)
    if spec.cuts is not None:
        plain["cuts"] = [list(link) for link in spec.cuts]
    for name, ns in (("at", spec.at_ns), ("every", spec.every_ns), ("for", spec.for_ns or None)):
        if ns is not None:
            plain[name] = format_duration(ns)
    forms = {name: parameter.form for name, parameter in parameters(spec.fault).items()}
    plain |= {name: _option(forms[name], value) for name, value in stored_disconnects.as_written(spec).options}
    if spec.when is not None:
        plain["when"] = _trigger(spec.when)
    return plain | non_empty(id=spec.id, step=spec.step, after=list(spec.after), until=list(spec.until))


def _option(form: Form, value: Any) -> Any:
    match form:
        case Form.SPAN:
            return format_range_ms(value)
        case Form.STEP:
            return format_step(value)
        case Form.SPEED:
            return format_speed(value)
        case Form.MEMORY:
            return format_size(value)
        case Form.KINDS | Form.SITUATIONS | Form.MOVES:
            return list(value)
    return value
