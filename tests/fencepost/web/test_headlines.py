"""A page of `fencepost serve` claims no more than the runs have shown."""

import re

import pytest
from starlette.requests import Request

from fencepost.gates.web.app import Pages
from tests.fencepost.suites.calm import CALM
from tests.fencepost.typed import fencepost
from tests.fencepost.web.stored_runs import add


async def headline(store, page):
    response = await page(Pages(store, store / "findings", None, {}), Request({"type": "http", "query_string": b""}))
    return re.search("<h1>(.*)</h1>", response.body.decode())[1]


@pytest.fixture(params=[("", 0), (", {scenario: ok.yaml, place: local, time_limit: 10m}", 2)], ids=["whole", "short"])
def night(request, tmp_path):
    more, code = request.param
    (tmp_path / "ok.yaml").write_text(CALM)
    (tmp_path / "night.yaml").write_text(f"scenarios: [ok.yaml{more}]")
    assert fencepost("suite", "night.yaml", *["--for=11s"] * bool(more), cwd=tmp_path).returncode == code
    return tmp_path / "store", code


async def test_an_incomplete_or_killed_night_is_no_good_one(night):
    store, code = night
    assert ("Incomplete" in await headline(store, Pages.findings)) == bool(code)
    (journal,) = store.glob("suites/*/*/journal.jsonl")
    journal.with_name("shown.json").unlink()
    assert ("Incomplete" in await headline(store, Pages.findings)) == bool(code)
    journal.write_text("".join(journal.read_text().splitlines(keepends=True)[:-1]))
    assert "Incomplete" in await headline(store, Pages.findings)


@pytest.mark.parametrize("second", ["kills", "pauses"])
async def test_only_versions_with_a_common_scenario_are_compared(second, tmp_path):
    add(tmp_path, "kills", 1)
    add(tmp_path, second, 2, version="lockd 1.1")
    assert ("nothing got worse" in await headline(tmp_path, Pages.releases)) == (second == "kills")
