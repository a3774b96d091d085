"""Measures how soon a published bug of a released server shows its symptom.

python -m bench.releases etcd-13766 --seeds 5 [--control] [--baseline]
"""

from __future__ import annotations

import argparse
import math
import os
import statistics
import tempfile
from collections.abc import Sequence
from pathlib import Path

from bench.releases import images, plain_script, with_fencepost
from bench.releases.bugs import BUGS, Measurement
from cluster.quantities import parse_duration_ns


def duration(text: str) -> float:
    return parse_duration_ns(text) / 1e9


def median_s(measurements: Sequence[Measurement]) -> float:
    """Return the median time to the symptom, in which a miss counts as infinitely long."""
    return statistics.median(math.inf if seed.symptom_s is None else seed.symptom_s for seed in measurements)


def _rates(measurements: Sequence[Measurement]) -> str:
    seconds = sum(seed.seconds for seed in measurements)
    faults = sum(seed.node_faults for seed in measurements)
    calls = sum(seed.successful_calls for seed in measurements)
    return f"{seconds:.0f} s at {60 * faults / seconds:.1f} faults/min and {calls / seconds:.0f} successful calls/s"


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m bench.releases", description=__doc__.partition("\n")[0])
    parser.add_argument("bug", choices=BUGS)
    parser.add_argument("--seeds", type=int, default=1, help="how many seeds to run, in series (default: 1)")
    parser.add_argument("--seed", type=int, default=1, help="the first seed (default: 1)")
    parser.add_argument(
        "--for", type=duration, default="10m", dest="limit_s", metavar="DURATION", help="per seed (default: 10m)"
    )
    parser.add_argument("--control", action="store_true", help="run the control instead of the buggy release")
    parser.add_argument("--baseline", action="store_true", help="also run the plain script with each seed")
    parser.add_argument("--store", type=Path, default=Path("build/releases"), help="default: %(default)s")
    options = parser.parse_args()
    if options.seeds < 1 or options.limit_s <= 0:
        parser.error("--seeds and --for must be positive")
    if options.baseline and not BUGS[options.bug].script_kills:
        parser.error(f"the plain script is for {', '.join(name for name, bug in BUGS.items() if bug.script_kills)}")
    return options


def _seed_line(measured: Measurement) -> str:
    outcome = "no symptom" if measured.symptom_s is None else f"symptom after {measured.symptom_s:.0f} s"
    return f"{outcome}; {_rates([measured])}; load {os.getloadavg()[0]:.0f}; {measured.remark}"


def _summary(measurements: Sequence[Measurement]) -> str:
    found = sum(measured.symptom_s is not None for measured in measurements)
    median = f", median {seconds:.0f} s" if math.isfinite(seconds := median_s(measurements)) else ""
    return f"found with {found} of {len(measurements)} seeds{median}; {_rates(measurements)}"


def main() -> None:
    options = _options()
    bug = BUGS[options.bug]
    release = bug.control if options.control else bug.buggy
    images.ensure(release.image)
    options.store.mkdir(parents=True, exist_ok=True)
    variables = (f"{name}={value}" for name, value in release.variables.items())
    print(f"{options.bug}:", *variables, "fencepost", *with_fencepost.arguments(bug, options.limit_s), flush=True)
    ours = []
    scripts = []
    for seed in range(options.seed, options.seed + options.seeds):
        store = tempfile.mkdtemp(prefix=f"{options.bug}-{release.tag}-seed{seed}-", dir=options.store.resolve())
        ours.append(with_fencepost.measure(bug, release, seed, options.limit_s, Path(store)))
        print(f"seed {seed}, Fencepost: {_seed_line(ours[-1])}", flush=True)
        if options.baseline:
            scripts.append(plain_script.measure(bug, release, seed, options.limit_s))
            print(f"seed {seed}, plain script: {_seed_line(scripts[-1])}", flush=True)
    print(f"Fencepost: {_summary(ours)}")
    if options.baseline:
        print(f"plain script: {_summary(scripts)}")


if __name__ == "__main__":
    main()
