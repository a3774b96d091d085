"""The search against trying everything, for every model; and the budgets."""

from __future__ import annotations

import random
import time
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

import pytest

from checker import Verdict, search
from checker.search import wgl
from checker.search.calls import OPEN, Call
from checker.search.models import Model, ModelError, create
from checker.search.window_refutation import refutes
from tests.checker.all_orders import try_everything
from tests.checker.samples import sizes
from tests.patience import PATIENCE_S

#: For each model, what a random history of it is made of: (function, values to choose from, results to choose from).
VOCABULARY: dict[str, list[tuple[str, list[Any], list[Any]]]] = {
    "register": [("write", [0, 1, 2], [None]), ("read", [None], [0, 1, 2, None, ""])],
    "cas-register": [
        ("write", [0, 1, 2], [None]),
        ("read", [None], [0, 1, 2, None]),
        ("cas", [[1, 2], [2, 1], [0, 1], [1, 1], [None, 0]], [None]),
    ],
    "mutex": [("acquire", [None], [None]), ("release", [None], [None])],
    "owner-mutex": [("acquire", [None], [None]), ("release", [None], [None])],
    "leased-mutex": [("acquire", [None], [None]), ("release", [None], [None])],
    "reentrant-mutex": [("acquire", [None], [None]), ("release", [None], [None])],
    "fenced-mutex": [("acquire", [None], [0, 1, 2, 3]), ("release", [None], [None])],
    "reentrant-fenced-mutex": [("acquire", [None], [0, 1, 2, 2]), ("release", [None], [None])],
    "semaphore": [("acquire", [None, 2], [None]), ("release", [None, 2], [None])],
    "read-write-lock": [(f, [None], [None]) for f in ("read-lock", "read-unlock", "write-lock", "write-unlock")],
    "reentrant-read-write-lock": [
        (f, [None], [None]) for f in ("read-lock", "read-unlock", "write-lock", "write-unlock")
    ],
    "fifo-queue": [("enqueue", [1, 2, 3], [None]), ("dequeue", [None], [1, 2, 3, None])],
    "key-value": [("put", ["a"], [None]), ("append", ["b"], [None]), ("get", [None], ["", "a", "ab", "b"])],
    "set": [("add", [1, 2], [None]), ("remove", [1], [None]), ("read", [None], [[], [1], [2], [1, 2]])],
}

PER_MODEL = 400


def random_calls(rng: random.Random, name: str, length: int) -> list[Call]:
    model = create(name)
    calls: list[Call] = []
    position, width = 0, rng.choice([1, 2, 3])
    open_calls: list[dict[str, Any]] = []
    made = 0
    likely = _plausible(rng, name)
    while made < length or open_calls:
        if made < length and (len(open_calls) < width or rng.random() < 0.2):
            f, values, results = rng.choice(VOCABULARY[name] if likely is None else likely)
            value = rng.choice(values)
            open_calls.append(
                {"process": rng.randrange(3), "f": f, "value": value, "results": results, "start": position}
            )
            made += 1
        else:
            call = open_calls.pop(rng.randrange(len(open_calls)))
            results = call.pop("results")
            errors = model.observes.get(call["f"], ())
            if rng.random() < 0.2:
                calls.append(Call(**call, result=None, outcome="info", end=OPEN))
            elif errors and rng.random() < 0.2:
                calls.append(Call(**call, result=None, outcome="fail", end=position, error=errors[0]))
            else:
                calls.append(Call(**call, result=rng.choice(results), outcome="ok", end=position))
        position += 1
    return sorted(calls, key=lambda call: call.start)


def _plausible(rng: random.Random, name: str) -> list[tuple[str, list[Any], list[Any]]] | None:
    """Now and then only some of the functions, so that more histories fit."""
    vocabulary = VOCABULARY[name]
    return rng.sample(vocabulary, rng.randint(1, len(vocabulary))) if rng.random() < 0.3 else None


@pytest.mark.parametrize("name", search.MODELS)
@sizes(150, PER_MODEL)
def test_the_search_agrees_with_trying_everything(histories: int, name: str) -> None:
    rng = random.Random(name)
    model = create(name)
    verdicts = [0, 0]
    for number in range(histories):
        calls = random_calls(rng, name, rng.randint(2, 8))
        expected = try_everything(calls, model)
        found = wgl.search(calls, model)
        assert found.fits is expected, (number, [call.describe() for call in calls])
        verdicts[expected] += 1
        assert not (expected and any(refutes(calls, model, last) for last in range(len(calls))))
        if found.fits:
            _replay(calls, found.order, model)
    assert min(verdicts) > histories / 20, verdicts


