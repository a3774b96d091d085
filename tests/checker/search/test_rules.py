"""The rules that decide without a search, against trying everything, on histories of which some are falsified."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable
from typing import Any

import pytest

from checker import Verdict, search
from checker.search import rules
from checker.search.calls import OPEN, Call
from checker.search.models import create
from checker.search.rules import Contradiction
from tests.checker.all_orders import try_everything
from tests.checker.samples import sizes

PER_MODEL = 800


class Thing:
    """Every object at once: a register, a text, a queue and a set."""

    def __init__(self, first: Any) -> None:
        self.value = first
        self.text = ""
        self.queue: list[Any] = []
        self.set: set[Any] = set()

    def do(self, f: str, value: Any) -> tuple[str, Any]:
        match f:
            case "write":
                self.value = value
            case "cas" if self.value != value[0]:
                return "fail", None
            case "cas":
                self.value = value[1]
            case "read":
                return "ok", self.value
            case "put":
                self.text = value
            case "append":
                self.text += value
            case "get":
                return "ok", self.text
            case "enqueue":
                self.queue.append(value)
            case "dequeue":
                return "ok", self.queue.pop(0) if self.queue else None
            case "add":
                self.set.add(value)
            case "read-all":
                return "ok", sorted(self.set)
        return "ok", None


FUNCTIONS = {
    "register": ["write", "read", "read"],
    "cas-register": ["write", "read", "cas", "cas"],
    "key-value": ["put", "append", "append", "get", "get"],
    "fifo-queue": ["enqueue", "dequeue"],
    "set": ["add", "read-all"],
}
LOOKS = ("read", "get", "dequeue", "read-all")


def history(rng: random.Random, name: str, *, again: float = 0.0) -> list[Call]:
    """Up to nine calls of an object that takes each at some moment of its window; some results are then exchanged, some
    outcomes forgotten. A value is written `again` with this chance."""
    thing = Thing(rng.choice([None, 0]))
    fresh = iter("abcdefghi" if name == "key-value" else range(1, 10))
    used: list[Any] = []
    calls: list[Call] = []
    running: list[dict[str, Any]] = []
    left, width, position = rng.randint(2, 9), rng.randint(1, 4), 0

    def new() -> Any:
        used.append(rng.choice(used) if used and rng.random() < again else next(fresh))
        return used[-1]

    while left or running:
        if left and len(running) < width:
            left -= 1
            f = rng.choice(FUNCTIONS[name])
            value = None if f in LOOKS else [rng.choice([thing.value, *used]), new()] if f == "cas" else new()
            running.append({"process": rng.randrange(3), "f": f, "value": value, "start": position})
        else:
            call = rng.choice(running)
            if "did" not in call:
                call["did"] = thing.do(call["f"], call["value"])
                continue
            running.remove(call)
            outcome, result = call.pop("did")
            call["f"] = call["f"].removesuffix("-all")
            if outcome == "ok" and rng.random() < 0.15:
                calls.append(Call(**call, result=None, outcome="info", end=OPEN))
            else:
                if result is not None and rng.random() < 0.2:
                    result = _other(rng, result, used)
                calls.append(Call(**call, result=result, outcome=outcome, end=position))
        position += 1
    return create(name).considered(sorted(calls, key=lambda call: call.start))


def _other(rng: random.Random, result: Any, used: list[Any]) -> Any:
    some = rng.sample(used, rng.randint(0, len(used)))
    return "".join(some) if isinstance(result, str) else some if isinstance(result, list) else rng.choice([None, *used])


@pytest.mark.parametrize(("name", "again"), [*((name, 0.0) for name in FUNCTIONS), ("key-value", 0.35)])
@sizes(250, PER_MODEL)
def test_rules_agree_with_trying_everything(histories: int, name: str, again: float) -> None:
    rng = random.Random(f"{name} {again}")
    model = create(name)
    decided: Counter[bool | None] = Counter()
    for _ in range(histories):
        calls = history(rng, name, again=again)
        fits = rules.decide(calls, model)
        told = [call.describe() for call in calls]
        if fits is not None:
            assert (fits is True) is try_everything(calls, model), (fits, told)
        if isinstance(fits, Contradiction) and name != "fifo-queue":
            cited = {call.start for call in fits.calls}
            enough = [call for call in calls if call.start in cited or call.f not in LOOKS]
            assert not try_everything(enough, model), ("the reads that are cited don't show it", fits, told)
        decided[None if fits is None else fits is True] += 1
    assert min(decided[True], decided[False]) > histories / 20, decided
    assert decided[None] < histories / 5, decided


def one_after_another(*calls: tuple[str, Any, Any]) -> list[Call]:
    return [Call(0, f, value, result, "ok", 2 * place, 2 * place + 1) for place, (f, value, result) in enumerate(calls)]


@pytest.mark.parametrize(
    ("name", "calls", "reason"),
    [
        ("register", [("write", 1, None), ("read", None, 7)], "7 was read, but never written"),
        (
            "register",
            [("write", 1, None), ("write", 2, None), ("read", None, 1), ("read", None, 2), ("read", None, 1)],
            "1 was written once, and was read before and after 2",
        ),
        ("cas-register", [("cas", [0, 1], None), ("cas", [0, 2], None)], "0 was replaced twice, but present only once"),
        (
            "key-value",
            [("append", "a", None), ("append", "b", None), ("get", None, "a")],
            "append('b') of process 0 took effect, but a later read doesn't show it",
        ),
        (
            "fifo-queue",
            [("enqueue", 1, None), ("dequeue", None, None)],
            "a dequeue found nothing, although the queue was never empty",
        ),
        ("set", [("add", 1, None), ("read", None, [1, 2])], "2 was read, but never added"),
    ],
)
def test_reasons(name: str, calls: list[tuple[str, Any, Any]], reason: str) -> None:
    result = search.check(one_after_another(*calls), name)
    assert result.verdict is Verdict.INVALID
    assert result.findings[0].message.splitlines()[0].endswith(f"fits the model: {reason}")


def long_texts(count: int) -> list[Call]:
    calls, text = [], ""
    for n in range(count):
        text += f"<{n}>"
        calls.append(Call(n % 7, "append", f"<{n}>", None, "ok", 4 * n, 4 * n + 3))
        calls.append(Call(7, "get", None, text, "ok", 4 * n + 2, 4 * n + 5))
    return calls


def long_queue(count: int) -> list[Call]:
    enqueues = [Call(n % 7, "enqueue", n, None, "ok", 4 * n, 4 * n + 3) for n in range(count)]
    return enqueues + [Call(7, "dequeue", None, n, "ok", 4 * n + 2, 4 * n + 5) for n in range(count)]


@pytest.mark.parametrize(
    ("name", "make", "count"), [("key-value", long_texts, 2_000), ("fifo-queue", long_queue, 20_000)]
)
def test_long_histories_are_decided_by_rule(name: str, make: Callable[[int], list[Call]], count: int) -> None:
    result = search.check(make(count), name)
    assert result.verdict is Verdict.VALID
    assert result.numbers["by_rule"] == 1
