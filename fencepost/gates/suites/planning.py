"""Decides which run of a suite comes next, and when the suite ends.

Without a time budget, each entry runs once, in order. With one, the important work comes first:

1. Entries with an open finding. A test starts with the case that showed it, and so does a library's search in its
   turn. A `fuzz` entry with a run for each seed repeats the seed that showed one, if that leaves time for the tests.
2. Tests. Each gets a share of the time that the other scenarios leave, and runs the most valuable cases that fit.
3. The other scenarios, once each.
4. The search: `fuzz` entries, and then repeats with fresh seeds in proportion to the weights, while a run still fits.
   A test is not repeated if a `fuzz` entry searches its adapter. One search lasts up to half an hour. Repeats wait
   until every test has ended once.

A search starts only when the tests of its adapter have ended, and skips the cases that the suite has run. So two
searches of one library never overlap; those of a cluster may. A test that did not fit into earlier suite runs starts
with the cases that those left out (`case_ledger`).

A `fuzz` entry is for the time that is left, so the suite is complete without it if a test has run. All choices are
drawn from the suite's seed.
"""

from __future__ import annotations

import random
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass, fields, replace
from functools import cache
from typing import NamedTuple

from fencepost.basics.exits import UserError
from fencepost.campaigns.locktest import seeded_runs
from fencepost.gates.suites.case_ledger import CaseLedger
from fencepost.gates.suites.race_ledger import RaceLedger
from fencepost.results.lock_test import LockTestResult
from fencepost.scenario import Scenario, ScenarioError, lock_test
from fencepost.scenario.suite_file import SuiteEntry, variants
from fencepost.scenario.syntax.value_parsers import SEED_MAX

#: The initial estimate of a run's time beyond its time limit, for starting, stopping and checking.
OVERHEAD_S = 6.0
#: The weight multiplier for recently failing scenarios.
RED_WEIGHT = 4
#: The longest search, and so the most that `--resume` has to repeat.
SEARCH_S_MAX = 1800


@dataclass(frozen=True, slots=True)
class Job:
    """The `number`-th run of a suite. `place` is the zero-based index of its scenario in the suite's list."""

    number: int
    place: int
    entry: SuiteEntry
    #: The seconds within which a second attempt would have to end.
    left_s: float = float("inf")

    def shares_servers(self) -> bool:
        """Return whether the run uses running servers or SSH hosts, which a concurrent run may need too."""
        try:
            scenario = self.entry.load()
        except ScenarioError:
            return False
        return bool(scenario.servers) or scenario.on_hosts


@dataclass(frozen=True, slots=True)
class GeneratedEntry(SuiteEntry):
    """A suite entry that holds a generated scenario instead of a file."""

    plan: Scenario | None = None

    def load(self) -> Scenario:
        assert self.plan is not None
        return self.plan


class _Outline(NamedTuple):
    """What the plan needs of an entry. `usual_s` is 0 for an invalid file, which fails immediately."""

    name: str
    usual_s: float
    library: str | None = None
    is_test: bool = False
    #: Whether it is a search that runs for as long as it is given.
    is_continuous: bool = False
    #: The settings besides the library on which the result of a case depends.
    conditions: Hashable = None
    searches_cluster: bool = False
    is_simulated: bool = False


