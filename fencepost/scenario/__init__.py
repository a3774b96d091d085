"""Scenarios: YAML files that define a run's system, workload, faults, checks and expected verdict.

scenario = load(path)                     # raises ScenarioError listing every problem in the file
scenario = read(path)                     # parses without checking that the scenario can run here
scenario = override(scenario, seed=7)     # applies command-line options and validates again
text = dump(scenario)                     # YAML that load reads back as an equal scenario
scenario.expect.met_by(results)           # whether a run had the expected verdict
"""

import checker.moved_modules  # noqa: F401
from fencepost.scenario.model import Expectation, Scenario
from fencepost.scenario.reader import load, override, read
from fencepost.scenario.rules.validation import resolved
from fencepost.scenario.syntax.yaml_document import Problem, ScenarioError
from fencepost.scenario.writer import dump

__all__ = ["Expectation", "Problem", "Scenario", "ScenarioError", "dump", "load", "override", "read", "resolved"]
