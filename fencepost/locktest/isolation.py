"""Runs a case in a separate `fencepost run`, if its servers need network namespaces.

A run with namespaces moves the event loop's thread into its network, so one process can have only one of them.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import shutil
import sys
from subprocess import DEVNULL, PIPE

from cluster import systems
from fencepost.files import document
from fencepost.invocation import CALLED, NAME
from fencepost.run_folder import RunFolder
from fencepost.scenario import Scenario


def needs_namespaces(scenario: Scenario) -> bool:
    return scenario.nodes > 1 and getattr(systems.create(scenario.system), "tells_addresses", False)


async def run(folder: RunFolder) -> str | None:
    """Run the folder's scenario and leave its recordings there. Return why the harness failed, if it did."""
    store = folder.path / "store"
    command = (sys.executable, "-P", "-m", NAME, "run", "--quiet", f"--store={store}", "--", str(folder.scenario))
    process = await asyncio.create_subprocess_exec(
        *command, stdin=PIPE, stdout=DEVNULL, stderr=PIPE, env={**os.environ, CALLED: "1"}, start_new_session=True
    )
    assert process.stdin is not None
    assert process.stderr is not None
    try:
        with contextlib.closing(process.stdin):  # the run stops when this is closed
            errors = await process.stderr.read()
    finally:
        await process.wait()
    done = RunFolder(store / "latest")
    if not (about := document(done.results).get("run")):
        return errors.decode(errors="replace").strip() or f"its process exited with code {process.returncode}"
    for path in (done.history, done.wire, done.ledger, done.log, done.path / "nodes", done.path / "clients"):
        if path.exists():
            path.rename(folder.path / path.name)
    shutil.rmtree(store)
    failure: str | None = about["failure"]
    return failure
