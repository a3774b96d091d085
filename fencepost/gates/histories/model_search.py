"""`fencepost check --model`: searches for an order of the operations that fits a model."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import checker
from checker.formats import Format, Names, Record, detect, key_and_client_inference, lint, read_file
from checker.formats.call_pairing import calls, named_for
from checker.history import HistoryError, Operation, paused_collector
from checker.search import REENTRANT, Budget, Call, ModelError, create
from checker.search import check as search
from checker.search.models import BLANK, MODELS
from checker.unknown_outcomes import settle
from cluster import registry
from fencepost.basics.exits import UserError
from fencepost.gates.histories.check_options import Reading

#: The time to spend on trying an alternative reading.
ADVICE_S = 1.0


def validate(model: str, settings: Mapping[str, Any], seconds: float, megabytes: int) -> None:
    """Raise UserError for an unknown model or an unusable budget."""
    if registry.is_own(model):
        registry.extend_import_path(Path.cwd())
    try:
        create(model, settings)
        Budget(seconds, megabytes)
    except ModelError as problem:
        raise UserError(str(problem)) from None


def check(path: Path, how: Reading, options: checker.Options) -> checker.Results:
    """Check a history against the model. Raises HistoryError."""
    assert how.model is not None
    started = time.perf_counter()
    try:
        found, warnings = _calls(path, how, how.model)
        settled = _settled(path, found, options) if detect(path) is Format.JSONL else None
        return _searched(settled or found, how, warnings, started)
    except HistoryError as problem:
        raise HistoryError(problem.problem, line=problem.line, path=str(path)) from None
    except ModelError as problem:
        raise HistoryError(str(problem), path=str(path)) from None


@paused_collector()
def _calls(path: Path, how: Reading, model: str) -> tuple[list[Call], tuple[str, ...]]:
    """Return the file's calls as the model names them, and warnings."""
    records, odd = read_file(path, how.format, how.layout)
    warnings = (*odd, *(suspicion.describe() for suspicion in lint(records)))
    keyed = model in MODELS and not how.independent and key_and_client_inference.has_keyed_values(records)
    if keyed:
        warnings += ("values were read as [key value] pairs, as with --independent",)
    read = key_and_client_inference.with_clients(records)
    if model in MODELS and model.endswith(("mutex", "lock", "semaphore")):
        read, guesses = key_and_client_inference.with_locks_in_values(read, how.names, tokens=model == "semaphore")
        warnings += tuple(guesses)
    if model in MODELS and "fenced" in model:
        read = [_with_fence(record, how.names) for record in read]
    found = calls(read, independent=how.independent or keyed)
    if not found:
        raise HistoryError("the history has no client operations, so there is nothing to check")
    return named_for(found, how.names, create(model, how.settings).functions or ()), warnings


def _with_fence(record: Record, names: Names) -> Record:
    """Return the record with its token moved into the value `{"fence": token}`, as the fencing-token models expect.

    Only successful operations that have a token are changed.
    """
    token = names.token_of(record.value)
    if token is None or names.token in record.fields:
        token = names.token_beside(record)
    if record.type != "ok" or token is None or isinstance(record.value, list | tuple):
        return record
    return replace(record, value={"fence": token})


def _settled(path: Path, found: Sequence[Call], options: checker.Options) -> list[Call] | None:
    """Return the calls with unknown outcomes resolved from the nodes' logs, or None if the logs are not used."""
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
    if result.verdict is checker.Verdict.VALID and not any(call.outcome == "ok" for call in found):
        message = "no operation succeeded, so the history shows nothing about the system"
        finding = checker.Finding("linearizable", checker.Verdict.UNKNOWN, message, data={"kind": "nothing-succeeded"})
        result = replace(result, verdict=checker.Verdict.UNKNOWN, findings=(finding,), judged=0)
    counted = Counter(call.outcome for call in found)
    outcomes = {name: counted[name] for name in ("ok", "fail", "info")}
    seconds = round(time.perf_counter() - started, 6)
    return checker.Results({"linearizable": result}, outcomes, {}, seconds, (*warnings, *_advice(found, result, how)))


def _may_see_initial_zero(found: Sequence[Call]) -> bool:
    """Return whether a call that starts before its register's first write has ended expects 0 or an empty value."""
    written: dict[Any, int] = {}
    for call in sorted(found, key=lambda call: call.start):
        if call.outcome == "fail" or call.start > written.get(call.key, call.start):
            continue
        if (
            call.f != "write"
            and (seen := call.value[0] if call.f == "cas" else call.result) is not None
            and seen in BLANK
        ):
            return True
        if call.f == "write" and call.outcome == "ok":
            written[call.key] = min(call.end, written.get(call.key, call.end))
    return False


def _advice(found: Sequence[Call], result: checker.ClaimResult, how: Reading) -> Iterator[str]:
    """Yield warnings where another initial value or model would change the verdict."""
    assert how.model is not None
    budget = Budget(min(ADVICE_S, how.seconds), how.megabytes)
    guessed = how.model in ("register", "cas-register") and "first" not in how.settings
    if guessed and result.verdict is checker.Verdict.VALID and _may_see_initial_zero(found):
        from_nil = search(found, how.model, budget, {**how.settings, "first": None}).verdict
        if from_nil is not checker.Verdict.VALID:
            effect = "is" if from_nil is checker.Verdict.INVALID else "may be"
            yield f"0 or an empty initial value was assumed; with --initial nil the history {effect} invalid"
    other = REENTRANT.get(how.model)
    if other is None or result.verdict is not checker.Verdict.INVALID:
        return
    if search(found, other, budget).verdict is checker.Verdict.VALID:
        yield f"the history is valid for a reentrant lock: try --model {other}"
