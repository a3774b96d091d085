"""Draws a random workload, with faults of single servers, clients and messages, for a client library.

Libraries run in real time and mostly wait. So runs are short and parallel, and each seed must cover a lot in about a
minute:

- Every run pauses the server for longer than the clients' timeout, which exposes the most bugs: clients time out and
  retry, and the resumed server executes both requests. The other faults rotate with the seed, so that a few seeds cover
  every kind. If all faults were chosen at random, half of the runs would expose no bug.
- A quiet period follows each fault, and a longer one follows the last, so that a fault's after-effects can be judged.
- Workloads rotate too, because each masks some bugs. With long leases, a few clients that overrun their leases keep all
  keys for the whole run, so no fault hits an acquire or release. With short leases, whatever a long fault leaves behind
  expires before it is judged.
"""

from __future__ import annotations

import random
from dataclasses import dataclass, replace

from checker.claims import guarded_resource
from cluster.quantities import NS_PER_MS
from fencepost.scenario import Expectation, Scenario, adapters
from nemesis.kinds import CLIENT_KILL, CLIENT_PAUSE, DROPS, HOLDS, KILL, LOSE_REPLY, PAUSE
from nemesis.spec import FaultSpec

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
        faults.append(FaultSpec(kind, target=target, at_ns=at_ms * NS_PER_MS, for_ns=lasts_ms * NS_PER_MS))
        at_ms += lasts_ms
    if scenario.system != "files":  # file locks send no requests
        for place in range(ROTATING_FAULTS_PER_RUN):
            at_ms += draws.randint(*QUIET_MS)
            kind = ANY_MESSAGE[(seed + 2 * place) % len(ANY_MESSAGE)]
            lasts_ms = draws.randint(*LONG_PAUSE[1]) if kind in HOLDS else 1_000
            nth = (("nth", draws.randint(1, 3)),)
            faults.append(FaultSpec(kind, "all", at_ns=at_ms * NS_PER_MS, for_ns=lasts_ms * NS_PER_MS, options=nth))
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
    drawn = replace(scenario, time_limit_ns=(at_ms + CALM_MS) * NS_PER_MS, workload=workload, nemesis=tuple(faults))
    return without_expectations(drawn, seed)


def shortened(drawn: Scenario, limit_ns: int) -> Scenario:
    """Return a variant without the faults that take it past `limit_ns`. It keeps one, and outlasts its lease."""
    while drawn.time_limit_ns > limit_ns and len(drawn.nemesis) > 1:
        faults = drawn.nemesis[:-1]
        end_ns = (faults[-1].at_ns or 0) + faults[-1].for_ns + CALM_MS * NS_PER_MS
        if end_ns <= drawn.workload.lease_ms * NS_PER_MS:
            break
        drawn = replace(drawn, nemesis=faults, time_limit_ns=end_ns)
    return drawn


def without_expectations(scenario: Scenario, seed: int) -> Scenario:
    """Return the scenario with this seed, its library's usual checks, and nothing that was meant for its own faults."""
    usual = scenario.checks if scenario.path is None else adapters.defaults(scenario.library, scenario.path).checks
    checks = tuple(claim for claim in usual if claim != guarded_resource.CLAIM)  # no client writes to the resource
    coverage = scenario.waived_coverage()
    return replace(scenario, seed=seed, checks=checks, coverage=coverage, expect=Expectation(), test=None)
