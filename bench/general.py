"""CPU time of the model search on registers, strings, queues and locks, compared with a plain depth-first search.

python -m bench.general [--operations N] [--limit SECONDS]

The plain search is Wing and Gong's with Lowe's cache, without further optimisations. Both get the same histories: valid
ones, and ones with one stale read. The plain search is stopped after `--limit` CPU seconds. The ratio is its time
divided by ours.
"""

from __future__ import annotations

import argparse
import random
import resource
import sys
import time
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from checker import search
from checker.search import Call, Model, create
from checker.search.calls import OPEN

#: A name, the model, and the number of distinct values written (0: every value is unique).
KINDS = [
    ("register", "register", 0),
    ("register of 5 values", "register", 5),
    ("cas register of 5 values", "cas-register", 5),
    ("key-value", "key-value", 0),
    ("queue", "fifo-queue", 0),
    ("lock", "mutex", 0),
    ("lock with owners", "owner-mutex", 0),
]
CLIENTS = (10, 50)
FUNCTIONS = {
    "register": ("write", "read"),
    "cas-register": ("write", "read", "cas"),
    "key-value": ("put", "append", "append", "append", "get", "get", "get"),
    "fifo-queue": ("enqueue", "dequeue"),
}


def main(arguments: list[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--operations", type=int, default=1_000)
    parser.add_argument("--limit", type=float, default=10.0)
    chosen = parser.parse_args([] if arguments is None else arguments)
    print(f"general histories: CPU seconds for {chosen.operations} operations; ratio: plain search to ours")
    print(f"{'history':<25} {'clients':>7} {'':<7} {'ours':>7} {'plain':>8} {'ratio':>7}")
    for name, model, values in KINDS:
        for clients in CLIENTS:
            valid = history(random.Random(1), model, clients, chosen.operations, values)
            for kind, calls in (("valid", valid), ("stale", stale(valid))):
                if calls:
                    _print(name, clients, kind, calls, model, chosen.limit)


def _print(name: str, clients: int, kind: str, calls: Sequence[Call], model: str, limit: float) -> None:
    start = _cpu_s()
    verdict = search.check(calls, model, search.Budget(seconds=100 * limit)).verdict
    ours = _cpu_s() - start
    start = _cpu_s()
    fits = plain_search(calls, create(model), limit)
    plain = _cpu_s() - start
    assert fits is None or str(verdict) == ("valid" if fits else "invalid"), (name, verdict, fits)
    more = ">" if fits is None else " "
    print(f"{name:<25} {clients:>7} {kind:<7} {ours:>7.3f} {more}{plain:>7.3f} {more}{plain / ours:>6.1f}", flush=True)


def _cpu_s() -> float:
    """Return the CPU seconds of this process and its children."""
    used = [resource.getrusage(who) for who in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN)]
    return sum(one.ru_utime + one.ru_stime for one in used)


def plain_search(calls: Sequence[Call], model: Model, limit: float) -> bool | None:
    """Return whether the calls fit the model; None after `limit` CPU seconds."""
    end = time.process_time() + limit
    known = sum(call.end < OPEN for call in calls)
    seen: set[tuple[int, Any]] = set()
    stack: list[tuple[int, Any, int, int]] = [(0, model.initial, 0, 0)]
    while stack:
        taken, state, first, count = stack.pop()
        if (taken, state) in seen:
            continue
        seen.add((taken, state))
        if count == known:
            return True
        if time.process_time() > end:
            return None
        while taken >> first & 1:
            first += 1
        first_return, ways = OPEN, []
        for number in range(first, len(calls)):
            call = calls[number]
            if call.start > first_return:
                break
            if not taken >> number & 1:
                first_return = min(first_return, call.end)
                more = count + (call.end < OPEN)
                ways += [(taken | 1 << number, after, first, more) for after in model.step(state, call)]
        stack += reversed(ways)
    return False


def history(rng: random.Random, model: str, clients: int, operations: int, values: int) -> list[Call]:
    """Return a random linearizable history: each call takes effect at some moment between its start and its end."""
    state = _Object()
    running: dict[int, dict[str, Any]] = {}
    calls: list[Call] = []
    position = made = 0
    while made < operations or running:
        client = rng.randrange(clients)
        call = running.get(client)
        if call is None:
            if made < operations:
                made += 1
                f = rng.choice(FUNCTIONS[model]) if model in FUNCTIONS else state.next_of(client)
                new = f"<{made}>" if model == "key-value" else rng.randrange(values) if values else made
                value = [rng.randrange(values), new] if f == "cas" else new if f in WRITES else None
                running[client] = {"process": client, "f": f, "value": value, "start": position}
                position += 1
        elif "result" in call:
            if call["result"] is not Ellipsis:
                calls.append(Call(**call, outcome="ok", end=position))
                position += 1
            del running[client]
        elif state.ready(call["f"], client) or made == operations:
            call["result"] = state.do(client, call["f"], call["value"]) if state.ready(call["f"], client) else Ellipsis
    return sorted(calls, key=lambda call: call.start)


WRITES = ("write", "put", "append", "enqueue")


class _Object:
    """The state of a register, a string, a queue and a lock."""

    def __init__(self) -> None:
        self.value: Any = None
        self.text = ""
        self.queue: list[Any] = []
        self.holder: int | None = None

    def next_of(self, client: int) -> str:
        return "release" if self.holder == client else "acquire"

    def ready(self, f: str, client: int) -> bool:
        return f != "acquire" or self.holder in (None, client)

    def do(self, client: int, f: str, value: Any) -> Any:
        """Apply a call and return its result; Ellipsis if it fails, which leaves it out of the history."""
        match f:
            case "write":
                self.value = value
            case "cas":
                if self.value != value[0]:
                    return Ellipsis
                self.value = value[1]
            case "put" | "append":
                self.text = value if f == "put" else self.text + value
            case "enqueue":
                self.queue.append(value)
            case "dequeue":
                return self.queue.pop(0) if self.queue else None
            case "acquire" | "release":
                self.holder = client if f == "acquire" else None
            case _:
                return self.value if f == "read" else self.text
        return None


def stale(calls: Sequence[Call]) -> list[Call]:
    """Return the calls with one late read changed to a value from the middle; empty if there are no reads."""
    reads = [place for place, call in enumerate(calls) if call.f in ("read", "get")]
    if not reads:
        return []
    late, early = reads[-len(reads) // 20 - 1], reads[len(reads) // 2]
    return [replace(call, result=calls[early].result) if place == late else call for place, call in enumerate(calls)]


if __name__ == "__main__":
    main(sys.argv[1:])