class Plan:
    """Hands out a suite's runs until none is left or the time budget is spent.

    `red` has the names of recently failing scenarios, and `examples` their failing runs or cases. `shard` (i, n)
    selects every n-th entry starting with the i-th, counting from 1. `width` is the number of parallel runs.
    """

    def __init__(
        self,
        entries: Sequence[SuiteEntry],
        *,
        seed: int,
        budget_s: float | None = None,
        shard: tuple[int, int] = (1, 1),
        red: Collection[str] = (),
        examples: Mapping[str, Sequence[Scenario]] | None = None,
        width: int = 1,
        ledger: CaseLedger | None = None,
        races: RaceLedger | None = None,
    ) -> None:
        number, shards = shard
        self._entries = {place: one for place, one in enumerate(entries) if place % shards == number - 1}
        self._variants = variants(entries)
        self.budget_s, self._width = budget_s, width
        self._seed = f"{seed}/{number}"
        self._ledger = ledger
        self._races = races
        outline = cache(_outline)  # read each file once, however many seeds it has
        self._outlines = {place: outline(replace(one, seed=None)) for place, one in self._entries.items()}
        self._expected_s = {place: one.usual_s for place, one in self._outlines.items()}
        self._red = self._where(lambda one: one.name in red)
        self._tests = self._where(lambda one: one.is_test)
        self._searches = {place for place, one in self._entries.items() if one.fuzz}
        self._continuous = self._where(lambda one: one.is_continuous)
        self._library_searches = self._where(lambda one: one.is_continuous and not one.searches_cluster)
        known = examples if examples and budget_s is not None else {}
        self._examples = {place: known[one.name] for place, one in self._outlines.items() if known.get(one.name)}
        self._overhead_s = OVERHEAD_S
        self._runs: Counter[int] = Counter()
        self._running: Counter[int] = Counter()
        #: The cases that the suite has run, by library and conditions.
        self._done: defaultdict[Hashable, frozenset[str]] = defaultdict(frozenset)
        self._count = 0
        #: The seconds that repeats must leave at the end, for reducing new bugs.
        self.kept_s = 0.0
        #: By scenario: the moves that its searches leave out.
        self.known_moves: Mapping[str, set[str]] = {}
        #: The budget that a verdict needs, once a test has ended without one for lack of time.
        self.needs_minutes = 0
        self._first = list(self._entries)
        self._repeated = self._repeatable()
        if budget_s is not None:
            self._first.sort(key=self._rank)

    def _where(self, applies: Callable[[_Outline], bool]) -> set[int]:
        return {place for place, one in self._outlines.items() if applies(one)}

    def _repeatable(self) -> list[int]:
        searched = {self._outlines[place].library for place in self._searches}
        return sorted(self._where(lambda one: not (one.is_test and one.library in searched)))

    @property
    def size(self) -> int:
        """The number of entries in this shard."""
        return len(self._entries)

    @property
    def left(self) -> Sequence[SuiteEntry]:
        """The entries that have not run yet."""
        return tuple(self._entries[place] for place in self._first)

    def least_s(self) -> float:
        """Return the seconds without which the entries that a verdict needs cannot all start."""
        return self._total_s(self._least_s)

    def usual_s(self) -> float:
        """Return the seconds that those entries usually take."""
        return max(self.least_s(), self._total_s(self._needs_s))

    def _total_s(self, seconds_of: Callable[[int], float]) -> float:
        needed = [place for place in self._first if not (self._tests and place in self._searches)]
        # A simulation takes far less than its time limit.
        real_s = sum(seconds_of(place) for place in needed if not self._outlines[place].is_simulated)
        return max([real_s / self._width, *map(seconds_of, needed)])

    def variant(self, place: int) -> str:
        """Return the overrides that tell an entry from the others of its file."""
        return self._variants.get(place, "")

    def missed(self) -> Iterator[tuple[int, SuiteEntry, float]]:
        """Yield each entry without which the suite is incomplete, with its index and the seconds that it needs."""
        tested = self.budget_s is not None and any(self._runs[place] for place in self._tests)
        for place in self._first:
            if not (tested and place in self._searches and self._expected_s[place]):
                yield place, self._entries[place], self._least_s(place)

    def notes(self) -> list[str]:
        """Return a note if the time was too short for a verdict, or else for each search that it left out."""
        if self.needs_minutes:
            return [f"the time was too short for a verdict; use --for {self.needs_minutes}m"]
        missed = {place for place, *_ in self.missed()}
        return [
            f"no time was left to search {test[0]}; one run needs about {self._needs_s(place):.0f} s more"
            for place in self._first
            if place not in missed and (test := self._entries[place].test)
        ]

    def skip(self, number: int, place: int) -> None:
        """Mark run `number`, of the entry at index `place`, as done or started, so that it is not handed out again."""
        if place in self._first:
            self._first.remove(place)
        self._runs[place] += 1
        self._count = max(self._count, number)

    def left_s(self, spent_s: float) -> float:
        return float("inf") if self.budget_s is None else self.budget_s - spent_s

    def next(self, spent_s: float) -> Job | None:
        """Return the next job, given that the suite has run for `spent_s` seconds.

        Return None if no job is left, or none fits into the remaining time budget.
        """
        left_s = self.left_s(spent_s)
        ready = (place for place in self._first if not self._must_wait(place))
        fitting = next((place for place in ready if self._fits(place, left_s)), None)
        if fitting is not None:
            return self._job(fitting, self._seeded(fitting), left_s)
        if self.budget_s is None or self._first or self._is_testing():
            return None
        left_s -= self.kept_s
        free = (place for place in self._repeated if not self._must_wait(place))
        again = [place for place in free if self._needs_s(place) <= left_s and self._expected_s[place]]
        if not again:
            return None
        draws = self._draws()
        place = min(again, key=lambda one: (self._runs[one] / self._weight(one), draws.random()))
        return self._job(place, replace(self._entries[place], seed=draws.randint(0, SEED_MAX)), left_s)

    def _is_testing(self) -> bool:
        """Return whether the first run of a test is under way. A repeat beside it would take the CPU from its cases."""
        return any(self._running[place] and self._runs[place] == 1 for place in self._tests)

    def _must_wait(self, place: int) -> bool:
        """Return whether the entry is a search that would repeat the cases of a run that has not ended."""
        if place not in self._continuous:
            return False
        running = {one for one in self._tests | self._library_searches if self._running[one]}
        unfinished = running | self._tests.intersection(self._first)
        return any(self._outlines[one].library == self._outlines[place].library for one in unfinished)

    def _seeded(self, place: int) -> SuiteEntry:
        """Return the entry for its first run. A search gets a seed, or each night would begin with the same run."""
        entry = self._entries[place]
        if not entry.fuzz or entry.seed is not None:
            return entry
        draws = self._draws()
        failed = None if place in self._continuous else self._examples.get(place)
        return replace(entry, seed=draws.choice(failed).seed if failed else draws.randint(0, SEED_MAX))

    def tested(self, place: int, test: LockTestResult, *, resumed: bool = False) -> None:
        """Note the cases that a run of the entry has had. The ledger already has those of a `resumed` suite."""
        if place not in self._outlines:  # the suite was resumed with other entries
            return
        self._done[self._lock(place)] |= {case.name for case in test.cases}
        if self._ledger is not None and not resumed:
            self._ledger.add(self._title(place), test)
        if self._races is not None and not resumed:
            self._races.add(self._title(place), test)

    def _lock(self, place: int) -> Hashable:
        return self._outlines[place].library, self._outlines[place].conditions

    def _title(self, place: int) -> str:
        return ", ".join(filter(None, (self._outlines[place].name, self.variant(place))))

    def took(self, job: Job, seconds: float) -> None:
        """Note the end of a run. Unless it was simulated, it improves the estimate of a run's overhead."""
        self._running[job.place] -= 1
        has_fixed_length = job.place not in self._tests | self._continuous
        if self._expected_s[job.place] and job.entry.place != "sim" and has_fixed_length:
            self._overhead_s = 0.7 * self._overhead_s + 0.3 * max(0.0, seconds - self._expected_s[job.place])

    def _draws(self) -> random.Random:
        # Seed each draw separately, so that a resumed suite makes the same choices.
        return random.Random(f"{self._seed}/{self._count}")

    def _weight(self, place: int) -> int:
        return self._entries[place].weight * (RED_WEIGHT if place in self._red else 1)

    def _needs_s(self, place: int) -> float:
        return self._expected_s[place] + self._overhead_s

    def _least_s(self, place: int) -> float:
        # After a test, a search that is too short would only make the suite incomplete.
        can_be_cut = place in (self._tests or self._continuous)
        return lock_test.BUDGET_NS_MIN / 1e9 + self._overhead_s if can_be_cut else self._needs_s(place)

    def _rank(self, place: int) -> tuple[bool, bool, bool]:
        """Return the sort key of an entry's first run."""
        has_finding = place in (self._examples if place in self._searches else self._red)
        if place in self._continuous:  # it would take the time of the others
            has_finding = False
        return not has_finding, place in self._searches, place not in self._tests

    def _fits(self, place: int, left_s: float) -> bool:
        """Return whether an entry's first run fits. A search may not take the time that a test needs."""
        tests = (one for one in self._first if one in self._tests and place in self._searches)
        return self._least_s(place) + sum(map(self._needs_s, tests)) / self._width <= left_s

    def _share_s(self, place: int, left_s: float) -> float:
        """Return the time for a test: its part of what the scenarios that have yet to run leave to the tests."""
        waiting = [one for one in self._first if one != place and one not in self._searches]
        scenarios_s = sum(self._needs_s(one) for one in waiting if one not in self._tests)
        tests_s = sum(self._needs_s(one) for one in waiting if one in self._tests)
        part = min(1.0, self._needs_s(place) * self._width / (self._needs_s(place) + tests_s))
        # The other scenarios may take at most half of the time from the tests.
        share_s = max(left_s - scenarios_s / self._width, left_s / 2) * part
        return max(share_s, self._least_s(place)) - self._overhead_s

    def _search_s(self, place: int, left_s: float) -> float:
        """Return the time for a continuous search: its part of what is left, by weight."""
        part = min(1.0, self._width * self._weight(place) / sum(map(self._weight, self._repeated)))
        return min(SEARCH_S_MAX, left_s, max(left_s * part, self._needs_s(place))) - self._overhead_s

    def _job(self, place: int, entry: SuiteEntry, left_s: float) -> Job:
        first = tuple(case.name for case in self._examples.get(place, ()))
        if place in self._tests and self.budget_s is not None:
            entry = replace(entry, budget_ns=round(self._share_s(place, left_s)) * 10**9, first=first)
        elif place in self._continuous and self.budget_s is not None:
            entry = replace(entry, budget_ns=round(self._search_s(place, left_s)) * 10**9, first=first)
        if self._ledger is not None and place in self._tests | self._continuous:
            entry = replace(entry, earlier=self._ledger.earlier(self._title(place)))
        if place in self._continuous:
            entry = replace(entry, done=self._done[self._lock(place)])
        self.skip(self._count + 1, place)
        self._running[place] += 1
        races = () if self._races is None else self._races.best(self._title(place))
        return Job(self._count, place, _drawn(entry, self.known_moves, races) if entry.fuzz else entry)


