"""Measures how soon a search provokes and reports the bugs of a lock service.

`correct` counts the hits of all bugs in one run. A bug's name switches that bug on, and `each` names them all.
"""

from __future__ import annotations

import argparse
import math
import sys
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

from bench.switched_bugs.measurement import CORRECT, Measurement, Trial, measure
from bench.switched_bugs.service import Service


def _options(service: Service, program: str) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog=program, description=__doc__)
    names = CORRECT, "each", *service.bugs, *service.unseen, *service.misconfigurations
    parser.add_argument("bugs", nargs="+", choices=names, metavar="correct|each|BUG")
    parser.add_argument("--seconds", type=float, help="of each run (default: 300 for correct, and 150 for a bug)")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--timer", action="store_true", help="run the baseline: a random fault every 5 s")
    parser.add_argument("--cpu", type=float, default=math.inf, help="end a run after so many CPU seconds")
    parser.add_argument("--jobs", type=int, default=1, help="runs at once; their CPU times then include each other's")
    parser.add_argument("--clusters", type=int, help="of a search (default: as many as fit for correct, 1 for a bug)")
    parser.add_argument("--python", default=sys.executable, help="measure the Fencepost of this interpreter")
    parser.add_argument("--no-build", action="store_true", help="use the images of an earlier run")
    if service.unseen:
        parser.add_argument("--unseen", action="store_true", help="let correct and each mean the held-out bugs")
    parser.set_defaults(unseen=False)
    return parser.parse_args()


def _lines(trial: Trial, result: Measurement) -> Iterator[str]:
    for bug in trial.service.bugs if trial.bug == CORRECT else [trial.bug]:
        hits = result.hits.get(bug, [])
        first = f", the first after {min(hits):.0f} s" if hits else ""
        yield f"{bug:24} {len(hits):3} hits{first}"
    outcome = f"no report (exit code {result.exit_code})" if result.reported_s is None else "REPORTED"
    yield f"{trial.bug:24} {outcome} after {result.seconds:.0f} s and {result.cpu_s:.0f} CPU seconds"


def compare(service: Service, program: str) -> int:
    """Print the results. Return 1 if a run broke down, or a search of the correct service did not pass."""
    options = _options(service, program)
    if options.unseen:
        service = replace(service, bugs=service.unseen)
    trials = [
        Trial(
            service,
            bug,
            options.seed,
            seconds=options.seconds or (300 if bug == CORRECT else 150),
            on_timer=options.timer,
            cpu_s=options.cpu,
            clusters=options.clusters or (None if bug == CORRECT else 1),
            python=str(Path(options.python).absolute()),
        )
        for bug in dict.fromkeys(service.bugs if "each" in options.bugs else options.bugs)
    ]
    if not options.no_build:
        service.build()
    top = Path(tempfile.mkdtemp(prefix=f"fencepost-bench-{service.adapter}-"))
    print(f"The runs are in {top}", flush=True)
    has_failed = False
    with ThreadPoolExecutor(options.jobs) as pool:
        for trial, result in zip(trials, pool.map(lambda one: measure(one, top / one.bug), trials), strict=True):
            print(*_lines(trial, result), sep="\n", flush=True)
            must_pass = trial.bug == CORRECT and not trial.on_timer
            has_failed |= result.exit_code >= 254 or (must_pass and result.exit_code != 0)
    return int(has_failed)
