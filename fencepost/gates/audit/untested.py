"""Lists the claims and faults that apply to an audited lock but were not tested."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import checker
from checker.claims.catalog import missing
from checker.claims.coverage import FAULT_KINDS
from checker.faults.traits import GROUPS
from checker.verdict import Verdict
from fencepost.basics import vocabulary
from fencepost.gates.audit.fault_table import FaultTable
from fencepost.gates.audit.scope import has_cluster
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.scenario import Scenario, adapters, fault_plan
from nemesis import kinds

#: Kinds that do the same to a client, and differ only in whether they are aimed at it or at its server.
_ALIKE = [{name, kind.alike} for name, kind in kinds.KINDS.items() if kind.alike is not None]


def in_no_run(scenarios: Sequence[Scenario], entries: Sequence[SuiteRun], table: FaultTable) -> list[str]:
    """Return the applicable claims that got no verdict in any run, and the faults that never took effect.

    A group of faults is named as a whole if none of its kinds took effect.
    """
    return [*_undecided_checks(scenarios, entries), *_missed_faults(scenarios, table)]


def _undecided_checks(scenarios: Sequence[Scenario], entries: Sequence[SuiteRun]) -> list[str]:
    checked = (item for entry in entries for item in entry.checked.claims.items())
    decided = {name for name, claim in checked if claim.verdict in (Verdict.VALID, Verdict.INVALID)}
    claims = {claim for scenario in scenarios for claim in _claims(scenario)}
    return [f"the check {name}" for name in sorted(claims - decided)]


def _missed_faults(scenarios: Sequence[Scenario], table: FaultTable) -> list[str]:
    took_effect = {kind for row in table.rows.values() for kind in row.kinds}
    took_effect.update(*[alike for alike in _ALIKE if alike & took_effect])
    injected = {group for group, names in FAULT_KINDS.items() if took_effect.intersection(names)}
    faults = {one for scenario in scenarios for one in _faults(scenario)}
    missed = {kind for group, kind in faults if group in injected} - took_effect
    return [
        *sorted(GROUPS[group].title for group in {group for group, _ in faults} - injected),
        *(f"the fault {kind}" for kind in sorted(missed)),
    ]


def in_words(gap: str) -> str:
    """Return one of the statement's gaps for a reader who does not know the names of the checks."""
    claim = gap.removeprefix("the check ")
    return gap.removeprefix("the fault ") if claim == gap else f"the check {vocabulary.check_with_key(claim)}"


def _claims(scenario: Scenario) -> list[str]:
    adapter, promises = adapters.for_scenario(scenario), adapters.promises(scenario) or checker.Promises()
    if adapter is not None:
        return [claim for claim in adapters.CLAIMS if adapters.why_inapplicable(claim, adapter, promises) is None]
    return [claim for claim in (*checker.DEFAULT_CLAIMS, *scenario.checks) if missing(claim, promises) is None]


def _faults(scenario: Scenario) -> Iterator[tuple[str, str]]:
    """Yield the group and the kind of each fault that the scenario's place can inject."""
    possible = {None, *fault_plan.capabilities(scenario)}
    several = has_cluster(scenario) if scenario.test else scenario.nodes > 1
    for group, names in FAULT_KINDS.items():
        if GROUPS[group].needs_cluster and not several:
            continue
        for name in names:
            # Any server has a wall clock, even if its lease clock cannot be skewed.
            if any(kinds.needs(name, options) in possible for options in ({}, {"clock": "wall"})):
                yield group, name