def _replay(calls: Sequence[Call], order: Sequence[int], model: Model) -> None:
    """The order that was found is one: it fits the model, respects time, and leaves out nothing that is known."""
    states = {model.initial}
    for number in order:
        states = {after for state in states for after in model.step(state, calls[number])}
    assert states
    assert {i for i, call in enumerate(calls) if call.end < OPEN} <= set(order)
    for place, number in enumerate(order):
        assert all(calls[later].end > calls[number].start for later in order[place + 1 :])


@pytest.mark.parametrize("name", ["cas-register", "mutex", "fifo-queue", "set"])
def test_the_search_agrees_when_half_of_the_outcomes_are_unknown(name: str) -> None:
    rng, model = random.Random(name), create(name)
    for _ in range(PER_MODEL):
        calls = [
            replace(call, outcome="info", end=OPEN, result=None, error=None) if rng.random() < 0.4 else call
            for call in random_calls(rng, name, rng.randint(4, 8))
        ]
        assert wgl.search(calls, model).fits is try_everything(calls, model), [call.describe() for call in calls]


def test_the_subsets_of_unknown_writes_are_not_tried() -> None:
    writes = [Call(n, "write", n, None, "info", n, OPEN) for n in range(1, 21)]
    found = wgl.Search([*writes, Call(0, "read", None, 99, "ok", 30, 31)], create("register")).resume(20_000)
    assert found.fits is False


def crowd() -> list[Call]:
    """Who reads nothing comes before all writes, and ends after them."""
    writes = [Call(n, "write", n % 5, None, "ok", n, 200 + n) for n in range(1, 60)]
    return [Call(0, "read", None, None, "ok", 0, 400), *writes]


def test_a_state_is_not_left_while_somebody_needs_it() -> None:
    """Else all orders of the writes would be tried."""
    found = wgl.Search(crowd(), create("register")).resume(200)
    assert found.fits is True


@pytest.mark.parametrize("at_once_s", [60, -1], ids=["here", "in a process"])
def test_the_last_calls_refuse_a_history_whatever_was_before(monkeypatch: pytest.MonkeyPatch, at_once_s: float) -> None:
    monkeypatch.setattr("checker.search.budgeted_search.IN_PROCESS_S", at_once_s)
    calls = [
        *crowd(),
        Call(61, "write", 3, None, "ok", 404, 405),
        Call(61, "read", None, 3, "ok", 406, 407),
        Call(61, "write", 4, None, "ok", 408, 409),
        Call(61, "read", None, 3, "ok", 410, 411),
    ]
    result = search.check(calls, "register")
    assert result.verdict is Verdict.INVALID
    assert "read, [410-411] ok 3: cannot come next; the state was 4" in result.findings[0].message


def mutex_puzzle(count: int) -> Iterator[Call]:
    """Many acquires by different owners, open at the same time, and one too many releases."""
    for owner in range(count):
        yield Call(owner, "acquire", None, None, "ok", owner, 10_000 + owner)
        yield Call(owner, "release", None, None, "ok", 1_000 + owner, 20_000 + owner)
    yield Call(count, "release", None, None, "ok", 30_000, 30_001)


class Endless(Model):
    """A model that never comes back."""

    def step(self, state: Any, call: Call) -> Iterator[Any]:
        while True:
            time.sleep(1)
        yield state


class Greedy(Model):
    """A model that takes all memory."""

    def step(self, state: Any, call: Call) -> Iterator[Any]:
        yield bytes(1 << 40)


class InvalidEdgeError(Model):
    functions = frozenset({"other"})


@pytest.mark.parametrize(
    ("model", "seconds", "reason"),
    [
        ("reentrant-mutex", 1, "time budget of 1 s was used up"),
        (f"{__name__}:Endless", 1, "time budget of 1 s was used up"),
        (f"{__name__}:Greedy", PATIENCE_S, "memory budget of 500 MB was used up"),
    ],
)
def test_a_search_ends_when_its_budget_does(model: str, seconds: float, reason: str) -> None:
    """Without a budget it would take for ever."""
    result = search.check(list(mutex_puzzle(300)), model, search.Budget(seconds=seconds, megabytes=500))
    assert result.verdict is Verdict.UNKNOWN
    (finding,) = result.findings
    assert finding.verdict is Verdict.UNKNOWN
    assert reason in finding.message
    assert "operations" in finding.message


