"""Measures how many randomly drawn mutants of two lock services fail the tutorial's audit.

The same command resumes an interrupted measurement. After changing Fencepost, choose another --out.
"""

from __future__ import annotations

import argparse
import signal
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from bench.mutated_services import services, trial
from bench.mutated_services.services import UNNOTICEABLE, Variant
from bench.mutated_services.trial import Outcome


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m bench.mutated_services", description=__doc__)
    parser.add_argument("names", nargs="*", help="run only these mutants, or the controls `tutorial` and `leasehold`")
    parser.add_argument("--seed", type=int, default=services.TUNING_SEED, help="default: the draw used for tuning")
    parser.add_argument("--size", type=int, default=services.DRAW_SIZE, help="how many mutants to draw")
    parser.add_argument("--jobs", type=int, default=1, help="variants at once")
    parser.add_argument("--out", type=Path, default=Path("build/mutated-services"), help="for projects and results")
    parser.add_argument("--no-controls", action="store_true", help="leave out the unchanged services")
    parser.add_argument("--try-only", action="store_true", help="leave the audits for later")
    parser.add_argument("--list", action="store_true", help="print the draw, and run nothing")
    options = parser.parse_args()
    if min(options.size, options.jobs) < 1:
        parser.error("--size and --jobs must be at least 1")
    return options


def _selected(options: argparse.Namespace) -> list[Variant]:
    controls = services.controls()
    population = services.mutants(controls)
    if not options.names:
        drawn = services.draw(population, options.seed, options.size)
        print(f"Seed {options.seed} draws {len(drawn)} of {len(population)} mutants.")
        return drawn if options.no_controls else [*controls, *drawn]
    known = {variant.name: variant for variant in [*controls, *population]}
    if unknown := [name for name in options.names if name not in known]:
        sys.exit(f"no such mutant: {', '.join(unknown)}; --list prints the names")
    return [known[name] for name in dict.fromkeys(options.names)]


def _run(variant: Variant, options: argparse.Namespace) -> Outcome:
    # Naming a labelled mutant runs it, which tests the label.
    if variant.name in UNNOTICEABLE and not options.names:
        outcome, detail = Outcome.UNNOTICEABLE, UNNOTICEABLE[variant.name]
    else:
        outcome, seconds = trial.measure(variant, options.out, audits=not options.try_only)
        detail = f"{seconds:.0f} s"
    print(f"{variant.name:38} {outcome:13} {detail}\n    {variant.change or 'control'}\n", end="", flush=True)
    return outcome


def _interrupt(*_: object) -> None:
    if not trial.interrupted.is_set():  # the running commands need time to remove their containers
        trial.interrupted.set()
        sys.exit("Interrupted. The same command resumes.")


def main() -> int:
    """Print the results. Return 1 if they are void: a command broke down, or a control did not pass."""
    options = _options()
    variants = _selected(options)
    if options.list:
        for variant in variants:
            print(f"{variant.name:38} {variant.change or 'control'}")
        return 0
    trial.build_base()
    signal.signal(signal.SIGINT, _interrupt)
    with ThreadPoolExecutor(options.jobs) as pool:
        outcomes = list(pool.map(lambda variant: _run(variant, options), variants))
    of_mutants = [outcome for variant, outcome in zip(variants, outcomes, strict=True) if variant.change]
    of_controls = {outcome for variant, outcome in zip(variants, outcomes, strict=True) if not variant.change}
    if of_mutants:
        print("Mutants:", ", ".join(f"{count} {outcome}" for outcome, count in Counter(of_mutants).most_common()))
    detected, counted = trial.rate(of_mutants)
    if counted and not options.try_only:
        print(f"The audit failed {detected} of {counted} ({detected / counted:.0%}).")
    if Outcome.ERROR in outcomes or of_controls - {Outcome.PASSED, Outcome.NOT_AUDITED}:
        print(f"Void: a command broke down, or a control did not pass. The logs are in {options.out}.")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
