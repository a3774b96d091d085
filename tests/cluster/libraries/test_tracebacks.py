"""A client logs the same traceback as Python would, although it formats each only once."""

import traceback
from unittest import mock

from cluster.libraries.runtime import tracebacks


def raised(message, cause=None, *, chained=True, elsewhere=False):
    try:
        if elsewhere:
            raise OSError(message)
        try:
            raise ValueError(cause)
        except ValueError as first:
            if chained:
                raise OSError(message) from (first if cause else None)
            raise OSError(message)  # noqa: B904 (its context is the point)
    except OSError as error:
        return error


def test_each_difference_in_a_traceback_is_kept():
    cyclic = raised("refused", "reset")
    cyclic.__cause__.__cause__ = cyclic
    errors = [
        *(raised("refused"), raised("timed out"), raised("refused", elsewhere=True)),
        *(raised("refused", "reset"), raised("refused", "closed"), raised("refused", "reset", chained=False)),
        *(ExceptionGroup("both", [raised(message)]) for message in ("refused", "timed out")),
        cyclic,
    ]
    assert list(map(tracebacks.formatted, errors)) == ["".join(traceback.format_exception(one)) for one in errors]


def test_a_repeated_exception_is_not_formatted_again():
    text = tracebacks.formatted(raised("again", "reset"))
    with mock.patch.object(traceback, "format_exception", side_effect=AssertionError):
        assert tracebacks.formatted(raised("again", "reset")) == text
