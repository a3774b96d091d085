"""The example of a system of one's own, whose bug shows when a node that was killed grants again."""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Callable
from pathlib import Path

import yaml

from fencepost.basics.exits import Exit
from tests.patience import STRETCHES


def long_enough(
    scenario: Path, run: Callable[[], subprocess.CompletedProcess[str]]
) -> subprocess.CompletedProcess[str]:
    """A run of the scenario as it is, with `--json`; a slower one if that had less than its coverage demands."""
    text = scenario.read_text()
    for stretch in STRETCHES:
        scenario.write_text(_stretched(text, stretch))
        done = run()
        assert done.returncode != Exit.HARNESS, done.stderr
        assert done.returncode != Exit.VIOLATED or "expect:" in text, done.stdout
        covered = json.loads(done.stdout)["coverage"]
        if all(covered[what] >= least for what, least in yaml.safe_load(text)["coverage"].items()):
            break
    return done


def _stretched(text: str, stretch: int) -> str:
    return re.sub(r"\b(time_limit|at|every): (\d+)", lambda found: f"{found[1]}: {int(found[2]) * stretch}", text)
