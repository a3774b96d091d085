"""Simulated histories are the same bytes on whatever Python runs this (see `tests.fencepost.histories`)."""

from __future__ import annotations

import json

import pytest

from tests.fencepost import histories


# Slow, so that a change which gives other histories on purpose need not be held up by it.
@pytest.mark.slow
def test_histories_are_what_they_were_on_every_python() -> None:
    assert dict(histories.digests()) == json.loads(histories.FILE.read_text()), (
        "if they were to change: python -m tests.fencepost.histories --renew"
    )
