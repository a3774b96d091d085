"""Fuzzes client libraries with random workloads and faults instead of scripted steps.

Libraries run in real time and mostly wait. So runs are short and parallel, and each seed must cover a lot in about a
minute:

- Every run pauses the server for longer than the clients' timeout, which exposes the most bugs: clients time out and
  retry, and the resumed server executes both requests. The other faults rotate with the seed, so that a few seeds cover
  every kind. If all faults were chosen at random, half of the runs would expose no bug.
- A quiet period follows each fault, and a longer one follows the last, so that a fault's after-effects can be judged.
- Workloads rotate too, because each masks some bugs. With long leases, a few clients that overrun their leases keep all
  keys for the whole run, so no fault hits an acquire or release. With short leases, whatever a long fault leaves behind
  expires before it is judged.
- Timed faults rarely fall between two requests, so every few seeds run combined cases of `fencepost test` instead.
"""

from __future__ import annotations

import random
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from checker.claims import guarded_resource
from checker.verdict import COVERAGE, Verdict
from cluster.plurals import counted
from fencepost.locktest.cases import combined_cases
from fencepost.runs.results.outcome import Status
from fencepost.runs.results.result_entry import Entry
from fencepost.scenario import Expectation, Scenario, adapters
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.suite_file import SuiteEntry
from fencepost.scenario.workload import LIBRARY_PLACEHOLDER
from fencepost.search.coverage_gaps import RunGaps
from fencepost.search.fuzz import JobResult, Tally
from fencepost.suites import local_workers
from fencepost.suites.planning import Job
from nemesis.kinds import CLIENT_KILL, CLIENT_PAUSE, DROPS, HOLDS, KILL, LOSE_REPLY, PAUSE
from nemesis.spec import FaultSpec

MS = 1_000_000

#: Fault kinds and their duration ranges in ms. Redis clients time out after 5 s.
LONG_PAUSE = (PAUSE, (6_000, 7_000))
ROTATING_FAULTS = (
    (LOSE_REPLY, (1_000, 2_000)),
    (CLIENT_PAUSE, (500, 8_000)),
    (KILL, (500, 1_500)),
    (PAUSE, (500, 2_000)),
    (CLIENT_KILL, (500, 4_000)),
    (KILL, (3_000, 8_000)),
)
#: The faults that can hit any request; not every request can get an error reply.
ANY_MESSAGE = (*DROPS, *HOLDS)
#: One seed in this many runs a slice of the combined cases.
COMBINED_EVERY = 7
#: The number of rotating faults per run.
ROTATING_FAULTS_PER_RUN = 2
QUIET_MS = (3_000, 5_000)
#: The quiet time after the last fault.
CALM_MS = 12_000


@dataclass(frozen=True, slots=True)
class Profile:
    """One of the workload profiles that library fuzzing rotates through.

    `overrun` is the fraction of holders that keep working after their lease expires. `calm_ms` delays the first fault,
    because waits that overlap a fault are not judged.
    """

    lease_ms: int
    keys: int
    hold_ms: tuple[int, int]
    wait_ms: int
    overrun: float = 0.0
    calm_ms: int = 0


#: Faults hit free keys and in-flight acquires and releases, and all clients notice a blocked key.
SHORT_HOLDS = Profile(30_000, 4, (50, 600), 4_000)
#: Locks are renewed, or lost while held. The half second exposes libraries that round leases.
LONG_HOLDS = Profile(4_500, 2, (10, 4_000), 10_000, overrun=0.4, calm_ms=15_000)
#: Waits outlast the connection timeouts, and waiters get overtaken.
LONG_WAITS = Profile(20_000, 1, (1_000, 6_000), 10_000, calm_ms=20_000)
PROFILES = (SHORT_HOLDS, LONG_HOLDS, SHORT_HOLDS, LONG_WAITS, SHORT_HOLDS)


