"""Lists the claims and faults that apply to an audited lock but were not tested."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import checker
from checker.claims.catalog import missing
from checker.claims.coverage import FAULT_KINDS
from checker.verdict import Verdict
from fencepost.runs.results.result_entry import Entry
from fencepost.scenario import Scenario, adapters, fault_plan
from fencepost.stored_results import results_of
from nemesis import kinds

_FAULT_NAMES = {
    "partitions": "network partitions",
    "kills": "server kills",
    "pauses": "server pauses",
    "stops": "graceful server restarts",
    "links": "slow or lossy links",
    "clocks": "server clock faults",
    "starvations": "resource starvation",
    "disks": "disk faults",
    "files": "damaged data files",
    "transfers": "leadership transfers",
    "members": "membership changes",
    "clients": "client faults",
}


def untested(scenarios: Sequence[Scenario], entries: Sequence[Entry]) -> list[str]:
    """Return the applicable claims that got no verdict in any run, and the fault groups that never took effect."""
    results = [results_of(entry.results) for entry in entries]
    decided = {
        name
        for one in results
        for name, claim in one.claims.items()
        if claim.verdict in (Verdict.VALID, Verdict.INVALID)
    }
    injected = {name for one in results for name, count in one.coverage.items() if count}
    claims = {claim for scenario in scenarios for claim in _claims(scenario)}
    faults = {group for scenario in scenarios for group in _fault_groups(scenario)}
    return [
        *(f"the claim {name}" for name in sorted(claims - decided)),
        *sorted(_FAULT_NAMES.get(group, group) for group in faults - injected),
    ]


def _claims(scenario: Scenario) -> list[str]:
    adapter, promises = adapters.for_scenario(scenario), adapters.promises(scenario) or checker.Promises()
    if adapter is not None:
        return [claim for claim in adapters.CLAIMS if adapters.why_inapplicable(claim, adapter, promises) is None]
    return [claim for claim in (*checker.DEFAULT_CLAIMS, *scenario.checks) if missing(claim, promises) is None]


def _fault_groups(scenario: Scenario) -> Iterator[str]:
    possible = {None, *fault_plan.capabilities(scenario)}
    for group, names in FAULT_KINDS.items():
        # Any server has a wall clock, even if its lease clock cannot be skewed.
        if any(kinds.needs(name, options) in possible for name in names for options in ({}, {"clock": "wall"})):
            yield group
