"""Both console scripts, as processes."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

from tests.patience import PATIENCE_S

SCRIPTS = {
    "fencepost": "from fencepost.cli import main; main()",
    "lockd": "from fencepost.startup import lockd; lockd()",
}


def ran(script: str, *words: str, cwd: Path, path: list[Path], **more: str) -> subprocess.CompletedProcess[str]:
    env = {**os.environ, "PYTHONPATH": os.pathsep.join(map(str, path))} | more
    command = [sys.executable, "-c", SCRIPTS[script], *words]
    return subprocess.run(command, capture_output=True, text=True, cwd=cwd, env=env, timeout=PATIENCE_S, check=False)
