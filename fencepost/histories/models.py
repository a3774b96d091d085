"""`fencepost check --model`: whether some order of the operations fits what an object does, by search."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import checker
from checker.formats import Format, detect, lint, read_file
from checker.formats.search_calls import calls, named_for
from checker.history import HistoryError, Operation
from checker.search import REENTRANT, Budget, Call, ModelError, create
from checker.search import check as search
from checker.settle import settle
from cluster import registry
from fencepost.exits import UserError
from fencepost.histories.external_formats import Reading

#: What finding out may take that another model fits.
ADVICE_S = 1.0


def demand(model: str, settings: Mapping[str, Any], seconds: float, megabytes: int) -> None:
    """Raises UserError where there is no such model, or the search may take next to nothing."""
    if registry.is_own(model):
        registry.look_in(Path.cwd())
    try:
        create(model, settings)
        Budget(seconds, megabytes)
    except ModelError as problem:
        raise UserError(str(problem)) from None


def check(path: Path, how: Reading, options: checker.Options) -> checker.Results:
    """Raises HistoryError."""
    assert how.model is not None
    started = time.perf_counter()
    records, odd = read_file(path, how.format)
    warnings = (*odd, *(suspicion.words() for suspicion in lint(records)))
    try:
        found = calls(records, independent=how.independent)
        if not found:
            raise HistoryError("none of its events is a client's operation: there is nothing to check")
        found = named_for(found, how.names, create(how.model, how.settings).functions or ())
        settled = _settled(path, found, options) if detect(path) is Format.JSONL else None
        return _searched(settled or found, how, warnings, started)
    except HistoryError as problem:
        raise HistoryError(problem.problem, line=problem.line, path=str(path)) from None
    except ModelError as problem:
        raise HistoryError(str(problem), path=str(path)) from None


def _settled(path: Path, found: Sequence[Call], options: checker.Options) -> list[Call] | None:
    """The calls of a run's history, of which some are settled from the nodes' log; None where it says nothing."""
    if options.evidence is None or not options.settle:
        return None
    after = {one.index: one for one in settle(checker.read(path), options.evidence).history.operations}
    return [_as_settled(call, after.get(call.start)) for call in found]


def _as_settled(call: Call, operation: Operation | None) -> Call:
    if call.outcome != "info" or operation is None or operation.outcome == "info":
        return call
    end = operation.end if operation.outcome == "ok" else call.end
    result = {"token": operation.token} if operation.outcome == "ok" else None
    return replace(call, outcome=operation.outcome, end=end, result=result, error=operation.error)


def _searched(found: Sequence[Call], how: Reading, warnings: tuple[str, ...], started: float) -> checker.Results:
    assert how.model is not None
    result = search(found, how.model, Budget(how.seconds, how.megabytes), how.settings)
    counted = Counter(call.outcome for call in found)
    outcomes = {name: counted[name] for name in ("ok", "fail", "info")}
    seconds = round(time.perf_counter() - started, 6)
    return checker.Results({"linearizable": result}, outcomes, {}, seconds, (*warnings, *_advice(found, result, how)))


def _advice(found: Sequence[Call], result: checker.ClaimResult, how: Reading) -> Iterator[str]:
    """Whether the lock is perhaps another one than the user named."""
    other = REENTRANT.get(how.model or "")
    if other is None or result.verdict is not checker.Verdict.INVALID:
        return
    budget = Budget(min(ADVICE_S, how.seconds), how.megabytes)
    if search(found, other, budget).verdict is checker.Verdict.VALID:
        yield f"the history fits a lock that its holder may take again: --model {other}"
