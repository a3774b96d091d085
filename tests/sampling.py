"""Splits a test's parameters between `make test` and the slow group."""

import pytest


def first_quick(values, count):
    """Return the parameters, with all but the first `count` marked slow. A tuple holds several arguments."""
    values = list(values)
    rest = (value if isinstance(value, tuple) else (value,) for value in values[count:])
    return [*values[:count], *(pytest.param(*arguments, marks=pytest.mark.slow) for arguments in rest)]
