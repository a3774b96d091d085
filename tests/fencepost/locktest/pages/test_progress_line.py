"""A running test names a bug as its entry will."""

from __future__ import annotations

import pytest
from rich.console import Console

from fencepost.campaigns.locktest.pages.summary import show_confirmed
from fencepost.results.diagnosis.clusters.diagnosis import Diagnosis
from fencepost.results.lock_test import Failure


@pytest.mark.parametrize("heading", ["", "two holders"])
def test_the_line_has_the_title_of_the_entry(heading: str) -> None:
    diagnosis = Diagnosis("lost grant", "it was granted twice", heading=heading)
    console = Console(record=True)
    show_confirmed(Failure("mutual-exclusion", None, "", "", ("case",), diagnosis=diagnosis), console)
    title = diagnosis.sentence.partition(":")[0].lower()
    assert console.export_text().startswith(f"FAIL {title}:")
