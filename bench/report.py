"""The HTML report of a run with 100,000 calls, 3 MB of logs and a violation: its size, and the time that Chromium
takes to open, search and zoom it without a GPU. Medians; "processor" is the CPU time of the page's main thread.

python -m bench.report
"""

from __future__ import annotations

import shutil
import tempfile
from pathlib import Path
from statistics import median

ROUNDS = 5
OPERATIONS = 100_000
LOG_LINES = 10_000

#: Returns the milliseconds from the page's start, or from an action, to the frame after it is drawn.
_DRAWN = """async (action) => {
  const began = action ? performance.now() : 0;
  const [selector, typed] = action ?? [], control = selector && document.querySelector(selector);
  if (typed) Object.assign(control, { value: typed }).dispatchEvent(new Event("input"));
  else control?.click();
  await new Promise(requestAnimationFrame);
  await new Promise(requestAnimationFrame);
  return performance.now() - began;
}"""
_STEPS = {
    "loaded and drawn": None,
    "selected a moment": [".failure .step"],
    "searched the whole run": ["#plots [name=search]", "token 42"],
    "zoomed the plots": ["[data-zoom=in]"],
}


def main() -> None:
    from fencepost.basics.run_folder import RunFolder
    from tests.fencepost.report.logged_runs import logged
    from tests.fencepost.report.long_run import long_report

    with tempfile.TemporaryDirectory() as folder:
        run = RunFolder(Path(folder))
        line = "INFO raft: appended an entry at index {} and sent it to both followers, which have confirmed it"
        for node in ("n1", "n2", "n3"):
            logged(run, node, [(number / 25, line.format(number)) for number in range(LOG_LINES)])
        run.report.write_text(long_report(OPERATIONS, run), encoding="utf-8")
        measure(run.report)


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
            page.goto(path.as_uri(), timeout=0)
            before = 0.0
            for name, action in _STEPS.items():
                waited = page.evaluate(_DRAWN, action) / 1000
                metrics = {one["name"]: one["value"] for one in tools.send("Performance.getMetrics")["metrics"]}
                times[name].append((waited, metrics["TaskDuration"] - before))
                before = metrics["TaskDuration"]
            page.close()
        browser.close()
    print(f"{f'{path.stat().st_size / 1e6:.1f} MB':<28}{'waited':>9}{'processor':>11}")
    for name, seen in times.items():
        waited, used = map(median, zip(*seen, strict=True))
        print(f"{name:<28}{waited:>7.3f} s{used:>9.3f} s")


if __name__ == "__main__":
    main()