def variant(scenario: Scenario, seed: int) -> Scenario:
    """Return the seed's variant: the scenario's library and server with a random workload and faults.

    The same seed gives the same variant on every machine.
    """
    draws = random.Random(f"{seed}/libraries/{scenario.library}")
    promises = adapters.promises(scenario)
    lease = "ends" if promises is None else promises.lease
    # A lock that never expires would stay held after its client is killed.
    cards = [card for card in ROTATING_FAULTS if lease != "never" or card[0] != CLIENT_KILL]
    hand = [cards[(ROTATING_FAULTS_PER_RUN * seed + place) % len(cards)] for place in range(ROTATING_FAULTS_PER_RUN)]
    work = PROFILES[seed % len(PROFILES)]
    # Pauses come first: a kill leaves calls of unknown outcome, after which less can be judged about a key.
    beyond_lease = (CLIENT_PAUSE, (work.lease_ms + 1_000, work.lease_ms + 2_000))
    hand = [LONG_PAUSE, beyond_lease if work.overrun else LONG_PAUSE, *hand]
    faults, at_ms = [], work.calm_ms
    for kind, (least, most) in hand:
        at_ms += draws.randint(*QUIET_MS)
        lasts_ms = draws.randint(least, most)
        target = "holder" if kind == CLIENT_PAUSE and work.overrun else "one"
        faults.append(FaultSpec(kind, target=target, at_ns=at_ms * MS, for_ns=lasts_ms * MS))
        at_ms += lasts_ms
    if scenario.system != "files":  # file locks send no requests
        for place in range(ROTATING_FAULTS_PER_RUN):
            at_ms += draws.randint(*QUIET_MS)
            kind = ANY_MESSAGE[(seed + 2 * place) % len(ANY_MESSAGE)]
            lasts_ms = draws.randint(*LONG_PAUSE[1]) if kind in HOLDS else 1_000
            nth = (("nth", draws.randint(1, 3)),)
            faults.append(FaultSpec(kind, "all", at_ns=at_ms * MS, for_ns=lasts_ms * MS, options=nth))
            at_ms += lasts_ms
    workload = replace(
        scenario.workload,
        kind="read-write" if promises is not None and promises.shared else "worker",
        clients=4,
        keys=work.keys,
        rate=draws.choice((8.0, 16.0)),
        lease_ms=work.lease_ms,
        hold_ms=work.hold_ms,
        wait_ms=work.wait_ms,
        overrun=work.overrun,
        reads=0.0,
        steps=None,
    )
    usual = scenario.checks if scenario.path is None else adapters.defaults(scenario.library, scenario.path).checks
    return replace(
        scenario,
        seed=seed,
        time_limit_ns=(at_ms + CALM_MS) * MS,
        workload=workload,
        nemesis=tuple(faults),
        checks=tuple(
            claim for claim in usual if claim != guarded_resource.CLAIM
        ),  # workers do not write to the resource
        coverage=scenario.waived_coverage(),
        expect=Expectation(),
        test=None,
    )


def combinations(scenario: Scenario, seed: int) -> Scenario:
    """Return a `fencepost test` of the scenario's library that runs only its combined cases, with the seed's slice."""
    spec = replace(scenario.test or LockTestSpec(), only=(combined_cases.PREFIX,))
    workload = replace(LIBRARY_PLACEHOLDER, asks=scenario.workload.asks)
    drawn = variant(scenario, seed)
    return replace(drawn, workload=workload, nemesis=(), coverage={}, time_limit_ns=spec.usual_ns, test=spec)


@dataclass(frozen=True, slots=True)
class GeneratedEntry(SuiteEntry):
    """A suite entry that holds a generated scenario instead of a file."""

    plan: Scenario | None = None

    def load(self) -> Scenario:
        assert self.plan is not None
        return self.plan


class Search:
    """A fuzzing search over library scenarios, which runs every scenario with each seed in turn.

    It stops after `for_s` seconds or, unless `keep_going` is set, at the first violation or failure. Runs that have
    already started are allowed to finish.
    """

    def __init__(
        self, scenarios: Sequence[Scenario], seeds: Iterable[int], *, keep_going: bool, for_s: float | None
    ) -> None:
        self.tally = Tally()
        self._number = 0
        self._plans = ((scenario, seed) for seed in seeds for scenario in scenarios)
        self._keep_going = keep_going
        self._for_s = for_s

    def next(self, spent_s: float) -> Job | None:
        found = bool(self.tally.found or self.tally.failed)
        if (found and not self._keep_going) or (self._for_s is not None and spent_s >= self._for_s):
            return None
        scenario, seed = next(self._plans, (None, 0))
        if scenario is None:
            return None
        testable = scenario.place == "local" or scenario.deployment is not None
        plan = (combinations if testable and (seed + 1) % COMBINED_EVERY == 0 else variant)(scenario, seed)
        self._number += 1
        return Job(self._number, seed, GeneratedEntry(scenario.path or Path(scenario.name), plan=plan))

    def run(self, jobs: int, store: Path, on_result: Callable[[JobResult, Path | None], object]) -> Tally:
        """Run `jobs` scenarios in parallel, passing each result and its run directory to `on_result`."""
        began = time.monotonic()

        def ended(job: Job, entry: Entry) -> None:
            ran = _ran(job, entry)
            self.tally.add(ran, twice=False)
            on_result(ran, entry.folder)

        self.tally.interrupted = local_workers.run(self, jobs, store, lambda: time.monotonic() - began, ended)
        self.tally.seconds = time.monotonic() - began
        return self.tally

    def describe(self) -> str:
        """Summarize the search in one line."""
        tally = self.tally
        failed = f", {len(tally.failed)} failed" if tally.failed else ""
        failed += f", {tally.undecided} without a verdict" if tally.undecided else ""
        return f"{counted(tally.runs, 'run')} in {tally.seconds:.0f} s: {len(tally.found)} with a violation{failed}"


def _ran(job: Job, entry: Entry) -> JobResult:
    claims = (entry.results or {}).get("claims", {})
    violated = tuple(name for name, claim in claims.items() if claim["verdict"] == Verdict.INVALID)
    verdict = str(Verdict.worst(Verdict(claim["verdict"]) for name, claim in claims.items() if name != COVERAGE))
    gaps = RunGaps.of(entry.name, entry.results) if claims else None
    failure = entry.message if entry.status in (Status.HARNESS, Status.BAD_FILE, Status.NOT_RUN) else None
    return JobResult(entry.name, job.place, violated, verdict, 0.0, {}, entry.message, failure, gaps=gaps)
