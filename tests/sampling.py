"""Splits a test's parameters between `make test` and the slow tests."""

import pytest

Parameters = type(pytest.param())


def first_quick(values, count):
    """Return the parameters, with all but the first `count` marked slow. A tuple holds several arguments."""
    values = list(values)
    return [*values[:count], *map(marked_slow, values[count:])]


def marked_slow(value):
    if isinstance(value, Parameters):
        return pytest.param(*value.values, id=value.id, marks=[*value.marks, pytest.mark.slow])
    arguments = value if isinstance(value, tuple) else (value,)
    return pytest.param(*arguments, marks=pytest.mark.slow)


def in_release(values, chosen):
    """Return the parameters, of which every release runs the `chosen` one."""
    assert chosen in values
    return [pytest.param(value, marks=pytest.mark.release) if value == chosen else value for value in values]
