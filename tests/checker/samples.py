"""Sample sizes for the tests on generated histories."""

import pytest


def sizes(quick, full):
    """Run a test on `quick` histories, and in `make test-all` on `full` ones."""
    marks = [pytest.mark.slow, pytest.mark.exhaustive, pytest.mark.timeout(1800)]
    return pytest.mark.parametrize("histories", [quick, pytest.param(full, marks=marks)])
