"""Modules that have moved can still be imported by their released paths."""

import importlib
import pkgutil
import subprocess
import sys

import pytest

import checker.moved_modules
import fencepost.basics.moved_modules
from tests.sampling import first_quick

MOVED = checker.moved_modules.MOVED | fencepost.basics.moved_modules.MOVED


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("fencepost.suites.runner", "fencepost.gates.suites.runner"),
        ("fencepost.runs.results.analysis", "fencepost.runs.analysis.analysis"),
        ("fencepost.locktest.results.summary", "fencepost.campaigns.locktest.pages.summary"),
        ("fencepost.locktest.results.result", "fencepost.results.lock_test"),
        ("fencepost.locktest.result", "fencepost.results.lock_test"),
        ("fencepost.locktest.search.totals", "fencepost.campaigns.locktest.periods.totals"),
    ],
)
def test_a_moved_package_takes_its_modules_along(old, new):
    assert importlib.import_module(old).__name__ == new


@pytest.mark.parametrize(
    ("old", "name_today"),
    [
        ("fencepost.runs.results.result_entry:Entry", "SuiteRun"),
        ("fencepost.findings.finding:Finding", "TrackedBug"),
        ("fencepost.results.evidence:Evidence", "ReplayCounts"),
        ("fencepost.campaigns.replays:Result", "Reproduction"),
        ("fencepost.runs.store.last_suite:SuiteRun", "LastSuite"),
        ("fencepost.runs.analysis:repro_command", "repro_command"),
        ("cluster.node.clock:ControlledClock.turn", "shift"),
    ],
)
def test_a_released_name_still_resolves(old, name_today):
    assert pkgutil.resolve_name(old).__name__ == name_today


def test_a_moved_package_gains_no_modules():
    assert importlib.util.find_spec("fencepost.suites.missing") is None


def test_an_old_path_is_the_same_module_as_the_new_one():
    for old, new in MOVED.items():
        assert importlib.import_module(old) is importlib.import_module(new)


@pytest.mark.parametrize("old", first_quick({old.rpartition(".")[0]: old for old in MOVED}.values(), 1))
def test_an_old_path_works_as_the_first_import_of_a_program(old):
    package, _, name = old.rpartition(".")
    subprocess.run([sys.executable, "-c", f"from {package} import {name}"], check=True)


def test_importing_an_old_path_replaces_nothing_in_its_package():
    """An import stores the module in its parent, over any function of that name. Only a fresh process can tell."""
    program = """
import importlib, inspect, sys
for old in sys.argv[1:]:
    package, _, name = old.rpartition(".")
    assert inspect.ismodule(vars(importlib.import_module(package)).get(name, sys)), old
"""
    subprocess.run([sys.executable, "-c", program, *MOVED], check=True)
