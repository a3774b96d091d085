"""The generated pages are current, and leave nothing out."""

from __future__ import annotations

import re

import pytest

from nemesis.kinds import KINDS
from tests.docs.markdown import ROOT
from tools.reference.__main__ import DIRECTORY, PAGES, render


@pytest.mark.parametrize("name", PAGES)
def test_the_page_is_current(name: str) -> None:
    assert (DIRECTORY / f"{name}.md").read_text(encoding="utf-8") == render(name), "run `make docs`"


def test_every_fault_and_option_is_described() -> None:
    assert not [name for name, kind in KINDS.items() if not all(one.about for one in (kind, *kind.parameters.values()))]


def test_the_sample_locks_get_every_case_that_the_source_names() -> None:
    unlisted = {"neighbour_cases", "quorum_probe"}  # these decide how to test, and judge no lock
    files = [file for file in (ROOT / "fencepost/campaigns/locktest").rglob("*.py") if file.stem not in unlisted]
    source = "".join(file.read_text(encoding="utf-8") for file in files)
    named = re.findall(r'(?:\.case|ClusterFault|RequestFault)\(\s*f?"([a-z][\w-]+)', source)
    page = (DIRECTORY / "cases.md").read_text(encoding="utf-8")
    assert named
    assert not [name for name in named if not re.search(rf"- `(\w+\.)*{name}", page)]
