"""A run's report in a browser: the violation first, on every screen and on paper, and any moment of it."""

from __future__ import annotations

import pytest

import checker
from checker.history import paused_collector
from fencepost.basics.run_folder import RunFolder
from fencepost.output.report import RunInfo, moments, render
from tests.fencepost.pages import HOSTILE
from tests.fencepost.report.logged_runs import logged
from tests.fencepost.report.long_run import long_report
from tests.fencepost.violations import two_holders
from tests.patience import until

CLAIMS = ("linearizable", "mutual-exclusion", "fencing")


@pytest.fixture(scope="module")
def address(tmp_path_factory):
    folder = RunFolder(tmp_path_factory.mktemp("report"))
    logged(folder, "n1", [(0.5, "started"), (9.002, "WARN lost the peers"), (11.5, f"stepped down {HOSTILE}")])
    logged(folder, "n2", [(0.6, "started"), (9.089, '{"level":"info","msg":"won the election"}')])
    return written(folder)


def written(folder):
    script = two_holders()
    script.call(3_000, 5, 5, "inspect", None, "ok", {"token": None}, key="k2")
    events = script.events()
    about = RunInfo(title="night", command="fencepost repro x", repro="name: night\n", folder=folder)
    folder.report.write_text(render(events, checker.check(events, CLAIMS).to_dict(), about))
    return folder.report.as_uri()


def opened(browser, address, width=1400, **options):
    page = browser.new_context(viewport={"width": width, "height": 900}, **options).new_page()
    page.set_default_timeout(60_000)
    page.goto(address)
    return page


@pytest.mark.live
@pytest.mark.parametrize(("width", "scheme"), [(400, "dark"), pytest.param(1400, "light", marks=pytest.mark.slow)])
def test_the_first_screen_tells_the_violation(browser, address, width, scheme):
    tells_the_violation(opened(browser, address, width, color_scheme=scheme), width)


@pytest.mark.live
@pytest.mark.slow
def test_a_long_report_is_small_and_tells_the_violation_first(browser, tmp_path):
    path = tmp_path / "report.html"
    with paused_collector():
        path.write_text(long_report(250_000), encoding="utf-8")
    assert path.stat().st_size < 8_000_000
    tells_the_violation(opened(browser, path.as_uri()), 1400)
    page = opened(browser, path.as_uri())
    assert "acquire k1 → granted, token 42" in page.locator(".told .moment .wrong").inner_text()
    assert not page.locator(".told .notes p").count()
    page.click(".told [name=all]")
    assert "only a sample" in page.locator(".told .notes").inner_text()
    green = """(canvas) => canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height).data
        .filter((value, at, all) => at % 4 == 1 && value > all[at - 1] + 50 && all[at + 2] > 90).length"""
    until(lambda: page.locator("#latency").evaluate(green) > 10_000, "the points of the whole run")
    page.context.close()


def tells_the_violation(page, width):
    assert page.evaluate("document.documentElement.scrollWidth") <= width
    assert "client 8" in page.locator("h1").inner_text().lower()
    for words in ("leader, term 3", "granted, token 41", "granted, token 42"):
        box = page.locator(".lanes .words", has_text=words).bounding_box()
        assert box["y"] + box["height"] < 900, words
    red = page.locator(".lanes .wrong .words")
    assert "token 42" in red.text_content()
    assert red.bounding_box()["x"] + red.bounding_box()["width"] <= width
    page.context.close()


@pytest.mark.live
@pytest.mark.slow
def test_on_paper_nothing_is_folded(browser, address):
    page = opened(browser, address)
    folded = "[...document.querySelectorAll('details.finding')].filter((one) => !one.open).length"
    assert page.evaluate(folded) > 0
    page.emulate_media(media="print")
    page.evaluate("dispatchEvent(new Event('beforeprint'))")
    assert page.evaluate(folded) == 0
    page.context.close()


def listed(page, section=".told"):
    """Return the calls and log lines of the selected time, without a call's duration and node."""
    without_small = "(row) => row.textContent.replace(row.querySelector('small')?.textContent ?? '', '')"
    rows = page.locator(f"{section} .moment li:is(.log, .call) .text")
    return rows.evaluate_all(f"(rows) => rows.map({without_small})")


def centre(page, words):
    """Return the position of the number that has a label, on the lowest lane's track, where nothing else is."""
    box = page.locator(".lanes .label", has_text=words).locator("circle").bounding_box()
    lane = page.locator(".lanes .lane").last.bounding_box()
    return box["x"] + box["width"] / 2, lane["y"] + lane["height"] - 2


def test_a_selected_moment_shows_its_calls_and_log_lines_and_a_search_finds_others(browser, address):
    page = opened(browser, address)
    assert listed(page)[-2:] == ["INFO  won the election", "acquire k1 → granted, token 42"]
    assert page.locator(".told .moment .wrong").count() == 1

    page.mouse.click(*centre(page, "granted, token 41"))
    assert listed(page)[0] == "acquire k1 → granted, token 41"
    assert "INFO  won the election" not in listed(page)
    page.locator(".failure .step", has_text="n2 leads").click()
    assert listed(page) == ["INFO  won the election"]
    page.mouse.move(*centre(page, "granted, token 41"))
    page.mouse.down()
    page.mouse.move(*centre(page, "granted, token 42"))
    page.mouse.up()
    assert {"WARN lost the peers", "INFO  won the election"} < set(listed(page))
    assert "started" not in listed(page)
    page.select_option(".told [name=source]", "n1")
    assert "WARN lost the peers" in listed(page)
    assert "INFO  won the election" not in listed(page)

    page.fill(".told [name=search]", "DOWN stepped")
    assert listed(page) == []
    page.get_by_role("button", name="whole run (1)").click()
    assert listed(page) == [f"stepped down {HOSTILE}"]
    assert page.locator("script").count() == 2
    page.context.close()


@pytest.mark.live
@pytest.mark.slow
def test_a_time_that_the_page_has_no_log_for_says_so(browser, tmp_path, monkeypatch):
    monkeypatch.setattr(moments, "LOG_BYTES_MAX", 4_000)
    logged(folder := RunFolder(tmp_path), "n1", [(tick / 100, f"tick {tick}") for tick in range(1_200)])
    page = opened(browser, written(folder))
    assert "tick 912" in listed(page)
    assert not page.locator(".told .notes p").count()
    page.locator(".failure .step", has_text="n1 leads").click()
    assert listed(page) == []
    assert "lacks lines of n1" in page.locator(".told .notes").inner_text()
    page.context.close()


def test_the_plots_of_the_whole_run_select_a_moment_and_zoom(browser, address):
    page = opened(browser, address)
    window, plot = page.locator("#window"), page.locator("#rate")
    whole = window.inner_text()
    plot.click(position={"x": 132 + (plot.bounding_box()["width"] - 144) * 3 / 12, "y": 40})
    assert listed(page, "#plots") == ["inspect k2 → free"]
    page.click("[data-zoom=in]")
    until(lambda: window.inner_text() != whole, "a part of the run")  # drawn with the next frame
    page.context.close()
