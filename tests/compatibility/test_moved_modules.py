"""Modules that have moved can still be imported by their released paths."""

import importlib
import subprocess
import sys

import pytest

from checker.moved_modules import MOVED
from tests.sampling import first_quick


def test_an_old_path_is_the_same_module_as_the_new_one():
    for old, new in MOVED.items():
        assert importlib.import_module(old) is importlib.import_module(new)


@pytest.mark.parametrize("old", first_quick({old.rpartition(".")[0]: old for old in MOVED}.values(), 1))
def test_an_old_path_works_as_the_first_import_of_a_program(old):
    package, _, name = old.rpartition(".")
    subprocess.run([sys.executable, "-c", f"from {package} import {name}"], check=True)
