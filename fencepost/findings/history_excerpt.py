"""Extracts the part of a history that is stored with a finding.

The cited operations alone are not enough: other operations determine when a lease began or a hold ended. So the excerpt
is a prefix of the key's history, and it is used only if checking it gives the same violation.
"""

from __future__ import annotations

import contextlib
import shutil
from collections.abc import Iterator, Sequence

import msgspec

import checker
from checker.history import NEMESIS, Event, HistoryError
from fencepost.basics.exits import UserError
from fencepost.basics.run_folder import ORIGIN, RunFolder
from fencepost.results.entries import explanation
from fencepost.results.entries.explanation import Explanation
from fencepost.runs.analysis import node_evidence
from fencepost.runs.analysis.stored_run import StoredRun
from fencepost.runs.provenance import source_files
from fencepost.scenario import ScenarioError


def write(
    run: RunFolder, events: Sequence[Event], violation: checker.Finding, told: Explanation, target: RunFolder
) -> None:
    """Write an excerpt of the run's history to `target`. Raises OSError.

    Checking the excerpt must give the same `violation`, which `told` explains. If no excerpt does, copy the whole
    history and the nodes' logs.
    """
    with contextlib.suppress(HistoryError, ScenarioError, UserError):
        stored = StoredRun(run)
        rules = stored.planned_rules
        for part in _candidates(events, told):
            results = stored.judge(checker.History.of(part), rules)
            for _, again in explanation.worst_first(results, told.claim):
                if _essence(again) == _essence(violation):
                    target.history.write_bytes(msgspec.json.Encoder().encode_lines(part))
                    return
    shutil.copyfile(run.history, target.history)
    for pattern in (f"*/{node_evidence.APPLIED}", node_evidence.FAILURES, ORIGIN):
        source_files.copy(run.path.glob(f"nodes/{pattern}"), run.path, target.path)


def _essence(violation: checker.Finding) -> tuple[object, ...]:
    """Return what a violation says, without the indexes that an excerpt changes."""
    calls = [(call.process, call.f, call.invoked_s, call.completed_s) for call in violation.operations]
    return violation.headline, calls, [fault.id for fault in violation.faults]


def _candidates(events: Sequence[Event], told: Explanation) -> Iterator[list[Event]]:
    cited = set(told.cited)
    keys = {event.key for event in events if event.index in cited}
    related = [event for event in events if event.process == NEMESIS or event.key in keys]
    for part in (_begun_by(related, told.end), related):
        yield [msgspec.structs.replace(event, index=index) for index, event in enumerate(part)]


def _begun_by(events: Sequence[Event], end_ns: int) -> Iterator[Event]:
    """Yield the history's prefix that extends past `end_ns` and completes every call invoked by `end_ns`."""
    pending: set[int | str] = set()
    for event in events:
        yield event
        if event.type != "invoke":
            pending.discard(event.process)
        elif event.time <= end_ns:
            pending.add(event.process)
        if event.time > end_ns and not pending:
            return
