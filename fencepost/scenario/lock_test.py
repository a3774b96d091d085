"""Parses a scenario's `test` field, with which the file runs `fencepost test` on its library."""

from __future__ import annotations

from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Any

from cluster.quantities import NS_PER_MS, format_duration
from fencepost.scenario.syntax import value_parsers
from fencepost.scenario.syntax.yaml_document import InvalidValueError, Item, one_of

FIELDS = ("thorough", "lease", "only", "fork")
#: The scenario's fields that each case sets for itself.
GENERATED = ("time_limit", "workload", "nemesis", "recovery", "coverage", "nodes")
#: Short enough to wait for, and long enough for servers with a minimum, such as etcd.
LEASE_MS = 3_000
#: The steps after a takeover must fit into one lease, and many cases wait for one to expire.
LEASES_MS = range(2_000, 120_001)
A_LEASE = "a lease from 2s to 2m"


@dataclass(frozen=True, slots=True)
class LockTestSpec:
    """The options of `fencepost test`.

    `only` selects cases by substrings or glob patterns of their names. `fork` allows Python clients to be forks of one
    process.
    """

    thorough: bool = False
    lease_ms: int = LEASE_MS
    only: tuple[str, ...] = ()
    fork: bool = True

    @property
    def usual_ns(self) -> int:
        """The estimated duration of the whole test, in ns, for a suite's time budget."""
        return (600 if self.thorough else 60) * 10**9

    def selects(self, case: str) -> bool:
        return not self.only or any(fnmatchcase(case.lower(), f"*{pattern.lower()}*") for pattern in self.only)

    def to_dict(self) -> dict[str, Any]:
        lease = format_duration(self.lease_ms * NS_PER_MS)
        return {"thorough": self.thorough, "lease": lease, "only": list(self.only), "fork": self.fork}


def read(item: Item) -> LockTestSpec:
    if not item.is_mapping():
        return LockTestSpec(thorough=one_of(("standard", "thorough"))(item) == "thorough")
    fields = item.fields(FIELDS)
    return LockTestSpec(
        fields.get("thorough", Item.boolean, False),
        fields.get("lease", _lease_ms, LEASE_MS),
        fields.get("only", lambda names: names.each("names of cases", value_parsers.text("part of a case's name")), ()),
        fields.get("fork", Item.boolean, True),
    )


def _lease_ms(item: Item) -> int:
    if (lease_ms := value_parsers.lease_ms(item)) not in LEASES_MS:
        raise InvalidValueError(item.found(), A_LEASE)
    return lease_ms
