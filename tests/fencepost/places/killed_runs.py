"""When to kill a run in Docker, and how to find what it left behind."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import psutil

from cluster.places import leftovers
from tests.fencepost.started import history_has

#: What has to be true before the moment is drawn: machines differ in how long a run takes to get there.
STAGES: dict[str, Callable[[Path], bool]] = {
    "its start": lambda _: True,
    "its first network": lambda folder: any("network" in thing for thing in left(folder)),
    "its faults": lambda folder: history_has(folder, '"phase"', '"main"'),
    "its end": lambda folder: history_has(folder, '"phase"', '"end"'),
}
#: How long after that the harness dies, at most.
MOMENT_S_MAX = 3.0


def left(folder: Path) -> list[str]:
    """What runs in this folder have in the engine and among the processes, and who cleans up after them."""
    found, problem = leftovers.find()
    assert problem is None
    things = [one.describe() for one in found if one.folder is not None and one.folder.is_relative_to(folder)]
    for process in psutil.process_iter(["cmdline"]):
        command = " ".join(process.info["cmdline"] or ())
        if "reaper" in command and str(folder) in command:
            things.append(command)
    return things
