"""Derives coverage for guided fuzzing from the clients' calls in a history.

It complements coverage of the nodes, which cannot show that a client abandoned a call, that a lease expired while its
client still used the lock, or which argument values clients sent.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator

from checker.history import Event
from cluster.places.sim.coverage_ids import Fact, Family, edges, magnitude
from cluster.quantities import NS_PER_MS
from fencepost.scenario import Scenario
from workloads.similar_keys import ALIKE

#: Errors that reflect the state of the lock rather than of the service.
_LOCK_REFUSALS = ("held", "not-held")


def call_edges(events: Iterable[Event], plan: Scenario) -> Iterator[int]:
    """Yield integer coverage features for the clients' calls, which guide the fuzzer like code coverage edges.

    Each identifies a call's outcome together with one circumstance, such as its lease length or the contention.
    """
    facts: list[Fact] = []
    served: Counter[Fact] = Counter()
    begun: dict[object, Event] = {}
    on_key: Counter[str] = Counter()
    last: dict[str, Fact] = {}
    for event in events:
        key = event.key
        if not isinstance(key, str):
            continue
        if event.type == "invoke":
            begun[event.process] = event
            on_key[key] += 1
        elif (call := begun.pop(event.process, None)) is not None:
            on_key[key] -= 1
            # The text after a colon has names and numbers, which vary.
            end = event.f, event.type, (event.error or "").partition(":")[0], _number(event, "token") > 0
            facts += [end, ("after", *end[:2], *last.get(key, ()))]
            last[key] = end[:2]
            served[*end[:2], end[3], event.error in _LOCK_REFUSALS] += 1
            if lease_ms := _number(call, "lease_ms"):
                outlasted = event.time - call.time >= lease_ms * NS_PER_MS
                facts.append(("lease", event.type, end[3], magnitude(lease_ms), outlasted))
                facts.append(("rivals", event.type, magnitude(on_key[key]), bool(plan.nemesis)))
                if event.type == "ok":
                    facts.append(("key", magnitude(len(key)), key.isascii(), key.islower()))
    yield from edges(Family.CALL, Counter(facts))
    for setting in _unusual(plan):
        yield from edges(Family.SETTING, {(setting, *fact): times for fact, times in served.items()})


def _unusual(plan: Scenario) -> list[str]:
    """Return the names of the edge-case settings that the scenario enables.

    They count as coverage because a correct service's history does not reveal them.
    """
    spec, odd = plan.workload, plan.simulation
    settings = {
        "alike": spec.names == ALIKE, "left": spec.left, "shared": spec.shared > 1, "wait": spec.wait_ms,
        "overrun": spec.overrun, "late": odd.late, "batch": odd.batch_ms, "chunk": odd.chunk_bytes,
    }  # fmt: skip
    return [name for name, on in settings.items() if on]


def _number(event: Event, name: str) -> int:
    number = event.value.get(name) if isinstance(event.value, dict) else None
    return number if isinstance(number, int) else 0
