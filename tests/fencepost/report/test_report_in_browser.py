"""A run's report as somebody sees it: the violation first, on every screen and on paper, and plots that zoom."""

from __future__ import annotations

import pytest

import checker
from checker.history import paused_collector
from fencepost.report import RunInfo, render
from tests.fencepost.report.long_run import long_report
from tests.fencepost.violations import TWO_HOLDERS, two_holders
from tests.patience import until

CLAIMS = ("linearizable", "mutual-exclusion", "fencing")


@pytest.fixture(scope="module")
def address(tmp_path_factory):
    events = two_holders().events()
    results = checker.check(events, CLAIMS).to_dict()
    path = tmp_path_factory.mktemp("report") / "report.html"
    path.write_text(render(events, results, RunInfo(title="night", command="fencepost repro x", repro="name: night\n")))
    return path.as_uri()


def opened(browser, address, width=1400, **options):
    page = browser.new_context(viewport={"width": width, "height": 900}, **options).new_page()
    page.set_default_timeout(60_000)
    page.goto(address)
    return page


@pytest.mark.parametrize(("width", "scheme"), [(400, "dark"), pytest.param(1400, "light", marks=pytest.mark.slow)])
def test_the_first_screen_tells_the_violation(browser, address, width, scheme):
    tells_the_violation(opened(browser, address, width, color_scheme=scheme), width)


@pytest.mark.slow
def test_a_long_report_is_small_and_tells_the_violation_first(browser, tmp_path):
    path = tmp_path / "report.html"
    with paused_collector():
        path.write_text(long_report(250_000), encoding="utf-8")
    assert path.stat().st_size < 4_000_000
    tells_the_violation(opened(browser, path.as_uri()), 1400)
    page = opened(browser, path.as_uri())
    page.click("[data-zoom=all]")
    green = """(canvas) => canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height).data
        .filter((value, at, all) => at % 4 == 1 && value > all[at - 1] + 50 && all[at + 2] > 90).length"""
    until(lambda: page.locator("#latency").evaluate(green) > 10_000, "the points of the whole run")
    page.context.close()


def tells_the_violation(page, width):
    assert page.evaluate("document.documentElement.scrollWidth") <= width
    assert page.locator("h1").inner_text() == TWO_HOLDERS
    for words in ("n1 is cut off", "holds k1, token 41", "holds k1 too, token 42"):
        box = page.locator(".story text", has_text=words).first.bounding_box()
        assert box["y"] + box["height"] < 900, words
    page.context.close()


@pytest.mark.slow
def test_on_paper_nothing_is_folded(browser, address):
    page = opened(browser, address)
    folded = "[...document.querySelectorAll('details.finding')].filter((one) => !one.open).length"
    assert page.evaluate(folded) > 0
    page.emulate_media(media="print")
    page.evaluate("dispatchEvent(new Event('beforeprint'))")
    assert page.evaluate(folded) == 0
    page.context.close()


def test_plots_begin_at_the_violation_and_zoom(browser, address):
    page = opened(browser, address)
    window = page.locator("#window")
    near = window.inner_text()
    page.click("[data-zoom=all]")
    until(lambda: window.inner_text() != near, "the whole run")  # drawn with the next frame
    page.click("[data-zoom=in]")
    until(lambda: not window.inner_text().startswith("0"), "a part of the run")
    page.context.close()
