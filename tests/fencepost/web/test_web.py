"""`fencepost serve` in a real browser: the pages load, filter, follow a run, and show nothing but the store."""

from __future__ import annotations

import contextlib
import json
import re
import shutil
import subprocess
import sys
from http.client import HTTPConnection

import msgspec
import pytest

from cluster.places.ownership_markers import Harness
from fencepost.findings import storage
from tests.fencepost.violations import two_holders
from tests.fencepost.web.stored_runs import HOSTILE, add
from tests.patience import PATIENCE_S, until


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    path = tmp_path_factory.mktemp("served") / "store"
    entries = [add(path, "partitions", 1), add(path, "hostile", 2), add(path, "partitions", 3)]
    storage.update(path / "findings", entries, "2026-12-03")
    entries = [add(path, "partitions", 4, verdict="invalid", version="lockd 1.1"), add(path, "hostile", 5)]
    storage.update(path / "findings", entries, "2026-12-05")
    entries = [add(path, "partitions", 6, verdict="invalid", version="lockd 1.1", kind="another")]
    storage.update(path / "findings", entries, "2026-12-06")
    (path.parent / "secret").write_text("not yours")
    return path


@pytest.fixture(scope="module")
def address(store):
    with served(store) as found:
        yield found


@contextlib.contextmanager
def served(store, *options):
    command = "from fencepost.cli import main; main()"
    arguments = [sys.executable, "-c", command, "serve", "--port", "0", "--store", str(store), *options]
    server = subprocess.Popen(arguments, stdout=subprocess.PIPE, text=True)
    try:
        yield server.stdout.readline().strip().rstrip("/")
    finally:
        server.terminate()
        server.wait()


@pytest.fixture
def page(browser, address):
    page = browser.new_page(base_url=address)
    page.set_default_timeout(60_000)
    mistakes = []
    page.on("pageerror", lambda problem: mistakes.append(str(problem)))
    page.on("console", lambda message: mistakes.append(message.text) if message.type == "error" else None)
    yield page
    page.close()
    assert mistakes == []


@pytest.mark.live
@pytest.mark.slow
def test_what_is_new_comes_first_and_leads_to_its_story(page, address):
    page.goto(address)
    assert page.locator("h1").inner_text() == "1 new bug"
    assert page.locator("h2").all_inner_texts() == ["New", "Not seen"]
    assert page.locator(".nights").first.locator("i").count() == 2, "a bar for each night, also before it was there"
    page.select_option("select[name=claim]", "mutual-exclusion")
    page.wait_for_url("**claim=mutual-exclusion**")
    page.click("li.new a.title")
    assert "partition" in page.locator(".failure").inner_text()
    # Not `wait_for_function`, which the pages' security policy forbids.
    until(lambda: page.locator("img").evaluate("image => image.naturalWidth") > 0, "the picture")
    assert "Seen" in page.locator(".failure dt").all_inner_texts()
    assert page.locator("img").count() == 1
    page.click("text=The full report")
    assert page.locator(".told .moment .wrong").count() == 1
    page.go_back()
    page.click("text=the last good one")
    assert page.locator("h1").inner_text() == "the report"


@pytest.mark.live
@pytest.mark.slow
def test_what_is_accepted_is_no_news_and_says_why(page, store, tmp_path):
    [new] = [one for one in storage.load(store / "findings") if one.state == "new"]
    (tmp_path / "accepted.yaml").write_text(f"accepted: [{{signature: {new.id}, reason: our runbook says so}}]")
    with served(store, "--accepted", tmp_path / "accepted.yaml") as address:
        page.goto(address)
        assert page.locator("h2").all_inner_texts() == ["Not seen", "Accepted"]
        page.goto(f"{address}/findings/{new.id}")
        assert "accepted (our runbook says so)" in page.locator(".lead").inner_text()


@pytest.mark.live
@pytest.mark.slow
def test_runs_are_filtered_and_names_stay_text(page, address):
    page.goto(f"{address}/runs")
    assert page.locator("h1").inner_text() == "6 runs"
    assert HOSTILE in page.locator("tbody").inner_text()
    assert page.title() == "Runs · Fencepost"
    page.select_option("select[name=verdict]", "invalid")
    page.wait_for_url("**verdict=invalid**")
    assert page.locator("tbody tr").count() == 2
    page.click("text=report")
    assert page.locator("h1").inner_text() == "the report"


@pytest.mark.live
@pytest.mark.slow
def test_releases_are_compared(page, address):
    page.goto(f"{address}/releases")
    assert page.locator("h1").inner_text() == "lockd 1.1: 1 scenario got worse"


