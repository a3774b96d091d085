"""The part of `fencepost fuzz` that searches real clusters, and libraries on a shared server."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

import msgspec
from rich.console import Console

from fencepost.campaigns.fuzzing.dispatch import Options, Searched, combined
from fencepost.campaigns.fuzzing.simulated.fuzz import COUNTED, Tally
from fencepost.campaigns.locktest import runner, seeded_runs
from fencepost.campaigns.locktest.running import activity
from fencepost.commands.simulation_options import connected
from fencepost.results.lock_test import LockTestResult
from fencepost.runs.analysis.outcome import Outcome
from fencepost.scenario import Scenario
from fencepost.scenario.lock_test import BUDGET_NS_MIN, SearchSpec


def run(scenarios: Sequence[Scenario], options: Options, console: Console) -> Searched:
    """Search the scenarios in turn, each for an equal share of the time. Raises UserError."""
    spec = SearchSpec(periods=None if options.seeds is None else len(options.seeds), keep_going=options.keep_going)
    each_ns = None if options.for_s is None else max(BUDGET_NS_MIN, round(options.for_s / len(scenarios)) * 10**9)
    searches = [seeded_runs.search(one, options.seed, each_ns, spec, sequences=options.sequences) for one in scenarios]
    done = []
    with connected(options.dask) as dask:
        for search in searches:
            result, outcome = runner.run(
                search, options.store, console, options.jobs, verbose=options.verbose, dask=dask
            )
            done.append(Searched(_totals(result, outcome), msgspec.to_builtins(result)))
            if console.quiet and not options.as_json:
                print(f"{result.verdict.upper():<12}{result.folder}")
            if outcome.signal is not None:
                break
    return combined(done)


def _totals(result: LockTestResult, outcome: Outcome) -> dict[str, object]:
    """Return the fields that every `fuzz --json` has. A period counts as a run, and so does a library's search."""
    source = {"scenario": outcome.scenario.name, "seed": outcome.scenario.seed}
    verdicts = Counter(result.search.verdicts if result.search else [result.verdict])
    claims = [list(dict.fromkeys(part.violated for part in bug.parts)) for bug in result.failures]
    done = activity.read(outcome.folder.path)
    return Tally().to_dict() | {
        "runs": verdicts.total(),
        "interrupted": outcome.signal is not None,
        "seconds": result.seconds,
        "coverage": {name: done.coverage.get(name, 0) for name in COUNTED},
        "verdicts": dict(verdicts),
        "claims": dict(Counter(claim for of_bug in claims for claim in of_bug)),
        "found": [{**source, "claims": of_bug} for of_bug in claims],
        "failed": [{**source, "failure": case.error} for case in result.runs if case.error],
        "below_floor": list(outcome.results.below_floor if outcome.results else ()),
        "caveats": done.caveats,
        "exit_code": result.exit_code,
        "folders": [result.folder],
    }
