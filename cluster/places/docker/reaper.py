"""Cleans up when the harness dies: saves the logs of the run's containers, then removes the containers.

`cluster.reaping` calls `main`.
"""

import contextlib
import time
from pathlib import Path

from cluster.errors import PlaceError
from cluster.places.docker import engine
from cluster.reaping import SWEEPS_AFTER_CRASH

SWEEP_INTERVAL_S = 3.0


def main(run: str, folder: str) -> None:
    client = engine.connect()
    # Several sweeps, because the engine may still be creating a container that the harness requested.
    for sweep in range(SWEEPS_AFTER_CRASH):
        if sweep > 0:
            time.sleep(SWEEP_INTERVAL_S)
        with contextlib.suppress(PlaceError):  # `fencepost heal` finds what remains
            for left in engine.resources(client, run):
                engine.collect_logs(left, Path(folder))
            engine.remove(client, run)
