"""Lists what a run's faults have exempted, for `fencepost explain`."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator

from checker.faults.rules import explained
from checker.verdict import Excused, Results


def lines(results: Results, claim: str | None = None) -> Iterator[str]:
    """Yield the first exemption of each check, rule and fault, with the number of the others."""
    alike: defaultdict[tuple[str, str, str], list[Excused]] = defaultdict(list)
    for name, result in results.claims.items():
        for one in (*result.excused, *result.exempt_outages) if claim in (None, name) else ():
            alike[name, one.rule or one.limit, one.fault].append(one)
    for (name, rule, fault), (first, *others) in alike.items():
        key = "" if first.key is None or repr(first.key) in first.message else f"key {first.key!r}, "
        more = f", and {len(others):,} more" if others else ""
        yield f"Exempt: {name}: {first.message} ({key}{first.first_s:.1f} s to {first.last_s:.1f} s){more}"
        yield f"  Rule:  {explained(rule)}"
        if fault:
            yield f"  Fault: {fault}"