def test_a_violation_names_what_has_no_place() -> None:
    calls = [
        Call(1, "acquire", None, None, "ok", 0, 1, "k"),
        Call(2, "acquire", None, None, "ok", 2, 3, "k"),
        Call(3, "acquire", None, None, "ok", 4, 5, "other"),
    ]
    result = search.check(calls, "mutex")
    assert result.verdict is Verdict.INVALID
    (finding,) = result.findings
    assert finding.key == "k"
    assert finding.message.splitlines() == [
        "key 'k': no order of the 2 operations fits the model; the longest valid prefix has 1",
        "- process 1 acquire, [0-1] ok: then",
        "- process 2 acquire, [2-3] ok: cannot come next; the state was True",
    ]
    assert result.numbers["keys"] == 2


def test_who_does_not_hold_a_mutex_may_be_told_so() -> None:
    """Of a mutex nobody knows who holds it: the refusal may mean another's."""
    calls = [
        Call(1, "acquire", None, None, "ok", 0, 1),
        Call(2, "release", None, None, "fail", 2, 3, error="not-held"),
        Call(1, "release", None, None, "ok", 4, 5),
    ]
    assert search.check(calls, "mutex").verdict is Verdict.VALID
    assert search.check(calls, "owner-mutex").verdict is Verdict.VALID
    assert search.check(calls[1:], "mutex").verdict is Verdict.INVALID


@pytest.mark.parametrize(
    ("name", "problem"),
    [
        ("spinlock", "unknown model 'spinlock'; expected one of register, "),
        ("no.such.module:Model", "No module named"),
        (f"{__name__}:Missing", "Missing"),
        (f"{__name__}:mutex_puzzle", "mutex_puzzle"),
    ],
)
def test_what_is_no_model(name: str, problem: str) -> None:
    with pytest.raises((ModelError, TypeError), match=problem):
        search.check([], name)


def test_an_operation_that_the_model_does_not_know() -> None:
    with pytest.raises(
        ModelError, match="line 7: 'read' is not an operation of this model; it supports acquire, release"
    ):
        search.check([Call(1, "read", None, None, "ok", 0, 1, line=7)], "mutex")


def test_a_big_search_runs_in_a_process_and_succeeds() -> None:
    calls = [
        Call(n % 3, "acquire" if n % 2 == 0 else "release", None, None, "ok", 2 * n, 2 * n + 1) for n in range(5_000)
    ]
    result = search.check(calls, "mutex")
    assert result.verdict is Verdict.VALID
    assert result.numbers["configurations"] == 5_000


class TestSeveralKeys:
    """What one key takes is nothing to the others."""

    @pytest.mark.slow
    @pytest.mark.parametrize("place", [0, 5])
    def test_a_hard_key_hides_no_violation(self, place: int) -> None:
        """It has more orders than can be tried, and would take all of the budget."""
        keys = [[replace(call, key=f"hard {n}") for call in mutex_puzzle(60)] for n in range(5)]
        keys.insert(place, [replace(call, key="wrong") for call in wrong_in_the_end(1_000)])
        result = search.check(
            [call for calls in keys for call in calls], "reentrant-mutex", search.Budget(10 * PATIENCE_S)
        )
        assert result.verdict is Verdict.INVALID
        assert [finding.key for finding in result.findings] == ["wrong"]
        assert result.numbers["unknown"] == 5

    @pytest.mark.slow
    def test_what_was_decided_stays_when_the_time_is_over(self) -> None:
        keys = {"hard": mutex_puzzle(300), "easy": wrong_in_the_end(10)}
        calls = [replace(call, key=key) for key, of_key in keys.items() for call in of_key if call.start < 40_000]
        for seconds in (4, 30):  # a busy machine may not even start the search in the first
            result = search.check(calls, "reentrant-mutex", search.Budget(seconds=seconds))
            if len(result.findings) < len(keys):
                break
        assert result.verdict is Verdict.UNKNOWN
        assert [finding.key for finding in result.findings] == ["hard"]


def wrong_in_the_end(count: int) -> Iterator[Call]:
    """One client after the other; at 40,000 one acquires that which another one holds."""
    for n in range(count):
        yield Call(n % 3, "acquire", None, None, "ok", 4 * n, 4 * n + 1)
        yield Call(n % 3, "release", None, None, "ok", 4 * n + 2, 4 * n + 3)
    yield Call(7, "acquire", None, None, "ok", 40_000, 40_001)
    yield Call(8, "acquire", None, None, "ok", 40_002, 40_003)
