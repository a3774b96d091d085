"""Parses a scenario's `test` field, with which the file runs `fencepost test` on its library."""

from __future__ import annotations

import math
import re
from dataclasses import asdict, dataclass
from fnmatch import fnmatchcase
from typing import Any

from checker.claims.catalog import CATALOG
from checker.promise_list import Promise
from cluster.quantities import NS_PER_MS, format_duration
from fencepost.scenario import promise_cases, renamed_cases
from fencepost.scenario.syntax import value_parsers
from fencepost.scenario.syntax.yaml_document import Fields, InvalidValueError, Item, one_of
from nemesis.walk.move_names import A_MOVE, A_RACE, is_composed, is_move
from nemesis.walk.moves import MOVES

FIELDS = ("thorough", "lease", "only", "fork", "for", "search", "explore", "promises")
SEARCH_FIELDS = ("kinds", "nodes", "periods", "keep_going", "until", "skip", "races")
#: The scenario's fields that each case sets for itself.
GENERATED = ("time_limit", "workload", "nemesis", "recovery", "coverage", "nodes")
#: Short enough to wait for, and long enough for servers with a minimum, such as etcd.
LEASE_MS = 3_000
#: The steps after a takeover must fit into one lease, and many cases wait for one to expire.
LEASES_MS = range(2_000, 120_001)
A_LEASE = "a lease from 2s to 2m"
#: In less time a test only starts its server and records the lock's requests.
BUDGET_NS_MIN = 30 * 10**9
A_BUDGET = "at least 30s"
#: How long a search runs if nothing limits it.
SEARCH_NS = 180 * 10**9


@dataclass(frozen=True, slots=True)
class SearchSpec:
    """The options of a search on a cluster, which runs instead of the cases."""

    #: The kinds of fault; None for all that the cluster can get.
    kinds: tuple[str, ...] | None = None
    #: The size of a cluster of shipped servers; None for the usual one.
    nodes: int | None = None
    #: How many periods to run; None for as many as fit into the time.
    periods: int | None = None
    #: Whether it goes on after a bug.
    keep_going: bool = False
    #: The check whose violation a replay looks for. Other bugs do not end it.
    until: str | None = None
    #: The moves to leave out. A suite names those that show its known bugs.
    skip: tuple[str, ...] = ()
    #: The composed races that it runs again, and varies. A suite names the best of earlier nights.
    races: tuple[str, ...] = ()

    def to_dict(self) -> dict[str, Any]:
        kinds = None if self.kinds is None else list(self.kinds)
        moves = list(self.skip) or None, list(self.races) or None
        values = kinds, self.nodes, self.periods, self.keep_going, self.until, *moves
        return {name: value for name, value in zip(SEARCH_FIELDS, values, strict=True) if value is not None}


@dataclass(frozen=True, slots=True)
class ExploreSpec:
    """The options of the random sequences of actions with which `fuzz` goes on after a test's cases."""

    #: How many to run; None for as many as fit into the time.
    cases: int | None = None
    #: Whether it goes on after a bug.
    keep_going: bool = False

    def to_dict(self) -> dict[str, Any]:
        return {name: value for name, value in asdict(self).items() if value is not None}


@dataclass(frozen=True, slots=True)
class LockTestSpec:
    """The options of `fencepost test`.

    `only` selects cases by substrings or glob patterns of their names. `fork` allows Python clients to be forks of one
    process. With `budget_ns`, the test leaves out the cases that do not fit into that time.
    """

    thorough: bool = False
    lease_ms: int = LEASE_MS
    only: tuple[str, ...] = ()
    fork: bool = True
    budget_ns: int | None = None
    #: The cases that go ahead of the others: in a suite, those that showed its open findings.
    first: tuple[str, ...] = ()
    search: SearchSpec | None = None
    explore: ExploreSpec | None = None
    #: In a suite whose time is too short for the test: the cases of each earlier suite run, the oldest first.
    earlier: tuple[frozenset[str], ...] = ()
    #: The cases that a search skips, because its suite has just run them.
    done: frozenset[str] = frozenset()
    #: In a test that an audit has added: the promises whose cases run.
    promises: tuple[Promise, ...] = ()

    @property
    def usual_ns(self) -> int:
        """The estimated duration of the whole test, in ns, for a suite's time budget."""
        if self.search is not None or self.explore is not None:
            return self.budget_ns or SEARCH_NS
        return (600 if self.thorough else 60) * 10**9

    @property
    def limit_s(self) -> float:
        """The seconds that the test may take."""
        if self.budget_ns is not None:
            return self.budget_ns / 1e9
        endless = (self.search and self.search.periods is None) or (self.explore and self.explore.cases is None)
        return SEARCH_NS / 1e9 if endless else math.inf

    def selects(self, case: str) -> bool:
        if self.promises and not self.only:
            return promise_cases.is_always_run(case) or promise_cases.covers(self.promises, case)
        patterns = (spelling for pattern in self.only for spelling in renamed_cases.spellings(pattern))
        return not self.only or any(fnmatchcase(case.lower(), f"*{pattern}*") for pattern in patterns)

    def recency(self, case: str) -> int:
        """Return 0 for a case that no earlier suite run has reached, and a higher number the later it last ran."""
        return max((number for number, cases in enumerate(self.earlier, 1) if case in cases), default=0)

    def to_dict(self) -> dict[str, Any]:
        lease = format_duration(self.lease_ms * NS_PER_MS)
        budget = {} if self.budget_ns is None else {"for": format_duration(self.budget_ns)}
        if self.search is not None:
            return {"search": self.search.to_dict(), "lease": lease, "fork": self.fork, **budget}
        plain = {"thorough": self.thorough, "lease": lease, "only": list(self.only), "fork": self.fork, **budget}
        if self.promises:
            plain["promises"] = [promise.key for promise in self.promises]
        return plain if self.explore is None else {**plain, "explore": self.explore.to_dict()}


