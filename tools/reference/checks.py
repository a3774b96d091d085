"""Lists the checker's claims, and the counters for which a scenario can set a minimum."""

from __future__ import annotations

from collections.abc import Iterator

from checker import CATALOG, NEVER_INVALID
from checker.claims.coverage import FAULT_KINDS, MINIMUM_KEYS
from tools.reference.markdown import code, table


def blocks() -> Iterator[str]:
    yield "# Checks"
    yield "Output uses the names. The keys are for a scenario's [`checks`](scenarios.md#checks), `--claims` and JSON."
    yield table(
        ("key", "name", "kind", "what a pass means"),
        (
            (code(name), one.title, "never fails" if name in NEVER_INVALID else one.severity, one.description)
            for name, one in CATALOG.items()
        ),
    )
    yield "## Counters"
    yield "A scenario's [`coverage`](scenarios.md#minimums) can set a minimum for each."
    yield table(
        ("name", "counts", "faults"),
        ((code(name), about, code(*sorted(FAULT_KINDS.get(name, ())))) for name, about in MINIMUM_KEYS.items()),
    )
