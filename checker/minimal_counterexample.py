"""Minimises a non-linearizable history to a few operations that fail for the same reason.

They belong to one key, or to several keys that are each linearizable but fit no common token order.

The sub-history must fail because of the original defect, not because something was removed. So it keeps the *helpers*,
the operations that could explain those that remain: the acquire of each token that they name; every grant that could
explain why the lock was seen held; and every acquire of unknown outcome, if such an observation or a token without a
known acquire needs explaining. Removing any other operation only relaxes the constraints.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from itertools import chain

import msgspec

from checker.claims import linearizable
from checker.events import Event
from checker.explain.linearizability_cycles import shows_token
from checker.grouping import grouped
from checker.history import OPEN, History, Operation
from checker.lock import cross_grant_constraints as together
from checker.lock.sweep import decide
from checker.options import Options
from checker.unknown_outcomes import settle
from checker.verdict import Finding, Results

#: The budget for one finding, in operations examined: about two seconds. The result may then not be minimal.
EFFORT_MAX = 2_000_000


#: Longer histories are minimised only on request.
OPERATIONS_MAX_FOR_PARTS = 20_000

#: The kinds of finding that have no key because they span several.
_OF_SEVERAL_KEYS = ("duplicate", "no-moment-left")

#: The field of a finding's data that holds the sub-history.
SUB_HISTORY = "sub_history"


def with_parts(results: Results, history: History, options: Options) -> Results:
    """Return the results with `sub_history`, a list of invoke positions, added to each finding of `linearizable`.

    Findings about gaps in consecutive tokens get none, because removing operations creates gaps.
    """
    claim = results.claims.get(linearizable.CLAIM)
    if claim is None or not claim.findings:
        return results
    judged = judged_history(history, options)
    found = tuple(_with_part(finding, judged) for finding in claim.findings)
    return replace(results, claims={**results.claims, linearizable.CLAIM: replace(claim, findings=found)})


def _with_part(finding: Finding, history: History) -> Finding:
    named = [cited.index for cited in finding.operations]
    if finding.key is not None:
        part = smallest(history.by_key.get(finding.key, ()), named)
    elif finding.data.get("kind") in _OF_SEVERAL_KEYS:
        part = smallest(history.operations, named, several_keys=True)
    else:
        part = None
    if part is None:
        return finding
    return replace(finding, data={**finding.data, SUB_HISTORY: [operation.index for operation in part]})


def judged_history(history: History, options: Options) -> History:
    """Return the history as `linearizable` sees it, with unknown outcomes resolved from the nodes' log if possible."""
    return settle(history, options.evidence).history if options.settle and options.evidence is not None else history


def smallest(
    operations: Sequence[Operation], cited: Sequence[int], *, several_keys: bool = False
) -> list[Operation] | None:
    """Return a minimal non-linearizable subset of the operations; None if they are linearizable.

    The search starts from the invoke positions in `cited`. The operations belong to one key or, with `several_keys`, to
    keys that share one token order.
    """
    refused, complete = (_refused_together, _with_helpers_of_each) if several_keys else (_refused, _with_helpers)
    named = set(cited)
    cited_ones = [one for one in operations if one.index in named]
    last = max((one.end if one.end < OPEN else one.index for one in cited_ones), default=OPEN)
    # The cited operations may fail only together with the earlier ones, or with all of them.
    for first in (cited_ones, [one for one in operations if one.index < last], operations):
        kept = complete(operations, first)
        if kept and refused(kept):
            return reduced(kept, refused, complete)
    return None


def _refused(operations: Sequence[Operation]) -> bool:
    return decide(operations) is not None


def _refused_together(operations: Sequence[Operation]) -> bool:
    return isinstance(together.decide(_by_key(operations)), together.Violation)


def _by_key(operations: Sequence[Operation]) -> dict[str, list[Operation]]:
    by_key = grouped(operations, lambda one: one.key)
    return dict(sorted(by_key.items()))


def reduced(
    kept: list[Operation],
    refused: Callable[[Sequence[Operation]], bool],
    complete: Callable[[Sequence[Operation], Sequence[Operation]], list[Operation]],
) -> list[Operation]:
    """Shrink `kept` by removing ever smaller blocks of operations, as long as the rest is still `refused`."""
    effort = 0
    size = max(1, len(kept) // 2)
    while True:
        place, smaller = 0, False
        while place < len(kept):
            fewer = complete(kept, kept[:place] + kept[place + size :])
            effort += len(kept)
            if effort > EFFORT_MAX:
                return kept
            if len(fewer) < len(kept) and refused(fewer):
                kept, smaller = fewer, True
            else:
                place += size
        if size == 1 and not smaller:
            return kept
        size = max(1, size // 2)


def _with_helpers_of_each(operations: Sequence[Operation], kept: Sequence[Operation]) -> list[Operation]:
    """Return `kept` plus the operations that could explain its results, in invocation order.

    Each key is handled separately, because a grant of one key explains nothing on another.
    """
    kept_of = _by_key(kept)
    found = [one for key, of_key in _by_key(operations).items() for one in _with_helpers(of_key, kept_of.get(key, ()))]
    return sorted(found, key=lambda one: one.index)


def _with_helpers(operations: Sequence[Operation], kept: Sequence[Operation]) -> list[Operation]:
    """Return `kept` plus the `operations` that could explain its results, such as its acquires, in invocation order."""
    indices = {one.index for one in kept}
    shown = {one.token for one in kept if one.outcome == "ok"}
    saw_held = [one for one in kept if one.f == "acquire" and one.outcome == "fail" and one.error == "held"]
    least: int | None = None
    if saw_held:
        # Tokens below one that was shown before the first of these refusals began had already ended.
        begins = min(one.index for one in saw_held)
        before = [one for one in operations if shows_token(one) and one.token is not None and one.end <= begins]
        witness = max(before, key=lambda one: one.token or 0, default=None)
        if witness is not None:
            indices.add(witness.index)
            shown.add(witness.token)
            least = witness.token
    ends = max((one.end for one in saw_held), default=-1)
    owned = {one.token for one in operations if one.f == "acquire" and one.outcome == "ok"}
    ownerless = [one for one in kept if shows_token(one) and one.token is not None and one.token not in owned]
    last = max((one.end for one in (*saw_held, *ownerless)), default=-1)

    def helps(one: Operation) -> bool:
        if one.f != "acquire" or one.outcome == "fail":
            return False
        if one.outcome == "info":
            return one.index < last
        return one.token in shown or (one.index < ends and (least is None or (one.token or 0) >= least))

    return [one for one in operations if one.index in indices or helps(one)]


def of_finding(finding: Finding, history: History) -> list[Event]:
    """Return the finding's sub-history as a standalone history; empty if it has none."""
    named = set(finding.data.get(SUB_HISTORY, ()))
    operations = history.operations if finding.key is None else history.by_key.get(finding.key, ())
    return list(events([one for one in operations if one.index in named]))


def events(operations: Sequence[Operation]) -> Iterator[Event]:
    """Yield the operations as a standalone history.

    An operation whose outcome was resolved from the nodes' log completes where it is known to have taken effect.
    """
    written = chain.from_iterable(_placed(one) for one in operations)
    for index, (_, _, event) in enumerate(sorted(written, key=lambda placed: placed[:2])):
        yield msgspec.structs.replace(event, index=index)


def _placed(one: Operation) -> Iterator[tuple[int, int, Event]]:
    yield one.index, 1, one.invoke
    if one.completion is not None:
        # A settled completion precedes the event by which it is known.
        yield one.completion.index, 1 if one.settled is None else 0, one.completion