def default_lease_ms(min_lease_s: float | None) -> int:
    """Return the lease for a lock that declares this shortest one, unless the user asks for another."""
    return max(LEASE_MS, 1000 * math.ceil(min_lease_s or 0))


def request_slug(request: str) -> str:
    """Return a request as it stands in the names of cases: `EVAL-627b-2` for `EVAL 627b #2`."""
    return re.sub(r"\W+", "-", request).strip("-")


def read(item: Item) -> LockTestSpec:
    if not item.is_mapping():
        return LockTestSpec(thorough=one_of(("standard", "thorough"))(item) == "thorough")
    return of_fields(item.fields(FIELDS))


def of_fields(fields: Fields) -> LockTestSpec:
    return LockTestSpec(
        fields.get("thorough", Item.boolean, False),
        fields.get("lease", _lease_ms, LEASE_MS),
        fields.get("only", lambda names: names.each("names of cases", value_parsers.text("part of a case's name")), ()),
        fields.get("fork", Item.boolean, True),
        fields.get("for", _budget_ns, None),
        search=fields.get("search", _search, None),
        explore=fields.get("explore", _explore, None),
        promises=fields.get("promises", lambda keys: keys.each("promises", _promise), ()),
    )


def _promise(item: Item) -> Promise:
    by_key = {promise.key: promise for promise in Promise}
    return by_key[one_of(tuple(by_key))(item)]


def _explore(item: Item) -> ExploreSpec:
    fields = item.fields(("cases", "keep_going"))
    return ExploreSpec(
        fields.get("cases", lambda number: number.integer(1, value_parsers.COUNT_MAX), None),
        fields.get("keep_going", Item.boolean, False),
    )


def _search(item: Item) -> SearchSpec:
    fields = item.fields(SEARCH_FIELDS)
    return SearchSpec(
        fields.get("kinds", lambda names: names.each("faults", one_of(tuple(MOVES))), None),
        fields.get("nodes", lambda number: number.integer(2, value_parsers.COUNT_MAX), None),
        fields.get("periods", lambda number: number.integer(1, value_parsers.COUNT_MAX), None),
        fields.get("keep_going", Item.boolean, False),
        fields.get("until", one_of(tuple(CATALOG)), None),
        fields.get("skip", read_moves, ()),
        fields.get("races", lambda races: races.each("races", _race), ()),
    )


def read_moves(item: Item) -> tuple[str, ...]:
    return item.each("moves", _move)


def _move(item: Item) -> str:
    if not is_move(move := item.text(A_MOVE)):
        raise InvalidValueError(item.found(), A_MOVE)
    return move


def _race(item: Item) -> str:
    if not is_composed(race := item.text(A_RACE)):
        raise InvalidValueError(item.found(), A_RACE)
    return race


def _budget_ns(item: Item) -> int:
    if (budget_ns := value_parsers.duration_ns(item)) < BUDGET_NS_MIN:
        raise InvalidValueError(item.found(), A_BUDGET)
    return budget_ns


def _lease_ms(item: Item) -> int:
    if (lease_ms := value_parsers.lease_ms(item)) not in LEASES_MS:
        raise InvalidValueError(item.found(), A_LEASE)
    return lease_ms
