"""Runs collected tests in a fork, so that no cache or fixture carries a mutant's effect over to the next."""

import os
import pickle
import shutil
import signal
import sys
import traceback
from collections.abc import Generator, Iterator, Sequence
from contextlib import suppress
from itertools import zip_longest
from pathlib import Path
from typing import BinaryIO, NamedTuple

import pytest
from _pytest.runner import runtestprotocol
from hypothesis import Phase, settings
from sitecustomize import LOG, PROBE

from tests.cpu_times import cpu_seconds

#: A mutant may loop or wait forever. No offline test of CI comes near these limits.
CPU_LIMIT_S, WALL_LIMIT_S = 60, 900


class Ran(NamedTuple):
    test: str
    outcome: str
    cpu_s: float = 0.0
    conditions: frozenset[str] = frozenset()


def run(items: Sequence[pytest.Item], mutant: str | None = None) -> Iterator[Ran]:
    """Yield each test's result. Under a mutant, stop at the first failure. A test that ends its process has failed."""
    waiting = list(items)
    while waiting:
        for ran in _run_in_one_fork(tuple(waiting), mutant):
            del waiting[0]
            yield ran
            if mutant and ran.outcome == "failed":
                return


def _run_in_one_fork(items: Sequence[pytest.Item], mutant: str | None) -> Iterator[Ran]:
    reader, writer = os.pipe()
    sys.stdout.flush()
    if not (child := os.fork()):
        try:
            os.setpgid(0, 0)
            _serve(items, mutant, os.fdopen(writer, "wb", buffering=0))
        except Exception:
            traceback.print_exc()
        finally:
            os._exit(0)
    os.close(writer)
    try:
        with os.fdopen(reader, "rb") as results:
            for item in items:
                try:
                    yield pickle.load(results)
                except EOFError:
                    yield Ran(item.nodeid, "failed")
                    return
    finally:
        with suppress(ProcessLookupError):
            os.killpg(child, signal.SIGKILL)
        os.waitpid(child, 0)
        shutil.rmtree(items[0].config.option.basetemp, ignore_errors=True)


def _serve(items: Sequence[pytest.Item], mutant: str | None, results: BinaryIO) -> None:
    if mutant:
        os.environ["MUTANT"] = PROBE.mutant = mutant
    items[0].config.pluginmanager.register(log := _Log())
    for item, following in zip_longest(items, items[1:]):
        _spare_the_explanation(item)
        signal.setitimer(signal.ITIMER_PROF, CPU_LIMIT_S)
        signal.alarm(WALL_LIMIT_S)
        before_s = cpu_seconds()
        reports = runtestprotocol(item, log=False, nextitem=following)
        outcome = next((report.outcome for report in reports if not report.passed), "passed")
        pickle.dump(log.result(item, outcome, cpu_seconds() - before_s), results)
        if mutant and outcome == "failed":
            return


def _spare_the_explanation(item: pytest.Item) -> None:
    """Skip tracebacks and shrinking, which cost far more than most failures do."""
    item.repr_failure = item._repr_failure_py = lambda *_, **__: ""
    if own := getattr(item.function, "_hypothesis_internal_use_settings", None):
        item.function._hypothesis_internal_use_settings = settings(own, phases=[Phase.explicit, Phase.generate])


class _Log:
    """Reads the probes' log. A shared fixture's conditions and cost count for every test that uses it."""

    def __init__(self) -> None:
        self._fixtures: dict[str, tuple[frozenset[str], float]] = {}
        self._own: set[str] = set()
        self._setup_s = 0.0
        self._take()

    def _take(self) -> frozenset[str]:
        with Path(LOG).open("a+") as log:
            log.seek(0)
            conditions = frozenset(log.read().split())
            log.truncate(0)
        PROBE.logged.clear()
        return conditions

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(self, fixturedef: pytest.FixtureDef) -> Generator[None, object, object]:
        if fixturedef.scope == "function":
            self._fixtures.pop(fixturedef.argname, None)
            return (yield)
        self._own |= self._take()
        before_s = cpu_seconds()
        value = yield
        cost_s = cpu_seconds() - before_s
        self._fixtures[fixturedef.argname] = self._take(), cost_s
        self._setup_s += cost_s
        return value

    def result(self, item: pytest.Item, outcome: str, cpu_s: float) -> Ran:
        conditions, cpu_s = self._take() | self._own, cpu_s - self._setup_s
        self._own, self._setup_s = set(), 0.0
        for name in self._fixtures.keys() & set(item.fixturenames):
            shared, cost_s = self._fixtures[name]
            conditions |= shared
            cpu_s += cost_s
        return Ran(item.nodeid, outcome, round(cpu_s, 3), conditions)
