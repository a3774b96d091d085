"""Generates long histories of a correct three-node lock service under steady load and frequent faults."""

from __future__ import annotations

import random
from collections.abc import Iterator

from checker import Event, Options
from checker.options import Plan
from checker.promises import EVERYTHING, Promises

MS = 1_000_000
NODES = ("n1", "n2", "n3")
CLIENTS = 6
LEASE_MS = 4_000
FAULT_EVERY_MS = 2_500

CLAIMS = ("mutual-exclusion", "fencing", "available", "told", "answers", "timely", "errors", "progress")
#: Each takes another path through the exemptions.
LOCKS = {
    "lease": Promises(tokens="all-keys", survives=EVERYTHING),
    "volatile": Promises(tokens="none", survives=()),
    "session": Promises(lease="session", survives=EVERYTHING, session_timeout_s=LEASE_MS / 1000),
}


def options(lock: str) -> Options:
    return Options(promises=LOCKS[lock], plan=Plan(clients=CLIENTS), nodes=len(NODES))


def events(faults: int, calls_per_fault: int, fresh: float, seed: int = 0) -> list[Event]:
    """Return a history in which the share `fresh` of the acquires use a new key, and the rest compete for five."""
    draws = random.Random(seed)
    lines = [_nemesis(0, "phase", name="main", clients=CLIENTS, nodes=len(NODES))]
    outages = []
    for number in range(faults):
        start = (number * FAULT_EVERY_MS + 200) * MS
        outages.append((draws.choice(NODES), start, start + draws.choice((200, 500, 1_500)) * MS))
        lines += _fault(number, draws.choice(("kill", "pause", "partition")), *outages[-1])
    lines += _calls(outages, calls_per_fault, fresh, draws)
    return [Event(index, *line) for index, line in enumerate(sorted(lines, key=lambda line: line[0]))]


def _nemesis(time: int, f: str, **value: object) -> tuple:
    return time, "nemesis", "info", f, None, value


def _fault(number: int, kind: str, node: str, start: int, end: int) -> Iterator[tuple]:
    others = [other for other in NODES if other != node]
    detail = {"cuts": [[node, other] for other in others]} if kind == "partition" else {}
    for time, action in ((start, "inject"), (start + MS, "injected"), (end - MS, "heal"), (end, "healed")):
        yield _nemesis(time, kind, fault=f"f{number}", action=action, targets=[node], detail=detail, evidence="seen")
    yield _nemesis(start + 100 * MS, "leader", node=others[0], term=number)
    yield _nemesis(end + 100 * MS, "answers-again", node=node, ms=(end - start) // MS)
    yield _nemesis(end + 200 * MS, "busy", ms=20)


def _calls(outages: list[tuple], calls_per_fault: int, fresh: float, draws: random.Random) -> Iterator[tuple]:
    step = FAULT_EVERY_MS * MS // calls_per_fault
    processes = list(range(CLIENTS))
    grants: dict[int, tuple[str, int]] = {}
    held_until: dict[str, int] = {}
    for number in range(len(outages) * calls_per_fault):
        time, client = number * step, number % CLIENTS
        process, node = processes[client], NODES[client % len(NODES)]
        if client in grants:
            key, token = grants.pop(client)
            f, value = "release", {"token": token}
        else:
            key = f"fresh{number}" if draws.random() < fresh else f"k{draws.randrange(5)}"
            f, value = "acquire", {"lease_ms": LEASE_MS, "wait_ms": 0}
        yield time, process, "invoke", f, key, value, None, node
        ended = time + step // 2
        out, start, end = outages[number // calls_per_fault]
        if node == out and start <= time <= end:
            processes[client] += CLIENTS
            yield ended, process, "info", f, key, None, "raised ConnectionError", node
        elif f == "release":
            held_until[key] = 0
            yield ended, process, "ok", f, key, None, None, node
        elif held_until.get(key, 0) > time:
            yield ended, process, "fail", f, key, None, "held", node
        else:
            grants[client] = key, number + 1
            held_until[key] = ended + LEASE_MS * MS
            yield ended, process, "ok", f, key, {"token": number + 1}, None, node
