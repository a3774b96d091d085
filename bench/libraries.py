"""The violations that random sequences of actions find in the newest release of each library that has an adapter.

python -m bench.libraries [ADAPTER...] [--seeds 20] [--jobs 16] [--store store]

It installs every library and takes half an hour, so it has no `main` and is not part of `make bench`.
"""

from __future__ import annotations

import argparse
import json
import sys
import tempfile
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

from cluster.libraries import adapter_metadata
from fencepost.campaigns.fuzzing.simulated.fuzz import JobResult
from fencepost.gates.suites import latest_releases, per_seed
from fencepost.scenario import Scenario, adapters
from fencepost.scenario.suite_file import SuiteEntry

#: Adapter variants to test besides the first class of each file.
USES = ("etcd3:With", "etcd3gw:With", "postgresql-advisory:Pooled", "sherlock:WithoutExpiry")
VARIANTS = tuple(name for name in adapters.MERGED.values() if name.partition(":")[2][0].isupper())  # not programs
#: The node counts of systems that need several servers. All others get one, so that each fault reaches every client.
NODES = {"redis-independent": 3, "redis-sentinel": 3, "redis-cluster": 3, "postgresql-pgbouncer": 2, "kubernetes": 2}
HEAD = "| adapter | release | runs with a violation | claims, and in how many runs |\n|---|---|---|---|\n"


def names() -> list[str]:
    return sorted([*adapter_metadata.shipped(adapters.SHIPPED), *USES, *VARIANTS])


def entry(name: str, folder: Path) -> SuiteEntry:
    """Write a base scenario for the search, which keeps its library and nodes and randomises the rest."""
    file = folder / f"search-{name.replace(':', '-').lower()}.yaml"
    nodes = NODES.get(adapters.find(name, None).server or "", 1)
    work = {"kind": "worker", "clients": 1, "keys": 1, "rate": "1/s", "lease": "1s", "hold": "1ms"}
    said = {"name": file.stem, "library": name, "nodes": nodes, "time_limit": "1m", "workload": work}
    file.write_text(json.dumps(said), encoding="utf-8")
    return SuiteEntry(file)


def row(scenario: Scenario, runs: Sequence[JobResult]) -> str:
    """Return the table row of a library. Runs in which the harness failed are not counted."""
    judged = [one for one in runs if one.failure is None]
    claims = Counter(claim for one in judged for claim in one.violated)
    release = next(iter(adapters.packages(scenario)), "").replace("==", " ")
    found = f"{sum(bool(one.violated) for one in judged)} of {len(judged)}"
    which = ", ".join(f"`{claim}` {count}" for claim, count in sorted(claims.items()))
    return f"| `{scenario.library}` | {release} | {found} | {which} |"


def _say(line: str) -> None:
    print(line, file=sys.stderr, flush=True)


def search() -> int:
    parser = argparse.ArgumentParser(prog="python -m bench.libraries", description=__doc__)
    parser.add_argument("adapters", nargs="*", metavar="ADAPTER", help="default: all")
    parser.add_argument("--seeds", type=int, default=20, help="the number of seeds, starting from 0")
    parser.add_argument("--jobs", type=int, default=16, help="the number of parallel runs")
    parser.add_argument("--store", type=Path, default=Path("store"), help="the directory that stores runs")
    chosen = parser.parse_args()
    if unknown := set(chosen.adapters) - set(names()):
        parser.error(f"there is no adapter {', '.join(sorted(unknown))}; there are {', '.join(names())}")
    runs: list[JobResult] = []

    def told(ran: JobResult, folder: Path | None) -> None:
        runs.append(ran)
        _say(f"{ran.scenario} seed {ran.seed}: {ran.failure or ', '.join(ran.violated) or 'nothing'}  {folder}")

    with tempfile.TemporaryDirectory() as folder:
        entries = [entry(name, Path(folder)) for name in chosen.adapters or names()]
        scenarios = [one.load() for one in latest_releases.with_newest(entries, _say)]
        searched = per_seed.Search(scenarios, range(chosen.seeds), keep_going=True, for_s=None)
        tally = searched.run(chosen.jobs, chosen.store, told)
    rows = {str(one.library): row(one, [ran for ran in runs if ran.scenario == one.name]) for one in scenarios}
    outcomes = f"{len(tally.found)} with a violation, {len(tally.failed)} failed, {tally.undecided} without a verdict"
    print(HEAD + "\n".join(rows.values()), f"{tally.runs} runs in {tally.seconds:.0f} s: {outcomes}", sep="\n\n")
    return int(tally.interrupted or bool(tally.failed))


if __name__ == "__main__":
    sys.exit(search())
