"""Runs a case in a separate process, if its servers need network namespaces.

A run with namespaces moves the event loop's thread into its network, so a process can hold only one such run.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import pickle
import shutil
import sys
from pathlib import Path
from subprocess import DEVNULL, PIPE

from rich.console import Console

from cluster import registry, systems
from fencepost.atomic_files import document
from fencepost.command_hints import CALLED
from fencepost.run_folder import RunFolder
from fencepost.runs import runner
from fencepost.scenario import Scenario


def needs_namespaces(scenario: Scenario) -> bool:
    local_cluster = scenario.nodes > 1 and scenario.deployment is None
    return local_cluster and getattr(systems.create(scenario.system), "tells_addresses", False)


async def run(scenario: Scenario, folder: RunFolder) -> str | None:
    """Run the scenario in a subprocess and move its files to `folder`. Return the harness failure, or None."""
    store = folder.path / "store"
    command = (sys.executable, "-P", "-m", __name__)
    process = await asyncio.create_subprocess_exec(
        *command, stdin=PIPE, stdout=DEVNULL, stderr=PIPE, env={**os.environ, CALLED: "1"}, start_new_session=True
    )
    assert process.stdin is not None
    assert process.stderr is not None
    try:
        with contextlib.closing(process.stdin):  # the run stops when this is closed
            process.stdin.write(pickle.dumps((scenario, store)))
            errors = await process.stderr.read()
    finally:
        await process.wait()
    done = RunFolder(store / "latest")
    if not (about := document(done.results).get("run")):
        return errors.decode(errors="replace").strip() or f"the case's process exited with code {process.returncode}"
    for path in (done.history, done.wire, done.ledger, done.log, done.path / "nodes", done.path / "clients"):
        if path.exists():
            path.rename(folder.path / path.name)
    shutil.rmtree(store)
    failure: str | None = about["failure"]
    return failure


def _main() -> None:
    scenario, store = pickle.load(sys.stdin.buffer)
    registry.extend_import_path(*([scenario.path.parent] if scenario.path else []), Path.cwd())
    runner.run(scenario, store, Console(quiet=True))


if __name__ == "__main__":
    _main()
