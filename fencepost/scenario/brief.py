"""Writes a scenario as its author would: without the values that the reader fills in by itself."""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from cluster import systems
from cluster.quantities import NS_PER_MS, format_duration
from fencepost.scenario import adapters, story, writer
from fencepost.scenario.model import Scenario
from fencepost.scenario.steps import WITHOUT_GRANT, completed
from fencepost.scenario.workload import LIBRARY_PLACEHOLDER, PLACEHOLDER, implied_by, implied_hold_ms
from nemesis.node_references import OF_STEP
from workloads.spec import Step, WorkloadSpec

_LISTS = ("after", "until", "needs", "expect")
#: The fields that a workload without steps must have.
_REQUIRED = ("kind", "clients", "keys", "rate", "lease", "hold")


def fitted(scenario: Scenario) -> Scenario:
    """Return a script with its steps completed, and with the clients, keys and time limit that they imply."""
    spec = scenario.workload
    if spec.steps is None:
        return scenario
    steps = completed(spec)
    implied = implied_by(steps, spec.load)
    if spec.load:
        spec = replace(spec, steps=steps, clients=implied.clients, keys=max(implied.keys, spec.keys))
    else:
        spec = replace(spec, steps=steps, clients=implied.clients, keys=implied.keys, rate=implied.rate, hold_ms=(0, 0))
    scenario = replace(scenario, workload=spec)
    return replace(scenario, time_limit_ns=story.time_limit_ns(scenario))


def dump_brief(scenario: Scenario, target: Path | None = None) -> str:
    """Return short YAML for a `repro.yaml`. It reads back as the same scenario, except for the names of grants.

    Its paths are relative to the file `target`, or by default to the adapter.
    """
    plain = writer.to_plain(writer.portable(scenario) if target is None else _saved_at(scenario, target))
    if scenario.test is None:
        plain["workload"] = _workload(scenario) | writer.plain_additions(scenario)
        plain["nemesis"] = [_fault(fault, scenario) for fault in plain["nemesis"]]
    plain["assumptions"] = _without(plain.get("assumptions", {}), {"clock_error": 0.01})
    return writer.to_yaml(_without(plain, _defaults(scenario)))


def _saved_at(scenario: Scenario, target: Path) -> Scenario:
    scenario = adapters.moved(scenario, target)
    if scenario.deployment is None:
        return scenario
    files = tuple(os.path.relpath(file, target.resolve().parent) for file in scenario.deployment.files)
    return replace(scenario, deployment=replace(scenario.deployment, files=files))


def _defaults(scenario: Scenario) -> dict[str, Any]:
    place = "docker" if scenario.deployment else "existing" if scenario.servers else "local"
    defaults = {"place": place, "seed": 0, "assumptions": {}, "nemesis": [], "coverage": {}, "expect": "valid"}
    if scenario.library is None:
        defaults["system"] = "lockd"
    elif (of_adapter := adapters.defaults(scenario.library, scenario.path or Path(scenario.name))).adapter is not None:
        defaults["system"] = of_adapter.system or systems.GENERIC
        if scenario.deployment is None and of_adapter.adapter.cluster:  # the place turns its containers off
            del defaults["place"]
    if scenario.deployment is not None and scenario.deployment.files:
        defaults["nodes"] = len(scenario.deployment.services)
    if scenario.workload.steps is not None:
        defaults["time_limit"] = format_duration(story.time_limit_ns(scenario))
    return defaults


def _workload(scenario: Scenario) -> dict[str, Any]:
    spec = scenario.workload
    usual = PLACEHOLDER if scenario.library is None else LIBRARY_PLACEHOLDER
    steps = _as_written(spec)
    implied = replace(implied_by(steps, spec.load), hold_ms=implied_hold_ms(spec.kind, spec.load))
    defaults = writer.plain_workload(replace(implied, reads=usual.reads, timeout_ms=usual.timeout_ms))
    if spec.steps is None:
        return _without(writer.plain_workload(spec), {name: defaults[name] for name in defaults.keys() - _REQUIRED})
    plain = writer.plain_workload(replace(spec, steps=steps))
    adapter = adapters.defaults(scenario.library, scenario.path or Path(scenario.name)).adapter
    plain["steps"] = [_step(step, has_held=adapter is not None and "held" in adapter.can) for step in plain["steps"]]
    return _without(plain, defaults | ({"steps": []} if spec.load else {}))


def _as_written(spec: WorkloadSpec) -> tuple[Step, ...]:
    """Return the steps without the grants, keys and times that `completed` restores."""
    steps = spec.steps or ()
    usual = {("lease_ms", spec.lease_ms), ("wait_ms", spec.wait_ms)}
    simplifications: list[Callable[[Step], Step]] = [
        lambda step: replace(step, grant=None),
        lambda step: replace(step, key=step.key if step.do in WITHOUT_GRANT else ""),
        lambda step: replace(step, key=""),
        lambda step: replace(step, value=() if step.do == "renew" else step.value),
        lambda step: replace(
            step, value=tuple(part for part in step.value if step.do != "acquire" or part not in usual)
        ),
    ]
    meaning = _meaning(spec, steps)
    for simplify in simplifications:
        if _meaning(spec, simpler := tuple(map(simplify, steps))) == meaning:
            steps = simpler
    return steps


def _meaning(spec: WorkloadSpec, written: Sequence[Step]) -> list[Step]:
    """Return the completed steps, with each grant that is used named after the position of its acquire."""
    steps = completed(replace(spec, steps=tuple(written)))
    used = {step.grant for step in steps if step.do != "acquire" and step.grant}
    names = {step.grant: str(place) for place, step in enumerate(steps) if step.do == "acquire" and step.grant in used}
    return [replace(step, grant=names.get(step.grant or "")) for step in steps]


def _step(plain: dict[str, Any], *, has_held: bool) -> dict[str, Any]:
    if plain["do"] == "lost" and has_held:
        plain["do"] = "held"
    for name in ("lease", "wait") if plain["do"] == "acquire" else ():
        if plain.get("value", {}).get(f"{name}_ms", 0) > 0:
            plain[name] = format_duration(plain["value"].pop(f"{name}_ms") * NS_PER_MS)
    return _unlisted(_without(plain, {"at": format_duration(0), "value": {}}), _LISTS)


def _fault(plain: dict[str, Any], scenario: Scenario) -> dict[str, Any]:
    is_symbolic = all(name in scenario.roles or name.endswith(OF_STEP) for name in plain.get("target", ()))
    named = {"id": plain["id"]} if "id" in plain else {}
    return _unlisted(named | plain, (*_LISTS, "target") if is_symbolic else _LISTS)


def _unlisted(plain: dict[str, Any], names: Sequence[str]) -> dict[str, Any]:
    """Return the fields with a list of one replaced by its element, unless a comma would split that."""
    lists = {name: value for name, value in plain.items() if name in names and isinstance(value, list)}
    return plain | {name: value[0] for name, value in lists.items() if len(value) == 1 and "," not in value[0]}


def _without(plain: dict[str, Any], defaults: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in plain.items() if name not in defaults or defaults[name] != value}
