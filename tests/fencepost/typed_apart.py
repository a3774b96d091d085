"""The command line in a process of its own, which has loaded no adapter yet."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from tests.patience import PATIENCE_S


def fencepost(*words: str | Path, cwd: Path) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-c", "from fencepost.cli import main; main()", *map(str, words)]
    # Packages may have to be installed first.
    return subprocess.run(command, capture_output=True, text=True, cwd=cwd, timeout=5 * PATIENCE_S, check=False)
