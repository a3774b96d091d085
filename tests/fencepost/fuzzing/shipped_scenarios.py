"""Loads the shipped scenarios for simulation."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from fencepost.runs import runner

FOLDER = Path(__file__).parents[3] / "workloads" / "scenarios"


def shipped(name, **changes):
    return replace(runner.load(FOLDER / f"{name}.yaml"), place="sim", coverage={}, **changes)
