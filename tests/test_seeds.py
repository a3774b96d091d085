"""The examples of a property test depend on `--hypothesis-seed` alone."""

import importlib
import sys

from hypothesis import given, settings
from hypothesis import strategies as st


def examples():
    drawn = []

    @settings(max_examples=30)
    @given(st.lists(st.integers(), min_size=10, max_size=10))
    def draw(numbers):
        drawn.append(numbers)

    draw()
    return drawn


def test_examples_are_the_same_whatever_was_imported_before(tmp_path, monkeypatch):
    before = examples()
    (tmp_path / "many_literals.py").write_text(f"NUMBERS = {list(range(7_000_001, 7_000_500))}")
    monkeypatch.syspath_prepend(tmp_path)
    importlib.import_module("many_literals")
    after = examples()
    del sys.modules["many_literals"]
    assert after == before


def test_no_example_is_stored_and_ci_uses_the_same_seed():
    assert (settings().database, settings().derandomize) == (None, False)
