"""Puts a claim's counts into words, for the claims tables of the terminal and the report."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping

from checker.claims.catalog import EXCLUSION
from checker.verdict import ClaimResult

#: By claim: what it counts as `judged`, then remarks. `{name}` is one of its numbers, and `{name noun}` counts a noun.
#: A phrase is left out if its first number is zero or was not recorded.
PHRASES: Mapping[str, tuple[str, ...]] = {
    "linearizable": ("{judged call}", "{keys key}", "{unknown key} undecided"),
    "mutual-exclusion": ("{judged grant}",),
    "alone": ("{judged grant}", "{within_clock_error overlap} within the clocks' error"),
    "permits": ("{judged grant}",),
    "read-write": ("{judged grant}",),
    "fencing": ("the tokens of {judged grant}",),
    "resource": (
        "{guarded_writes guarded write}",
        "{stale_writes_refused stale write} refused",
        "{lost_updates update} lost in {unguarded_writes write} without a guard",
    ),
    "protects": ("{judged write}", "{by_holders_past_their_lease update} lost to holders past their lease"),
    "leases": ("{judged lease}", "the latest ended {latest_s} s late"),
    "ghosts": ("{judged key} after healing",),
    "agreement": ("{entries log record} on {nodes node}", "{comparisons comparison} of replicas"),
    "recovery": ("served again within {seconds} s of healing, of {seconds_max} s allowed", "{leader_changes election}"),
    "crashes": ("{judged exit}", "{expected} of them expected"),
    "progress": ("{judged call} in {judged_s} s with a connected majority",),
    "order": ("{judged waiter}",),
    "beliefs": ("{judged grant}", "{overlaps overlap} of beliefs, for {seconds} s in all"),
    "available": ("{judged acquire}", "{in_vain} of them failed or waited"),
    "told": ("{judged answer} to holders",),
    "answers": ("{judged answer}",),
    "timely": ("{judged acquire}", "the slowest overran its wait by {latest_s} s"),
    "asserted": ("{judged step}",),
    "logs": ("{judged line}",),
    "errors": ("{judged call}",),
}
_FIELD = re.compile(r"\{(\w+)( [^}]+)?\}")


def exempted_overlaps(claims: Mapping[str, ClaimResult]) -> Counter[str]:
    """Return how often a lock had too many holders without breaking its promises, by reason."""
    return sum((Counter(claims[name].exempted) for name in EXCLUSION if name in claims), Counter())


def describe(claim: str, result: ClaimResult) -> str:
    """Return what was judged, such as "17 leases; the latest ended 0.2 s late". It is empty if nothing was."""
    judged = result.numbers.get("grants", 0) if result.judged is None else result.judged
    numbers = {**result.numbers, "judged": judged}

    def filled(field: re.Match[str]) -> str:
        number, noun = numbers.get(field[1], 0), field[2]
        return f"{number:,}".removesuffix(".0") + (noun + "s" * (number != 1) if noun else "")

    phrases = PHRASES.get(claim, ("{judged case}",))
    return "; ".join(_FIELD.sub(filled, one) for one in phrases if numbers.get(_FIELD.findall(one)[0][0]))
