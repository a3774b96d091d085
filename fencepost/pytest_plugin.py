"""The pytest plugin: collects scenario files as tests on request, and provides fixtures for testing locks.

pytest loads it wherever Fencepost is installed, so it defers almost all imports.
"""

from __future__ import annotations

import glob
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from fencepost.basics.exits import UserError
from fencepost.basics.import_isolation import own_packages
from fencepost.basics.terminal_escaping import escape_controls

if TYPE_CHECKING:
    from _pytest.terminal import TerminalReporter

    from fencepost.api import Result

#: The mark of every test that runs a scenario.
MARK = "fencepost"

#: The user property that carries a run's caveats to JUnit XML, and from xdist workers to the summary.
CAVEAT = "fencepost_caveat"
#: The same for its verdict and worst news.
SUMMARY = "fencepost_summary"
#: The same for those caveats that `fencepost run` prints without -v.
NOTE = "fencepost_note"

SCENARIOS, SEEDS, STORE = "fencepost_scenarios", "fencepost_seeds", "fencepost_store"


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("fencepost", "distributed lock testing (Fencepost)")
    group.addoption(
        "--fencepost-scenarios",
        action="append",
        metavar="PATTERN",
        help="Scenario files to collect as tests, such as 'scenarios/*.yaml'. May be given several times.",
    )
    group.addoption("--fencepost-seeds", metavar="SEEDS", help="Run each scenario once per seed, such as 1..5 or 3,7.")
    parser.addini(
        SCENARIOS, "Scenario files to collect as tests, as patterns relative to the root directory.", "args", []
    )
    parser.addini(SEEDS, "Seeds with which each scenario is run, such as 1..5, or 3,7.", default="")
    parser.addini(STORE, "The directory that stores runs, relative to the root directory.", default="store")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", f"{MARK}: runs a Fencepost scenario, which lasts for its time limit")


def pytest_collect_file(file_path: Path, parent: pytest.Collector) -> pytest.Collector | None:
    if file_path.suffix not in (".yaml", ".yml"):
        return None
    if file_path in _asked_for(parent.config) or (parent.session.isinitpath(file_path) and _is_scenario(file_path)):
        return ScenarioFile.from_parent(parent, path=file_path)
    return None


def _is_scenario(path: Path) -> bool:
    """Return whether a file has a scenario's fields. Other plugins collect YAML files too."""
    text = path.read_bytes().replace(b"\0", b"")  # UTF-16 has these between ASCII letters
    return re.search(rb"\b(workload|nemesis|time_limit|library|mutant)[\"']?\s*:", text) is not None


def pytest_itemcollected(item: pytest.Item) -> None:
    if any(name.startswith("fencepost_") for name in getattr(item, "fixturenames", ())):
        item.add_marker(MARK)


_files = pytest.StashKey[frozenset[Path]]()


def _asked_for(config: pytest.Config) -> frozenset[Path]:
    """Return the scenario files that match the user's patterns."""
    if _files not in config.stash:
        patterns = [*config.getini(SCENARIOS), *(config.getoption("fencepost_scenarios") or ())]
        found = (glob.glob(str(config.rootpath / pattern), recursive=True) for pattern in patterns)
        config.stash[_files] = frozenset(Path(file) for files in found for file in files)
    return config.stash[_files]


def _seeds(text: str) -> list[int]:
    """Parse seeds such as 3,7 or 1..5. Raises pytest.UsageError."""
    seeds: list[int] = []
    for part in filter(None, re.split(r"[,\s]+", text)):
        found = re.fullmatch(r"(\d+)(?:\.\.(\d+))?", part)
        if found is None:
            raise pytest.UsageError(f"--fencepost-seeds: found {part!r}; expected numbers such as 3,7 or 1..5")
        seeds += range(int(found[1]), int(found[2] or found[1]) + 1)
    return seeds


class ScenarioFile(pytest.File):
    def collect(self) -> Iterator[pytest.Item]:
        text = self.config.getoption("fencepost_seeds") or self.config.getini(SEEDS)
        seeds: list[int | None] = [*_seeds(text)]
        for seed in seeds or [None]:
            name = self.path.stem if seed is None else f"{self.path.stem}[{seed}]"
            yield ScenarioTest.from_parent(self, name=name, seed=seed)


