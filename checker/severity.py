"""Says how bad a result is. Every report leads with `headline`, so they all word it alike."""

from __future__ import annotations

from collections.abc import Iterable

from checker.claims import asserted
from checker.claims.catalog import CATALOG, EXCLUSION, OF_NODES, OF_ONE_CALL, rank
from checker.claims.claim import Family, Severity
from checker.faults import unseen_syncs
from checker.verdict import Finding, Results, Verdict


def severity_of(claim: str) -> Severity:
    """Return the claim's severity. An unknown name counts as safety, so that it is never overlooked."""
    return CATALOG[claim].severity if claim in CATALOG else Severity.SAFETY


def is_safety(claim: str) -> bool:
    return severity_of(claim) is Severity.SAFETY


def gravity(claim: str) -> int:
    """Return 3 for too many holders, 2 if the lock is otherwise unsafe, 1 if only an answer is, and otherwise 0.

    A known bug never covers a graver symptom of itself.
    """
    if not is_safety(claim):
        return 0
    if claim in EXCLUSION:
        return 3
    return 1 if claim in OF_ONE_CALL else 2


def worst_first(claim: str) -> tuple[bool, int]:
    """Return a sort key for listing violations: safety before availability, then in the order of explanation."""
    return not is_safety(claim), rank(claim)


def harm_of(problem: str | Finding) -> str:
    """Return what a violation means, given its claim's name or, more precisely, its finding."""
    claim = _claim(problem)
    if isinstance(problem, Finding) and problem.data.get("stale_token"):
        claim = "fencing"  # `mutual-exclusion` finds these, because it expects grants in token order
    return CATALOG[claim].harm if claim in CATALOG else f"{claim} is violated"


def headline(
    violated: Iterable[str | Finding],
    *,
    cases: int | None = None,
    undecided: Iterable[str] = (),
    noun: str = "safety violation",
) -> str:
    """Return one line on severity: "unsafe: two clients held the lock", or "no safety violation in 89 cases".

    `violated` has a finding or a claim's name for each reported problem. `cases` is the number of cases that were
    judged. `undecided` names the claims without a verdict; those about safety qualify "no safety violation". `noun` is
    what the further safety problems are counted as.
    """
    problems = sorted(violated, key=lambda one: worst_first(_claim(one)))
    unsafe = [one for one in problems if is_safety(_claim(one))]
    if unsafe:
        # A step may as well expect that the lock is available.
        label = "failed" if _claim(unsafe[0]) == asserted.CLAIM else "unsafe"
        parts = [f"{label}: {harm_of(unsafe[0])}"]
        if isinstance(unsafe[0], Finding):
            parts[0] = unseen_syncs.with_caveat(parts[0], unsafe[0])
        if len(unsafe) > 1:
            parts.append(_count(len(unsafe) - 1, f"more {noun}"))
    else:
        parts = ["no safety violation" + ("" if cases is None else f" in {_count(cases, 'case')}")]
        if open_claims := sorted(filter(is_safety, dict.fromkeys(undecided)), key=rank):
            parts[0] += f", but no verdict on {', '.join(open_claims)}"
    if len(problems) > len(unsafe):
        parts.append(_count(len(problems) - len(unsafe), "availability problem"))
    return "; ".join(parts)


def headline_of(results: Results) -> str:
    """Return the `headline` of one check. It does not call a lock safe if no safety claim was decided."""
    verdicts = {
        name: result.verdict
        for name, result in results.claims.items()
        if name not in CATALOG or CATALOG[name].family is not Family.INFORMATION
    }
    if not any(is_safety(name) and verdict in (Verdict.VALID, Verdict.INVALID) for name, verdict in verdicts.items()):
        problems = [_count(len(results.violated), "availability problem")] if results.violated else []
        return "; ".join(["no verdict on safety", *problems])
    violated = [
        next((one for one in results.claims[name].findings if one.verdict is Verdict.INVALID), None) or name
        for name in results.violated
    ]
    undecided = (name for name, one in verdicts.items() if one is Verdict.UNKNOWN)
    # One wrong answer can fail several checks.
    return headline(violated, undecided=undecided, noun="failed safety check")


def _claim(problem: str | Finding) -> str:
    return problem if isinstance(problem, str) else problem.claim


def _count(number: int, noun: str) -> str:
    return f"{number:,} {noun}{'s' * (number != 1)}"


def proves_itself(claim: str) -> bool:
    """Return whether one violation is proof. A slow machine or a broken harness may explain a late answer."""
    return is_safety(claim) or claim in OF_NODES
