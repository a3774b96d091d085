"""Cleans up when the harness dies: saves the logs of the run's containers, then removes the containers.

Run as `python -m cluster.places.docker.reaper MARK RUN FOLDER`, by `cluster.places.processes.reaper.Reaper`.
"""

import contextlib
import sys
import time
from pathlib import Path

from cluster.errors import PlaceError
from cluster.places.processes.reaper import SWEEPS_AFTER_CRASH, reap

SWEEP_INTERVAL_S = 3.0


def main(mark: str, run: str, folder: str) -> None:
    if reap(mark):
        return
    from cluster.places.docker import engine  # slow to import, and needed only after a crash

    client = engine.connect()
    # Several sweeps, because the engine may still be creating a container that the harness requested.
    for sweep in range(SWEEPS_AFTER_CRASH):
        if sweep > 0:
            time.sleep(SWEEP_INTERVAL_S)
        with contextlib.suppress(PlaceError):  # `fencepost heal` finds what remains
            for left in engine.resources(client, run):
                engine.collect_logs(left, Path(folder))
            engine.remove(client, run)


if __name__ == "__main__":
    main(*sys.argv[1:])
