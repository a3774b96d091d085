"""Puts a claim's counts into words, for the claims tables of the terminal and the report."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Mapping

from checker.claims.catalog import CATALOG, EXCLUSION
from checker.verdict import ClaimResult

_FIELD = re.compile(r"\{(\w+)( [^}]+)?\}")


def exempted_overlaps(claims: Mapping[str, ClaimResult]) -> Counter[str]:
    """Return how often a lock had too many holders without breaking its promises, by reason."""
    return sum((Counter(claims[name].exempted) for name in EXCLUSION if name in claims), Counter())


def exempt_outage(claims: Mapping[str, ClaimResult]) -> Iterator[str]:
    """Yield the longest outage that a fault exempts, since the pass of its check reads as if there was none."""
    if outages := [one for result in claims.values() for one in result.exempt_outages]:
        longest = max(outages, key=lambda one: one.last_s - one.first_s)
        more = f"; the longest of {len(outages):,} exempt outages" if len(outages) > 1 else ""
        yield f"{longest.message}, which a fault may explain: {longest.fault}{more}"


def describe(claim: str, result: ClaimResult) -> str:
    """Return what was judged, such as "17 leases; the latest ended 0.2 s late". It is empty if nothing was."""
    judged = result.numbers.get("grants", 0) if result.judged is None else result.judged
    numbers = {**result.numbers, "judged": judged}

    def filled(field: re.Match[str]) -> str:
        number, noun = numbers.get(field[1], 0), field[2]
        return f"{number:,}".removesuffix(".0") + (noun + "s" * (number != 1) if noun else "")

    phrases = CATALOG[claim].counts if claim in CATALOG else ("{judged case}",)
    return "; ".join(_FIELD.sub(filled, one) for one in phrases if numbers.get(_FIELD.findall(one)[0][0]))
