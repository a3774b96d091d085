"""Scenarios: YAML files that define a run's system, workload, faults, checks and expected verdict.

scenario = load(path)                     # raises ScenarioError listing every problem in the file
scenario = read(path)                     # parses without checking that the scenario can run here
scenario = override(scenario, seed=7)     # applies command-line options and validates again
text = dump(scenario)                     # YAML that load reads back as an equal scenario
scenario.expect.met_by(results)           # whether a run had the expected verdict
"""

import importlib
from typing import TYPE_CHECKING

from fencepost.scenario.syntax.yaml_document import Problem, ScenarioError

if TYPE_CHECKING:
    from fencepost.scenario.model import Expectation, Scenario
    from fencepost.scenario.reader import load, override, read
    from fencepost.scenario.rules.validation import resolved
    from fencepost.scenario.writer import dump

__all__ = ["Expectation", "Problem", "Scenario", "ScenarioError", "dump", "load", "override", "read", "resolved"]

#: Imported on first use: these load every place and system, and a field map needs only `syntax`.
_HOMES = {
    "Expectation": "model",
    "Scenario": "model",
    "dump": "writer",
    "load": "reader",
    "override": "reader",
    "read": "reader",
    "resolved": "rules.validation",
}

if not TYPE_CHECKING:

    def __getattr__(name: str) -> object:
        if name not in _HOMES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(importlib.import_module(f"{__name__}.{_HOMES[name]}"), name)