class ScenarioTest(pytest.Item):
    def __init__(self, *, seed: int | None, **more: Any) -> None:
        super().__init__(**more)
        self.seed = seed
        self.add_marker(MARK)

    def runtest(self) -> None:
        from fencepost import run

        _expect_passed(self, run(self.path, seed=self.seed, store=_store(self.config)))

    def repr_failure(self, excinfo: pytest.ExceptionInfo[BaseException], style: Any = None) -> Any:
        if excinfo.errisinstance(UserError):
            return str(excinfo.value)
        return super().repr_failure(excinfo, style)

    def reportinfo(self) -> tuple[Path, None, str]:
        return self.path, None, self.name


def _store(config: pytest.Config) -> Path:
    return config.rootpath / str(config.getini(STORE))


def pytest_terminal_summary(terminalreporter: TerminalReporter) -> None:
    """Print the worst news of each test, and what a pass leaves open. `-v` adds the details of how it went.

    They are not issued as warnings, which `-W error` would turn into failures.
    """
    lines = []
    for report in (*terminalreporter.stats.get("passed", ()), *terminalreporter.stats.get("failed", ())):
        for name, value in getattr(report, "user_properties", ()):
            if name == SUMMARY:
                lines.append(f"{report.nodeid}: {value}")
            elif name == (CAVEAT if terminalreporter.verbosity > 0 else NOTE) and report.passed:
                lines.append(f"  {value}")
    if lines:
        terminalreporter.section("Fencepost results")
        terminalreporter.line(escape_controls("\n".join(lines)))


def _expect_passed(test: pytest.Item, result: Result) -> None:
    with own_packages():
        from fencepost.results.of_run import result_of

    test.user_properties.append((SUMMARY, result.summary))
    test.user_properties += ((CAVEAT, caveat) for caveat in result.caveats)
    test.user_properties += ((NOTE, note) for note in result_of(result.results).brief.caveats)
    if not result.passed:
        pytest.fail(f"{result.summary}\n{result.explain()}", pytrace=False)  # pytest repeats the first line at its end


@pytest.fixture
def fencepost_lock(request: pytest.FixtureRequest, tmp_path: Path) -> Callable[..., Result]:
    """Test a lock under faults: `fencepost_lock(MyLock, faults=["client-pause", "kill"])`.

    `MyLock` is an adapter, or a function that makes a lock (`fencepost docs libraries`).
    Its clients run in this environment, so they use the library under test. A violation fails the test, with an
    explanation.
    """

    def check(
        adapter: Callable[..., Any] | str | Path,
        *,
        server: str | None = None,
        faults: Sequence[str | Mapping[str, Any]] = ("client-pause", "kill"),
        seed: int | None = None,
        time_limit: str | None = None,
        coverage: Mapping[str, int] | None = None,
        **workload: Any,
    ) -> Result:
        with own_packages():
            from fencepost.campaigns.libraries import fixture_scenario

        def describe() -> dict[str, Any]:
            fields = fixture_scenario.scenario(
                adapter, faults, workload, request.node.name, server=server, time_limit=time_limit
            )
            return {**fields, "coverage": dict(coverage)} if coverage else fields

        return _run(request, tmp_path, describe, seed)

    return check


@pytest.fixture
def fencepost_test(request: pytest.FixtureRequest, tmp_path: Path) -> Callable[..., Result]:
    """Run `fencepost test` on an adapter, in this environment: `fencepost_test(MyLock)`.

    Takes `server`, and the settings `thorough`, `lease`, `only` and `fork`. Fails unless the verdict is valid.
    """

    def check(adapter: Callable[..., Any] | str | Path, *, server: str | None = None, **settings: Any) -> Result:
        with own_packages():
            from fencepost.campaigns.libraries import fixture_scenario

        return _run(
            request, tmp_path, lambda: {**fixture_scenario.header(adapter, request.node.name, server), "test": settings}
        )

    return check


def _run(
    request: pytest.FixtureRequest, folder: Path, describe: Callable[[], Mapping[str, Any]], seed: int | None = None
) -> Result:
    with own_packages():
        from fencepost.api import run_command
        from fencepost.campaigns.libraries import fixture_scenario

    path = folder / "scenario.yaml"
    arguments = ["run", "--json", f"--store={_store(request.config)}", *([] if seed is None else [f"--seed={seed}"])]
    try:
        with own_packages():  # it loads the adapter's system
            fixture_scenario.write(path, describe())
        result = run_command([*arguments, str(path)], fixture_scenario.module_path())
    except UserError as problem:
        raise pytest.fail.Exception(str(problem), pytrace=False) from None
    _expect_passed(request.node, result)
    return result
