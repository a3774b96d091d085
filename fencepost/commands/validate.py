"""`fencepost validate`: check files and show their plans without running them."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Annotated, Any

import typer

from fencepost import scenario as scenarios
from fencepost.basics.exits import Exit, Finished, UserError
from fencepost.basics.terminal_escaping import escape_controls
from fencepost.commands.app import EPILOG, JsonOption, print_json
from fencepost.runs.plan_display import describe_fault, plan_lines
from fencepost.scenario import ScenarioError, fault_plan, hosts_file, shipped, suite_file
from fencepost.scenario.rules import likely_mistakes
from fencepost.scenario.syntax.yaml_document import open_yaml

app = typer.Typer()


@app.command(epilog=EPILOG)
def validate(
    files: Annotated[list[Path], typer.Argument(metavar="FILE...", help="Scenarios, suites or hosts files.")],
    as_json: JsonOption = False,
) -> None:
    """Validate files and show the steps and faults that they plan.

    Nothing is run. Exits with 254 if a file is invalid.
    """
    documents: list[dict[str, Any]] = []
    for file in files:
        try:
            document = {"file": str(file), "problems": [], **_found(shipped.find(file))}
        except ScenarioError as problem:
            document = {"file": str(file), "problems": [str(one) for one in problem.problems]}
        except UserError as problem:
            document = {"file": str(file), "problems": [str(problem)]}
        documents.append(document)
        if not as_json:
            lines = document["problems"] or [f"{file}: good", *_lines(document)]
            print("\n".join(map(escape_controls, lines)))
    if as_json:
        print_json({"files": documents})
    raise Finished(Exit.BAD_INPUT if any(document["problems"] for document in documents) else Exit.VALID)


def _found(file: Path) -> dict[str, Any]:
    """Return the scenarios, hosts or faults that a file defines. Raises ScenarioError."""
    if suite_file.is_suite(file):
        suite = suite_file.load(file)
        listed = [one.load() for one in (*suite.entries, *suite.planted)]
        warnings = [f"{one.name}: {warning}" for one in listed for warning in likely_mistakes.warnings(one)]
        return {"scenarios": [one.name for one in listed], "warnings": warnings}
    root = open_yaml(file, "a scenario, a suite or a hosts file")
    if root.has_field("hosts") and not any(map(root.has_field, ("workload", "test", "library", "place"))):
        return {"hosts": [host.address for host in hosts_file.load(file)]}
    scenario = scenarios.load(file)
    return {
        "faults": [describe_fault(fault) for fault in fault_plan.plan(scenario)],
        "plan": plan_lines(scenario),
        "warnings": list(likely_mistakes.warnings(scenario)),
    }


def _lines(document: dict[str, Any]) -> Iterator[str]:
    yield from (f"  {label:<10}{text}" for label, text in document.get("plan", ()))
    yield from (f"  warning   {text}" for text in document.get("warnings", ()))
    for kind in ("scenarios", "hosts"):
        for message in document.get(kind, ()):
            yield f"  {kind[:-1]:<10}{message}"
