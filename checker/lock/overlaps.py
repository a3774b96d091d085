"""Finds the overlapping grants of one key: definite overlaps with the precedence graph, the rest with a sweep."""

from __future__ import annotations

from collections.abc import Sequence

from checker.lock import precedence
from checker.lock.grant_intervals import LeaseTerms, by_time, by_token
from checker.lock.token_order_exclusion import Hold, Overlap, Undecided, in_order
from checker.lock.tokenless_exclusion import in_any_order
from checker.operations import Operation

#: A key with more grants is left to the sweep, which needs a fraction of the graph's time and memory.
GRAPH_GRANTS_MAX = 10_000


def find_overlaps(
    operations: Sequence[Operation], terms: LeaseTerms, *, ordered: bool = True, prefilter: bool = False
) -> list[Overlap] | Undecided:
    """Return the overlaps among the grants of one key.

    Set `ordered` if the lock promises increasing tokens. With `prefilter`, the graph is built only if the faster sweep
    finds an overlap; the result is the same.
    """
    if not granted_again(operations):
        return []
    holds, by_tokens = _holds(operations, terms, ordered)
    if prefilter or len(holds) > GRAPH_GRANTS_MAX:
        swept = _sweep(holds, by_tokens)
        if not swept or len(holds) > GRAPH_GRANTS_MAX:
            return swept
    known = holds if by_tokens else precedence.reply_order(holds)
    definite = precedence.overlaps(operations, known)
    if len(known) == len(holds) and precedence.is_exact(holds):
        return definite
    swept = _sweep(holds, by_tokens)
    if isinstance(swept, Undecided):
        return definite or swept
    # Where both find an overlap, the sweep also knows how long the first holder had to wait.
    firsts, seconds = {clash.first for clash in swept}, {clash.second for clash in swept}
    return swept + [clash for clash in definite if clash.first not in firsts and clash.second not in seconds]


def granted_again(operations: Sequence[Operation]) -> bool:
    """Return whether a key's calls may show more than one grant. If not, nothing can overlap."""
    grants = [one for one in operations if one.f == "acquire" and one.outcome == "ok"]
    return len(grants) > 1 or len({one.token for one in operations if one.outcome == "ok"}) > 1


def succession(operations: Sequence[Operation], terms: LeaseTerms, *, ordered: bool = True) -> precedence.Succession:
    """Return the input for one key's precedence graph: its operations, and its grants in the order of granting.

    Grants whose place in that order is unknown are left out.
    """
    holds, by_tokens = _holds(operations, terms, ordered)
    return operations, holds if by_tokens else precedence.reply_order(holds)


def _holds(operations: Sequence[Operation], terms: LeaseTerms, ordered: bool) -> tuple[list[Hold], bool]:
    """Return a key's grants, and whether they are in token order. They are not if the tokens contradict real time."""
    if ordered:
        holds, consistent = by_token(operations, terms)
        if consistent:
            return holds, True
    return by_time(operations, terms), False


def _sweep(holds: Sequence[Hold], by_tokens: bool) -> list[Overlap] | Undecided:
    return list(in_order(holds)) if by_tokens else in_any_order(holds)
