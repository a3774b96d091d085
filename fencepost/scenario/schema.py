"""The JSON Schema of scenarios, stories and suites, for completion and hints in editors.

The names of fields and values come from the parsers' tables, and their descriptions from `templates/schema.yaml`. Only
`fencepost validate` checks how fields combine. A file links a copy of the schema in its own directory, so the link
needs no network, names no machine, and survives when the directory is moved.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from functools import cache
from pathlib import Path
from typing import Any, get_args

import yaml

from checker import CLAIMS
from checker.claims.coverage import MINIMUM_KEYS
from checker.grouping import grouped
from checker.promises import ConnectsTo, Quorum
from cluster import mutants, places, systems
from cluster.places.networks.selection import NAMES as NETWORKS
from fencepost.basics.atomic_files import write_text
from fencepost.basics.run_folder import SCHEMA
from fencepost.scenario import lock_test, model, nemesis, reader, steps, suite_file, workload
from nemesis import roles
from nemesis.kinds import KINDS, RANDOM
from nemesis.spec import CLIENT_TARGETS, ROLES, SHAPES, TARGETS
from workloads import kinds, step_results
from workloads.similar_keys import ALIKE, PLAIN
from workloads.spec import ANSWER, LEAD, WAIT

Schema = dict[str, Any]

FILE = SCHEMA
#: The first line of a generated file.
LINK = f"# yaml-language-server: $schema={FILE}\n"
_DESCRIPTIONS = Path(__file__).parents[1] / "templates" / "schema.yaml"
#: By section of the descriptions. A test compares the other sections with the fields that their parsers ask for.
_FIELDS = {
    "scenario": reader.FIELDS,
    "workload": workload.WORKLOAD_FIELDS + workload.RESOURCE_FIELDS,
    "step": steps.STEP_FIELDS + steps.REPEAT_FIELDS + steps.USAGE_FIELDS + steps.STORY_FIELDS,
    "fault": nemesis.FAULT_FIELDS,
    "test": lock_test.FIELDS,
    "suite": suite_file.FIELDS,
    "entry": suite_file.ENTRY_FIELDS,
}
_STORY = [{"required": ["steps"]}, {"required": ["load"]}]
#: The alternative sets of fields that a section needs.
_REQUIRED: Mapping[str, list[Schema]] = {
    "scenario": [
        {"required": ["time_limit", "workload"]},
        {"required": ["workload"], "properties": {"workload": {"anyOf": _STORY}}},
        {"required": ["library", "test"]},
    ],
    "workload": [{"required": ["kind", "clients", "keys", "rate", "lease", "hold"]}, *_STORY],
    "step": [{"required": ["do", "client"]}, {"required": ["do"], "properties": {"do": {"enum": [LEAD, WAIT]}}}],
    "fault": [{"required": ["fault"]}],
    "suite": [{"required": ["scenarios"]}],
    "entry": [{"required": ["scenario"]}],
    "test_entry": [{"required": ["test"]}],
    "fuzz_entry": [{"required": ["fuzz"]}],
}


def write_linked(path: Path, text: str) -> None:
    """Write a scenario or a suite that links the schema, and the schema beside it. Raises OSError."""
    write_text(path, LINK + text.removeprefix(LINK))
    write_text(path.with_name(FILE), as_json())


@cache
def as_json() -> str:
    return json.dumps(schema()) + "\n"


def schema() -> Schema:
    sections = yaml.load(_DESCRIPTIONS.read_text("utf-8"), getattr(yaml, "CSafeLoader", yaml.SafeLoader))
    sections["coverage"] = {name: f"integer | {about}" for name, about in MINIMUM_KEYS.items()}
    sections["matrix"] = {name: sections["entry"][name].replace(" |", "[] |") for name in suite_file.VARIED}
    definitions = _values()
    for section, lines in sections.items():
        fields = {name: _field(lines[name]) for name in _FIELDS.get(section, lines)}
        definitions[section] = {"type": "object", "properties": fields, "additionalProperties": False}
    for section, alternatives in _REQUIRED.items():
        definitions[section]["anyOf"] = alternatives
    definitions["fault"]["properties"] |= {name: _fault_option(name) for name in nemesis.FAULT_OPTIONS}
    return {
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "Fencepost scenario or suite",
        "if": {"anyOf": [{"required": ["scenarios"]}, {"required": ["suite"]}]},
        "then": _any_of("suite"),
        "else": _any_of("scenario"),
        "definitions": definitions,
    }


def _values() -> dict[str, Schema]:
    """Return the types that have no fields of their own."""
    results = (word for verb in steps.VERBS for word in step_results.words(verb))
    choices: dict[str, Iterable[object]] = {
        "action": steps.VERBS,
        "check": CLAIMS,
        "connects_to": get_args(ConnectsTo),
        "depth": ("standard", "thorough"),
        "fault_kind": KINDS,
        "key_names": (PLAIN, ALIKE),
        "message": ("request", "reply"),
        "mutant": mutants.names(),
        "network": NETWORKS,
        "quorum": get_args(Quorum),
        "random": (RANDOM,),
        "recovery": (model.RECOVER_ALL, model.RECOVER_QUORUM),
        "result": (*results, ANSWER, "yes", "no", True, False),
        "settle": (model.SETTLE_FROM_LOG, model.SETTLE_NOTHING),
        "shape": SHAPES,
        "valid": ("valid",),
        "workload_kind": kinds.names(),
    }
    return {
        **{name: {"enum": list(dict.fromkeys(values))} for name, values in choices.items()},
        "system": _suggesting(systems.names()),
        "place": _suggesting(places.names()),
        "target": _suggesting((*TARGETS, *ROLES, *CLIENT_TARGETS)),
        "roles": {"type": "object", "additionalProperties": _suggesting(roles.KINDS)},
        "any_entry": _any_of("text entry test_entry fuzz_entry"),
        "links": {"type": "array", "items": _any_of("text[]")},
        "duration": {"anyOf": [{"type": "string"}, {"const": 0}]},
        "text": {"type": ["string", "number"]},
        "integer": {"type": "integer"},
        "boolean": {"type": "boolean"},
        "mapping": {"type": "object"},
    }


def _field(line: str) -> Schema:
    types, _, description = line.partition(" | ")
    return {"description": description, **_any_of(types)}


def _any_of(types: str) -> Schema:
    alternatives: list[Schema] = []
    for name in types.split():
        alternatives.append({"$ref": f"#/definitions/{name.removesuffix('[]')}"})
        if name.endswith("[]"):
            alternatives.append({"type": "array", "items": alternatives[-1]})
    return {"anyOf": alternatives}


def _suggesting(names: Iterable[str]) -> Schema:
    """Return a type that completes these names, and also accepts the user's own."""
    return {"anyOf": [{"enum": list(dict.fromkeys(names))}, {"type": "string"}]}


def _fault_option(name: str) -> Schema:
    options = {fault: kind.parameters[name] for fault, kind in KINDS.items() if name in kind.parameters}
    meanings = grouped(options, lambda fault: options[fault].about)
    described = {"description": " ".join(f"For {', '.join(faults)}: {about}." for about, faults in meanings.items())}
    choices = sorted({choice for option in options.values() for choice in option.choices})
    return {**described, "enum": choices} if choices else described
