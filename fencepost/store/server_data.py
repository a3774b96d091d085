"""Deletes the data directories of a run that has just ended. An empty PostgreSQL database alone takes 39 MB.

No verdict, report or replay reads them, so they are worth keeping only for someone who investigates a failure.
"""

from __future__ import annotations

import os
import shutil
from pathlib import Path


def discard(run: Path) -> None:
    """Delete the data of the nodes of the run directory `run`, which must have stopped. Their logs stay."""
    for data in run.glob("nodes/*/data"):
        if not os.path.ismount(data):  # a faulty disk that is still mounted is left to `fencepost heal`
            shutil.rmtree(data, ignore_errors=True)
