"""docs/guides/watch.md and docs/guides/logs.md: the examples give the results shown, and the tables are complete."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

from checker.recordings.check import CLAIMS
from checker.recordings.logs import EVENTS
from fencepost.gates.histories import field_map
from fencepost.watching.recorder import VARIABLE
from tests.docs.markdown import DOCS, blocks, first_column

PAGE, LOGS = DOCS / "guides/watch.md", DOCS / "guides/logs.md"
REFERENCE = DOCS / "reference/recordings.md"
#: The lock kept its promise, and one process worked on all the same.
EXAMPLE = {"alone": "invalid", "mutual-exclusion": "valid"}


def verdicts(text: str) -> dict[str, str]:
    """By claim, from what `fencepost check` prints."""
    return dict(re.findall(r"([a-z-]+)\)?  +(valid|invalid|unknown) ", text))


def test_the_example_ends_as_the_page_shows(tmp_path: Path) -> None:
    environment = {**os.environ, VARIABLE: str(tmp_path)}
    subprocess.run([sys.executable, DOCS / "examples" / "till.py"], env=environment, check=True)
    check = [sys.executable, "-m", "fencepost", "check", str(tmp_path)]
    said = subprocess.run(check, capture_output=True, text=True, check=False).stdout
    assert verdicts(said) == verdicts(PAGE.read_text(encoding="utf-8")) == EXAMPLE, said


def test_the_field_map_is_that_of_the_example() -> None:
    (block,) = blocks(LOGS, "yaml fields")
    assert block.text == (DOCS / "examples" / "locks.yaml").read_text()


def test_the_text_example_is_the_tested_field_map() -> None:
    (block,) = blocks(LOGS, "yaml groups")
    assert block.text == (DOCS.parent / "tests/fencepost/logs/cases/log-text-spring/groups.yaml").read_text()


def test_tables_are_complete() -> None:
    assert first_column(REFERENCE, "The field map") == list(field_map.FIELDS)
    assert first_column(REFERENCE, "Events") == list(EVENTS)
    assert first_column(LOGS, "Shipped field maps") == list(field_map.SHIPPED)
    assert sorted(first_column(REFERENCE, "What is checked")) == sorted(CLAIMS)