@pytest.mark.live
@pytest.mark.slow
def test_releases_have_the_trend_of_their_recoveries(page, address):
    page.goto(f"{address}/releases")
    row = page.locator("tr", has_text="partitions")
    told = ["lockd 1.0: 1.00 s, at worst 1.50 s", "lockd 1.1: 2.50 s, at worst 3.00 s"]
    assert row.locator("circle").all_text_contents() == told
    assert row.locator("circle.over").all_text_contents() == told[1:]
    bound, old, new = (
        one.bounding_box()["y"] + one.bounding_box()["height"] / 2 for one in row.locator("svg > :not(polyline)").all()
    )
    assert bound < new < old
    assert row.locator(".latest").inner_text() == "2.50 s\nof 2.8 s"


@pytest.mark.live
@pytest.mark.slow
def test_a_run_is_followed_live(page, address, store):
    run = store / "going" / "2026-12-07T00-00-00Z"
    run.mkdir(parents=True)
    try:
        (run / "versions.json").write_text(json.dumps({"place": "local", "harness": str(Harness.this())}))
        (run / "scenario.yaml").write_text("time_limit: 20s\n")
        page.goto(f"{address}/live")
        page.locator(".live-run").wait_for()
        events = two_holders().events()[:6]
        (run / "history.jsonl").write_bytes(b"".join(msgspec.json.encode(event) + b"\n" for event in events))
        page.get_by_text("partition: n1").wait_for()
    finally:
        shutil.rmtree(run.parent)


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize(("width", "scheme"), [(400, "dark"), (1400, "light")])
def test_every_page_fits(browser, address, width, scheme):
    context = browser.new_context(viewport={"width": width, "height": 900}, color_scheme=scheme)
    page = context.new_page()
    for path in ("/", "/runs", "/releases", "/live"):
        page.goto(address + path)
        assert page.evaluate("document.documentElement.scrollWidth") <= width
    light = page.evaluate("getComputedStyle(document.body).backgroundColor") == "rgb(246, 247, 249)"
    assert light is (scheme == "light")
    context.close()


def status(address, path, host=None):
    """Of a path exactly as given, which a browser would tidy."""
    name = re.sub("^http://", "", address)
    connection = HTTPConnection(name, timeout=PATIENCE_S)
    connection.request("GET", path, headers={"Host": host or name})
    return connection.getresponse().status


@pytest.mark.parametrize(
    "path",
    [
        "/runs/../../secret",
        "/runs/partitions/..%2f..%2f/secret",
        "/runs/partitions/2026-12-01T00-00-00Z/..%2f..%2f..%2f..%2fsecret",
        "/runs/partitions/2026-12-01T00-00-00Z/versions.json",
        "/findings/..%2f..%2fsecret",
        "/nothing",
    ],
)
def test_nothing_else_is_served(address, path):
    assert status(address, path) == 404


def test_the_cases_of_a_lock_test_are_served(address, store):
    cases = store / "partitions/2026-12-01T00-00-00Z/cases"
    (cases / "give-up.2").mkdir(parents=True)
    for name in ("scenario.yaml", "report.html", "other.txt"):
        (cases / "give-up.2" / name).write_text("")
    (cases / "link").symlink_to(cases / "give-up.2")
    paths = ("give-up.2/report.html", "give-up.2/other.txt", "link/report.html", "%2e%2e/report.html", "no/report.html")
    found = [status(address, f"/runs/partitions/2026-12-01T00-00-00Z/cases/{path}") for path in paths]
    assert found == [200, 404, 404, 404, 404]


def test_the_node_logs_that_a_report_links_are_served(address, store):
    (home := store / "partitions/2026-12-01T00-00-00Z/nodes/n1").mkdir(parents=True)
    for name in ("timed.log", "applied.jsonl"):
        (home / name).write_text("")
    paths = ("n1/timed.log", "n1/applied.jsonl", "n2/timed.log", "%2e%2e/versions.json")
    found = [status(address, f"/runs/partitions/2026-12-01T00-00-00Z/nodes/{path}") for path in paths]
    assert found == [200, 404, 404, 404]
    (clients := home.parents[1] / "clients").mkdir()
    for name in ("client-0.timed.log", "other.txt"):
        (clients / name).write_text("")
    paths = ("clients/client-0.timed.log", "clients/other.txt", "clients/report.html", "client-0.timed.log")
    assert [status(address, f"/runs/partitions/2026-12-01T00-00-00Z/{path}") for path in paths] == [200, 404, 404, 404]


def test_only_its_own_names_are_answered(address):
    assert status(address, "/") == 200
    assert status(address, "/", host="evil.example") == 400


def test_every_page_is_served(address):
    assert [status(address, path) for path in ("/", "/runs", "/releases", "/live")] == [200] * 4
