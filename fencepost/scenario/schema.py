"""The JSON Schema of scenario files, for completion and hints in editors.

It covers field names and values only; `fencepost validate` checks how fields combine.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from checker import CLAIMS
from checker.claims.coverage import MINIMUM_KEYS
from cluster import mutants, places, quantities, systems
from cluster.places.networks.selection import NAMES as NETWORKS
from fencepost.scenario.nemesis import FAULT_FIELDS, FAULT_OPTIONS
from fencepost.scenario.reader import FIELDS
from fencepost.scenario.workload import RESOURCE_FIELDS, WORKLOAD_FIELDS
from nemesis.kinds import KINDS
from nemesis.spec import SHAPES, TARGETS
from workloads import kinds

#: The schema's file name, as referenced in a scenario's first line.
FILE = "fencepost.schema.json"


def schema() -> dict[str, Any]:
    anything: dict[str, Any] = {}
    duration = {"type": "string", "description": quantities.A_DURATION}
    fault = {
        **dict.fromkeys((*FAULT_FIELDS, *FAULT_OPTIONS), anything),
        **dict.fromkeys(("at", "every", "for"), duration),
        "fault": _one_of(KINDS),
        "shape": _one_of(SHAPES),
        "target": {"anyOf": [_one_of(TARGETS), {"type": ["string", "array"]}]},
    }
    workload = {
        **dict.fromkeys((*WORKLOAD_FIELDS, *RESOURCE_FIELDS), anything),
        **dict.fromkeys(("lease", "wait", "timeout"), duration),
        "kind": _one_of(kinds.names()),
        "hold": {"type": "string", "description": quantities.A_RANGE_MS},
        "rate": {"type": "string", "description": quantities.A_RATE},
    }
    story = [{"required": ["steps"]}, {"required": ["load"]}]
    fields = {
        **dict.fromkeys(FIELDS, anything),
        "system": {"anyOf": [_one_of(systems.names()), {"type": "string"}]},
        "place": {"anyOf": [_one_of(places.names()), {"type": "string"}]},
        "network": _one_of(NETWORKS),
        "mutant": _one_of(mutants.names()),
        "time_limit": duration,
        "workload": {
            **_object(workload, ()),
            "anyOf": [{"required": ["kind", "clients", "keys", "rate", "lease", "hold"]}, *story],
        },
        "nemesis": {"anyOf": [{"const": "random"}, {"type": "array", "items": _object(fault, ("fault",))}]},
        "checks": {"type": "array", "items": _one_of(CLAIMS)},
        "coverage": _object({key: {"type": "integer"} for key in MINIMUM_KEYS}, ()),
    }
    scripted = {"required": ["workload"], "properties": {"workload": {"anyOf": story}}}
    required = [{"required": ["time_limit", "workload"]}, scripted, {"required": ["library", "test"]}]
    draft = "http://json-schema.org/draft-07/schema#"
    return {"$schema": draft, "title": "Fencepost scenario", **_object(fields, ()), "anyOf": required}


def _one_of(names: Iterable[str]) -> dict[str, Any]:
    return {"enum": [str(name) for name in names]}


def _object(fields: dict[str, Any], needed: Iterable[str]) -> dict[str, Any]:
    return {"type": "object", "properties": fields, "required": list(needed), "additionalProperties": False}
