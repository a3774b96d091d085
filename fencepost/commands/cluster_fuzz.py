"""The part of `fencepost fuzz` that searches real clusters, and libraries on a shared server."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from pathlib import Path

import msgspec
from rich.console import Console

from fencepost.commands.app import print_json
from fencepost.commands.test import connected
from fencepost.exits import Exit, worst
from fencepost.fuzzing.simulated.fuzz import Tally
from fencepost.locktest import runner
from fencepost.locktest.results.result import LockTestResult
from fencepost.scenario import Scenario


def run(
    searches: Sequence[Scenario], store: Path, console: Console, jobs: int | None, engine: str | None, *, as_json: bool
) -> Exit:
    """Run the searches in turn, and return the worst exit code. Raises UserError."""
    results = {}
    interrupted = False
    with connected(engine) as dask:
        for search in searches:
            result, outcome = runner.run(search, store, console, jobs, dask=dask)
            results[result.folder] = search, result
            if console.quiet and not as_json:
                print(f"{result.verdict.upper():<12}{result.folder}")
            if interrupted := outcome.signal is not None:
                break
    code = worst(Exit(result.exit_code) for _, result in results.values())
    if as_json:
        decisive = next(result for _, result in results.values() if result.exit_code == code)
        print_json(msgspec.to_builtins(decisive) | _as_tally(list(results.values()), code, interrupted=interrupted))
    return code


def _as_tally(
    results: Sequence[tuple[Scenario, LockTestResult]], code: Exit, *, interrupted: bool
) -> dict[str, object]:
    """Return the fields that every `fuzz --json` has. A period counts as a run, and so does a library's search."""
    verdicts: Counter[str] = Counter()
    found = []
    failed = []
    for search, result in results:
        source = {"scenario": search.name, "seed": search.seed}
        verdicts.update(result.search.verdicts if result.search else [result.verdict])
        found += [{**source, "claims": [part.violated for part in one.parts]} for one in result.failures]
        failed += [{**source, "failure": case.error} for case in result.runs if case.error]
    return Tally().to_dict() | {
        "runs": verdicts.total(),
        "interrupted": interrupted,
        "seconds": sum(result.seconds for _, result in results),
        "verdicts": dict(verdicts),
        "claims": dict(Counter(part.violated for _, result in results for part in result.parts)),
        "found": found,
        "failed": failed,
        "exit_code": int(code),
        "folders": [result.folder for _, result in results],
    }
