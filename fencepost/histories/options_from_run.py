"""Takes the claims and options for a check from a run directory."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from msgspec import structs

from cluster import systems
from cluster.registry import UnknownNameError
from fencepost.exits import UserError
from fencepost.histories.check_options import Request
from fencepost.run_folder import RunFolder
from fencepost.runs.results import analysis, node_evidence
from fencepost.runs.results.outcome import cut_short
from fencepost.scenario import Scenario, ScenarioError, read


def with_run_options(request: Request, claims: Sequence[str] | None, *, own_error: bool, settle: bool) -> Request:
    """Return `request` with the history, claims and options of the run directory `request.path`. Raises UserError.

    `claims`, if given, replace the run's claims. With `own_error`, the request's clock error replaces the run's. If
    `settle` is False, the nodes' logs are not used to resolve operations of unknown outcome.
    """
    folder = RunFolder(request.path)
    scenario, why = _scenario_of(folder), cut_short(folder)
    request = structs.replace(request, path=folder.history, cut_short=why)
    if scenario is None:
        return request
    spans = request.options.tokens_span_keys or _spans_keys(scenario, folder)
    warnings: tuple[str, ...] = ()
    if spans is None:
        warnings = (
            f"it is unknown whether the tokens of {scenario.system} increase across keys, so fencing is checked per "
            "key (use --tokens-span-keys if they do)",
        )
    found = node_evidence.read(folder.path)
    options = analysis.options(scenario, spans is True, found)
    if own_error:
        options = replace(options, clock_error=request.options.clock_error)
    if not settle:
        options = replace(options, settle=False)
    wanted = claims or analysis.claims(scenario, found)
    return structs.replace(request, claims=wanted, options=options, scenario=scenario, warnings=warnings)


def _scenario_of(folder: RunFolder) -> Scenario | None:
    """Return the run's scenario, which need not be runnable on this machine."""
    for file in (folder.scenario, folder.repro):
        if file.exists():
            try:
                return read(file)
            except ScenarioError as problem:
                raise UserError(
                    f"the run's scenario cannot be read; check {folder.history} directly instead:\n{problem}"
                ) from problem
    return None


def _spans_keys(scenario: Scenario, folder: RunFolder) -> bool | None:
    """Return whether the system's tokens increase over all keys, or None if that is unknown."""
    system = folder.recorded().get("system")
    recorded = system.get("tokens_span_keys") if isinstance(system, dict) else None
    if isinstance(recorded, bool):
        return recorded
    try:
        return systems.create(scenario.system, scenario.mutant).tokens_span_keys
    except UnknownNameError:
        return None
