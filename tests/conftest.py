"""What holds for all tests."""

from __future__ import annotations

import contextlib
import fcntl
import gc
import os
import signal
from collections.abc import Callable, Generator
from typing import Any

import pytest
from hypothesis import HealthCheck, settings

pytest_plugins = ["tests.cpu_times", "tests.release.selection"]

# Otherwise the histories of a suite would depend on the date.
os.environ["FENCEPOST_SUITE_SEED"] = "0"

# What tests share asserts as well, and says as much when that fails.
pytest.register_assert_rewrite("tests.checker", "tests.cluster", "tests.fencepost", "tests.nemesis")

# Machines are noisy: how long one example takes says nothing of the code. Time is measured by `bench/`.
# `--hypothesis-seed` alone decides the examples: no stored ones are added, and CI does not get a seed of its own.
settings.register_profile(
    "fencepost", deadline=None, suppress_health_check=[HealthCheck.too_slow], database=None, derandomize=False
)
# With the fixed seed, every run repeats the same examples. `make test-properties` draws new ones, and twice as many.
settings.register_profile("repeated", settings.get_profile("fencepost"), max_examples=50)
settings.load_profile("repeated")
# Hypothesis also draws the literals of the modules that are imported so far, which depend on a worker's earlier tests.
# It has no setting against that. Its oldest supported releases draw none.
with contextlib.suppress(ImportError):
    from hypothesis.internal.conjecture import providers

    providers._get_local_constants = lambda: providers._local_constants  # this set stays empty

# Shells start what they run in the background with Ctrl-C ignored, and that is inherited: tests interrupt processes.
# Where there is a handler here, there is none in them; and what was to be ignored here still is.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, lambda *_: None)


@pytest.fixture
def long_budgets(monkeypatch: pytest.MonkeyPatch) -> None:
    """For a nemesis in this process whose faults have to take effect."""
    from tests.nemesis import budgets  # not before its package is registered, above

    budgets.lengthen(monkeypatch.setattr)


@pytest.fixture
def compose_once(monkeypatch: pytest.MonkeyPatch) -> None:
    """For tests that share a Compose file, and are not about how it is read."""
    from tests.compose_answers import resolve_once

    monkeypatch.setattr("cluster.places.docker.compose.compose_cli.resolve", resolve_once)


@pytest.fixture(scope="session")
def result_of(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Callable[[str], Any]:
    """A function that returns a recording's result. All tests and workers share one replay, and its directory."""
    from tests.fencepost.locktest.replay import replayed_once

    own = tmp_path_factory.getbasetemp()
    shared = own.parent if hasattr(request.config, "workerinput") else own
    return lambda name: replayed_once(name, shared / "recordings")


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Hide the collected modules and tests from the garbage collector, which would scan them again and again."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.set_threshold(100_000)  # as in the command line
        gc.enable()


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector: pytest.Collector) -> Generator[None, object, object]:
    """Let one worker at a time import a test module, so that only the first compiles it and the others read its cache.

    Rewriting the assertions of a new checkout takes twice as long as the rest of the collection.
    """
    if not (isinstance(collector, pytest.Module) and hasattr(collector.config, "workerinput")):
        return (yield)
    with collector.path.open("rb") as source:
        fcntl.flock(source, fcntl.LOCK_EX)
        return (yield)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Say which tests share a worker under `--dist loadgroup`.

    A file's tests stay together, and so do those with containers, which come first because they take longest. Any of
    those may be the one that has to build an image.
    """
    for item in items:
        contained = item.get_closest_marker("containers") is not None
        item.add_marker(pytest.mark.xdist_group("containers" if contained else item.path.name))
        if contained and item.get_closest_marker("timeout") is None:
            item.add_marker(pytest.mark.timeout(1200))
    items.sort(key=lambda item: item.get_closest_marker("containers") is None)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Reports go from one process to another as UTF-8, which not all has that tests print and log."""
    report = yield
    report.sections = [(name, text.encode(errors="backslashreplace").decode()) for name, text in report.sections]
    return report
