"""Digests of simulated histories: the same seed has to give the same bytes on every machine and Python.

python -m tests.fencepost.histories            compare with histories.json, on any Python that has the libraries
python -m tests.fencepost.histories --renew    after a change that gives other histories on purpose: write it anew
"""

from __future__ import annotations

import argparse
import json
import sys
from collections.abc import Iterator
from pathlib import Path

from msgspec.structs import replace

from checker.history import NEMESIS, Event
from fencepost.campaigns.fuzzing.simulated import fuzz
from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.runs import runner

FILE = Path(__file__).with_suffix(".json")
SCENARIOS = Path(__file__).parents[2] / "workloads" / "scenarios"

#: Together they have every kind of fault of the simulation, and every kind of conditions.
RUNS = (
    ("corrupt-links", 0),
    ("damaged-disk", 3),
    ("duplicated-messages", 2),
    ("guarded-resource-pauses", 4),
    ("mutex-kills", 1),
    ("power-loss", 0),
    ("rolling-membership", 0),
    ("snapshot-hole", 5),
    ("starved-holders", 0),
    ("wall-clock-step", 2),
)


#: The fields of a nemesis event that are sentences. Rewording one must not change a digest.
PROSE = ("evidence", "reason", "says", "error", "seen", "missed")


def without_prose(event: Event) -> Event:
    if event.process != NEMESIS or event.value is None:
        return event
    return replace(event, value={name: bool(part) if name in PROSE else part for name, part in event.value.items()})


def digests() -> Iterator[tuple[str, str]]:
    """Each run's name, and what its history comes to."""
    for name, seed in RUNS:
        run = simulate(fuzz.Job(runner.load(SCENARIOS / f"{name}.yaml"), seed).variant())
        yield f"{name}, seed {seed}", run.failure or fuzz.digest([*map(without_prose, run.events)]).hex()


def command() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.fencepost.histories")
    parser.add_argument("--renew", action="store_true", help=f"write {FILE.name} anew")
    if parser.parse_args().renew:
        FILE.write_text(json.dumps(dict(digests()), indent=2) + "\n")
        return 0
    known = json.loads(FILE.read_text())
    others = [run for run, digest in digests() if known.get(run) != digest]
    print(f"Python {sys.version.split()[0]}: {len(RUNS) - len(others)} of {len(RUNS)} histories are the same")
    print("".join(f"another one: {run}\n" for run in others), end="")
    return 1 if others else 0


if __name__ == "__main__":
    sys.exit(command())
