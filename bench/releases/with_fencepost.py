"""Runs a bug's command as a user would, and reads from its store when the symptom appeared."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import checker
from bench.releases.bugs import Bug, Measurement, Release
from checker.timeline import Timeline

POLL_S = 0.5


def arguments(bug: Bug, limit_s: float) -> list[str]:
    command = ["fuzz", bug.adapter, "--keep-going"] if bug.case is None else ["test", bug.adapter, "-k", bug.case]
    return [*command, "--for", f"{limit_s:g}s"]


def measure(bug: Bug, release: Release, seed: int, limit_s: float, store: Path) -> Measurement:
    """Run a search until the symptom, or a test to its end. `store` must be an empty directory."""
    command = [
        sys.executable,
        "-m",
        "fencepost",
        *arguments(bug, limit_s),
        f"--seed={seed}",
        "--json",
        f"--store={store}",
    ]
    output = store / "output.json"
    log = store / "output.log"
    started = time.time()
    with output.open("wb") as stdout, log.open("wb") as stderr:
        # In a session of its own, so that Ctrl-C reaches it once. A second signal would cut its clean-up short.
        process = subprocess.Popen(
            command,
            cwd=release.folder,
            env=os.environ | release.variables,
            stdout=stdout,
            stderr=stderr,
            start_new_session=True,
        )
    try:
        while process.poll() is None and first_sighting_s(bug, store) is None:
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(POLL_S)
    finally:
        process.send_signal(signal.SIGINT)
        process.wait()
    result = json.loads(output.read_text() or "{}")
    if "failures" not in result:
        sys.exit(f"fencepost exited with {process.returncode} and no result; see {log}")
    if bug.case is not None:
        return of_test(bug, result, started)
    search = result["search"]
    return Measurement(
        first_sighting_s(bug, store), result["seconds"], search["node_faults"], search["calls"], _remark(result)
    )


def first_sighting_s(bug: Bug, store: Path) -> float | None:
    for file in store.glob("*/*/sightings.jsonl"):
        *whole_lines, _ = file.read_bytes().split(b"\n")
        for sighting in map(json.loads, whole_lines):
            if bug.is_shown_by(sighting["claims"], sighting["kinds"]):
                return sighting["seconds"]
    return None


def of_test(bug: Bug, result: Mapping[str, Any], started: float) -> Measurement:
    """Return the measurement of a test that began at the Unix time `started`."""
    shown_s = []
    faults = calls = 0
    for case in (*result["cases"], *result["reruns"]):
        file = Path(result["folder"], case["folder"] or "", "history.jsonl")
        if not file.exists():
            continue
        history = checker.read(file)
        calls += sum(operation.outcome == "ok" for operation in history.operations)
        faults += sum(
            fault.took_effect and not fault.kind.startswith("client") for fault in Timeline.of(history.events).faults
        )
        broken = [claim for claim, state in case["guarantees"].items() if state == "broken"]
        if bug.case in case["name"] and bug.is_shown_by(broken):
            shown_s.append(file.stat().st_mtime - started)
    return Measurement(min(shown_s, default=None), result["seconds"], faults, calls, _remark(result))


def _remark(result: Mapping[str, Any]) -> str:
    """Return the verdict and all violated claims, so that a missing symptom is not mistaken for a pass."""
    claims = sorted({failure["claim"] for failure in result["failures"]})
    return "; ".join([result["verdict"], *claims, *result["problems"]])
