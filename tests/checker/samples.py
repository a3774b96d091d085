"""Sample sizes for the tests on generated histories."""

import pytest


def sizes(quick, full):
    """Run a test on `quick` histories, and as a slow test on `full` ones."""
    return pytest.mark.parametrize(
        "histories", [quick, pytest.param(full, marks=[pytest.mark.slow, pytest.mark.timeout(1800)])]
    )
