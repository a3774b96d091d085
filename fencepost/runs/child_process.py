"""The entry point of a process that works on a scenario for a parent, such as a test of a cluster.

The parent starts `COMMAND` in a new session, so that a terminal's signals reach only the parent, and writes `request`
to its standard input. The child then finds the user's modules as the parent did.
"""

from __future__ import annotations

import pickle
import sys
from collections.abc import Callable
from pathlib import Path

from cluster import registry
from fencepost.scenario import Scenario, adapters

#: -P keeps a user's file in the working directory from shadowing an installed module.
COMMAND = (sys.executable, "-P", "-m", "fencepost.runs.child_process")


def request(scenario: Scenario, work: Callable[[Scenario], object]) -> bytes:
    """Return the input that makes the child call `work(scenario)`. `work` is a module's function, or a `partial`."""
    return pickle.dumps((scenario, work))


def find_modules(scenario: Scenario) -> None:
    """Extend the import path as loading the scenario did in another process."""
    registry.extend_import_path(*([scenario.path.parent] if scenario.path else []), Path.cwd())
    adapters.add_system_folder(scenario.library, scenario.path)


def _main() -> None:
    scenario, work = pickle.load(sys.stdin.buffer)
    find_modules(scenario)
    work(scenario)


if __name__ == "__main__":
    _main()
