"""A pytest plugin that prints each failure at once, because the emulated tests take minutes."""


def pytest_runtest_logreport(report):
    if report.failed:
        print(f"\n{report.longreprtext}", flush=True)
