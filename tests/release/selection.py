"""A pytest plugin that lists the tests in a file, or runs those that a file lists.

As arguments, some IDs cannot be parsed, and thousands are slow to collect.
"""

import functools
import json
from pathlib import Path

import pytest

from tests.release.parts import Collected


def collected(item: pytest.Item) -> Collected:
    return Collected(item.nodeid, [mark.name for mark in item.iter_markers()], item.fixturenames)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--list-to", type=Path, metavar="FILE", help="write each test's ID, marks and fixtures as JSON")
    parser.addoption("--listed-in", type=Path, metavar="FILE", help="run only the tests whose IDs are its lines")


@functools.cache
def _modules(listing: Path) -> set[str]:
    return {test.partition("::")[0] for test in listing.read_text().splitlines()}


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Spare each worker the import of all other tests."""
    if (listing := config.getoption("--listed-in")) and collection_path.match("test_*.py"):
        return None if collection_path.relative_to(config.rootpath).as_posix() in _modules(listing) else True
    return None


@pytest.hookimpl(tryfirst=True)  # xdist appends a test's group to its ID
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if listing := config.getoption("--listed-in"):
        listed = set(listing.read_text().splitlines())
        items[:] = [item for item in items if item.nodeid in listed]
    if file := config.getoption("--list-to"):
        file.write_text(json.dumps([collected(item) for item in items]))
