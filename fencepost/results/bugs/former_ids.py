"""FROZEN: the signatures under which earlier releases filed a violation.

Users' accepted files and stored findings have these IDs, so no rule here may change, however today's signatures do.
Only add to it, when a release gives a violation another ID. The rules that need a test's runs are in
`locktest.judging.former_ids`, and `tests/compatibility` checks both against what the releases stored.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from itertools import combinations
from typing import Any

from checker.claims.catalog import EXCLUSION, of_family
from checker.claims.claim import Family
from checker.severity import is_safety
from cluster.redaction import formerly_masked
from cluster.wire.fallback_decoder import UNLABELLED
from fencepost.results.bugs.signature import TEST_FAILURE, Signature
from nemesis.kinds import RANDOM

#: The labels of the file operations that earlier releases did not see start with these.
_UNSEEN = ("fcntl ", "getlk ", "fstat ", "access ", "chmod ", "getxattr ", "setxattr ", "removexattr ")


def ids(signatures: Iterable[Signature]) -> list[str]:
    """Return the IDs of the signatures, each followed by its ID from before signatures included the library."""
    return list(dict.fromkeys(one.id for old in signatures for one in (old, replace(old, library=""))))


def with_masked_names(signatures: Iterable[Signature]) -> list[Signature]:
    """Return the other signatures that these had in the release that masked a name which contained a password."""
    pairs = (
        (now, replace(now, system=formerly_masked(now.system), library=formerly_masked(now.library)))
        for now in signatures
    )
    return [then for now, then in pairs if then != now]


def with_fewer_faults(signatures: Iterable[Signature]) -> list[Signature]:
    """Return the signatures that once included these: the same violation under any subset of its faults."""
    return [
        replace(signature, faults=fewer)
        for signature in signatures
        for count in range(len(signature.faults) + 1)
        for fewer in combinations(signature.faults, count)
    ]


def of_whole_run(results: Mapping[str, Any], system: str, library: str) -> list[Signature]:
    """Return the signatures that a whole run was filed under.

    They are that of the main violation and, if that is one of too many holders, that of the first liveness violation.
    """
    main = Signature.of(results, system, library)
    if main is None:
        return []
    stuck = {name: claim for name, claim in results["claims"].items() if name in of_family(Family.LIVENESS)}
    second = Signature.of({"claims": stuck}, system, library) if main.claim in EXCLUSION else None
    return [main] if second is None else [main, second]


def of_violation(own: Signature, whole_run: list[Signature]) -> tuple[tuple[Signature, ...], Signature]:
    """Return the signatures that still cover a violation with the broad signature `own`, and the one of its run."""
    run = whole_run[-1] if own.claim in of_family(Family.LIVENESS) else whole_run[0]
    # Accepting a bug that needs no fault must not accept one that does.
    run_covers = run != own and (bool(run.faults) or not own.faults)
    return ((own, run) if run_covers else (own,)), run


def of_cases(claim: str, whole_runs: Iterable[list[Signature]], *, faultless: bool) -> list[Signature]:
    """Return the signatures of a test's failure from when each of its cases was filed as a run."""
    filed = {one for signatures in whole_runs for one in signatures if one.claim == claim or one is signatures[0]}
    # Accepting a bug that needs a fault must not accept one that needs none, nor the reverse.
    without_faults = {one for one in filed if not one.faults}
    with_faults = filed - without_faults
    fitting = with_faults if with_faults and not faultless else without_faults
    return sorted(fitting, key=lambda one: (one.claim != claim, one.id))


def of_search(broad: Signature, diagnoses: Iterable[str]) -> list[Signature]:
    """Return the signatures of a search's safety violation from when they had its check, and not what it needs.

    A suite added the diagnosis if a bug with another one had the ID already.
    """
    return [broad, *(replace(broad, situation=f"{broad.situation}, {name}") for name in diagnoses if name)]


def covers(stored: Signature, former: Signature) -> bool:
    """Return whether a finding that an earlier release stored took in the violations with the signature `former`."""
    # A search's first finding about safety took in all others, with or without a fault.
    of_search = (stored.kind, stored.faults) == (TEST_FAILURE, (RANDOM,))
    if of_search and is_safety(stored.claim) and is_safety(former.claim):
        former = replace(former, claim=stored.claim)
    return stored.covers(former)


def request_as_seen(request: str, system: str) -> str:
    """Return the labels of requests as they were in the releases that read no TLS, and saw fewer file operations."""
    if request and system == "kubernetes":
        return UNLABELLED
    seen = [label for label in request.split(" and ") if not label.startswith(_UNSEEN)]
    return " and ".join(seen) if seen else request
