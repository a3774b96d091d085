"""Takes the claims and options for a check from a run directory."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from msgspec import structs

from fencepost.basics.run_folder import RunFolder
from fencepost.gates.histories.check_options import Request
from fencepost.runs.results.stored_run import StoredRun


def with_run_options(request: Request, claims: Sequence[str] | None, *, own_error: bool, settle: bool) -> Request:
    """Return `request` with the history, claims and options of the run directory `request.path`. Raises UserError.

    `claims`, if given, replace the run's claims. With `own_error`, the request's clock error replaces the run's. If
    `settle` is False, the nodes' logs are not used to resolve operations of unknown outcome.
    """
    run = StoredRun(RunFolder(request.path))
    request = structs.replace(request, path=run.folder.history, cut_short=run.cut_short)
    if not run.has_rules:
        return request
    options = run.options
    warnings: tuple[str, ...] = ()
    if request.options.tokens_span_keys:
        options = replace(options, tokens_span_keys=True)
    elif run.tokens_span_keys is None:
        warnings = (
            f"it is unknown whether the tokens of {run.scenario.system} increase across keys, so fencing is checked "
            "per key (use --tokens-span-keys if they do)",
        )
    if own_error:
        options = replace(options, clock_error=request.options.clock_error)
    if not settle:
        options = replace(options, settle=False)
    return structs.replace(request, claims=claims or run.claims, options=options, run=run, warnings=warnings)