def _drawn(one: SuiteEntry, known_moves: Mapping[str, set[str]], races: tuple[str, ...]) -> SuiteEntry:
    """Return a `fuzz` entry with the run for its seed. An invalid one is left to fail when it runs."""
    try:
        if seeded_runs.is_searched_whole(scenario := one.load()):
            # A known bug must not end the night's search for new ones.
            skip = tuple(sorted(known_moves.get(scenario.name, ())))
            spec = lock_test.SearchSpec(keep_going=True, skip=skip, races=races)
            plan = seeded_runs.search(scenario, one.seed or 0, one.budget_ns, spec)
        else:
            plan = seeded_runs.draw(scenario, one.seed or 0)
    except (ScenarioError, UserError):
        return one
    return GeneratedEntry(**{field.name: getattr(one, field.name) for field in fields(one)}, plan=plan)


def _outline(one: SuiteEntry) -> _Outline:
    try:
        scenario = one.load()
    except ScenarioError:
        return _Outline(one.name, 0.0)
    usual_s = (scenario.time_limit_ns if one.fuzz else scenario.usual_ns) / 1e9
    is_test = scenario.test is not None and not one.fuzz
    is_continuous = one.fuzz and seeded_runs.is_searched_whole(scenario)
    lease_ms = scenario.test and scenario.test.lease_ms
    servers = scenario.system, scenario.server_version, scenario.place, scenario.nodes, repr(scenario.deployment)
    conditions = scenario.version, scenario.python, lease_ms, servers
    searches_cluster = is_continuous and seeded_runs.searches_cluster(scenario)
    return _Outline(
        scenario.name,
        usual_s,
        scenario.library,
        is_test,
        is_continuous,
        conditions,
        searches_cluster,
        scenario.place == "sim",
    )
