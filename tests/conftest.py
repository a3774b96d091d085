"""What holds for all tests."""

from __future__ import annotations

import signal
from collections.abc import Generator

import pytest
from hypothesis import HealthCheck, settings

# What tests share asserts as well, and says as much when that fails.
pytest.register_assert_rewrite("tests.checker", "tests.cluster", "tests.fencepost", "tests.nemesis")

# Machines are noisy: how long one example takes says nothing of the code. Time is measured by `bench/`.
settings.register_profile("fencepost", deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.load_profile("fencepost")

# Shells start what they run in the background with Ctrl-C ignored, and that is inherited: tests interrupt processes.
# Where there is a handler here, there is none in them; and what was to be ignored here still is.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, lambda *_: None)


@pytest.fixture
def long_budgets(monkeypatch: pytest.MonkeyPatch) -> None:
    """For a nemesis in this process whose faults have to take effect."""
    from tests.nemesis import budgets  # not before its package is registered, above

    budgets.lengthen(monkeypatch.setattr)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Side by side, a file's tests stay together, and so do those with containers, which come first: they take
    longest. Any of those may be the one that has to build an image."""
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
