"""The HTML report of a run with 250,000 operations and a violation: its size, and the time that Chromium takes to draw
and zoom it without a GPU. Medians; "processor" is the CPU time of the page's main thread.

python -m bench.report
"""

from __future__ import annotations

import shutil
import tempfile
from pathlib import Path
from statistics import median

ROUNDS = 5
OPERATIONS = 250_000

#: Returns the milliseconds from the page's start, or from a click on a zoom button, to the frame after it is drawn.
_DRAWN = """async (zoom) => {
  const began = zoom ? performance.now() : 0;
  if (zoom) document.querySelector(`[data-zoom=${zoom}]`).click();
  await new Promise(requestAnimationFrame);
  await new Promise(requestAnimationFrame);
  return performance.now() - began;
}"""
_STEPS = {"loaded and drawn": None, "zoomed out to the whole run": "all", "zoomed in from there": "in"}


def main() -> None:
    from tests.fencepost.report.long_run import long_report

    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "report.html"
        path.write_text(long_report(OPERATIONS), encoding="utf-8")
        measure(path)


def measure(path: Path) -> None:
    from playwright.sync_api import sync_playwright

    times: dict[str, list[tuple[float, float]]] = {name: [] for name in _STEPS}
    with sync_playwright() as playwright:
        program = shutil.which("chromium") or shutil.which("google-chrome")
        browser = playwright.chromium.launch(executable_path=program, args=["--no-sandbox"])
        for _ in range(ROUNDS):
            page = browser.new_page(viewport={"width": 1400, "height": 900})
            tools = page.context.new_cdp_session(page)
            tools.send("Performance.enable", {"timeDomain": "threadTicks"})
            page.goto(path.as_uri())
            before = 0.0
            for name, zoom in _STEPS.items():
                waited = page.evaluate(_DRAWN, zoom) / 1000
                metrics = {one["name"]: one["value"] for one in tools.send("Performance.getMetrics")["metrics"]}
                times[name].append((waited, metrics["TaskDuration"] - before))
                before = metrics["TaskDuration"]
                page.evaluate("document.querySelector('[data-zoom]').scrollIntoView()")
            page.close()
        browser.close()
    print(f"{f'{path.stat().st_size / 1e6:.1f} MB':<28}{'waited':>9}{'processor':>11}")
    for name, seen in times.items():
        waited, used = map(median, zip(*seen, strict=True))
        print(f"{name:<28}{waited:>7.3f} s{used:>9.3f} s")


if __name__ == "__main__":
    main()
