"""The field scenarios and their adapters, and the findings page that is generated from them."""

import ast
import functools
import json
import re
from collections import Counter
from pathlib import Path

import msgspec
import pytest

from cluster.libraries import adapter_metadata
from cluster.registry import UnknownNameError
from fencepost.basics.exits import UserError
from fencepost.commands.findings_page import RUNS, TESTS, saved
from fencepost.gates.findings_page import facts, guarantees, page, run_summaries
from fencepost.gates.findings_page.run_summaries import RunCounts
from fencepost.gates.suites import latest_releases
from fencepost.results.lock_test import LockTestResult, State
from fencepost.runs.store import index
from fencepost.scenario import adapters, shipped
from fencepost.scenario.suite_file import SuiteEntry, load
from tests.docs.markdown import DOCS

#: Read on first use, or every pytest worker would spend a second on it while collecting.
known = functools.cache(facts.read)
PAGE = DOCS / "findings.md"
SEEN, TESTED = saved(PAGE.with_suffix(RUNS), RunCounts), saved(PAGE.with_suffix(TESTS), run_summaries.LockTestSummary)


@pytest.mark.live
@pytest.mark.slow
def test_every_scenario_is_in_the_suite_and_has_facts():
    in_suite = {entry.file.stem for entry in load(shipped.resolve(Path("field"))).entries}
    assert in_suite == {file.stem for file in facts.FIELD.glob("*.yaml")} == set(known().scenarios)


def test_every_scenario_without_a_violation_is_in_the_suite_of_controls():
    repeats = Counter(entry.file.stem for entry in load(shipped.resolve(Path("field-controls"))).entries)
    violating = {name for entry in known().findings.values() if entry.kind != "holds" for name in entry.scenarios}
    assert repeats == dict.fromkeys(set(known().scenarios) - violating, 20)


def test_every_adapter_class_has_fewer_than_40_lines():
    classes = [
        (file.name, node)
        for file in adapters.SHIPPED.glob("*.py")
        for node in ast.parse(file.read_text()).body
        if isinstance(node, ast.ClassDef)
    ]
    assert classes
    assert not [(file, node.name) for file, node in classes if node.end_lineno - node.lineno >= 39]


@pytest.mark.parametrize("name", adapter_metadata.shipped(adapters.SHIPPED))
def test_an_adapter_gives_its_library_the_whole_lease(name):
    """With a shorter one its locks end early, and the library is blamed."""
    found = adapters.find(name, None)
    if adapters.promised(found).lease in ("ends", "renewed"):
        uses = re.sub(r"def .*|\b(int|round|floor)\((server\.)?lease_s\)", "", found.file.read_text())
        assert "lease_s" in uses


def test_merged_adapters_keep_their_names_and_settings():
    for name, merged in adapters.MERGED.items():
        assert adapters.find(name, None).file == adapters.find(merged, None).file
    for name, class_name, lease in [
        ("redis-extend", "Extended", "ends"),
        ("redis_extend:Shortened", "Shortened", "ends"),
        ("redis-from-url:FromUrl", "FromUrl", "never"),
        ("portalocker", "Portalocker", "session"),
        ("portalocker-unfenced:Patient", "Patient", "session"),
        ("python-redis-lock:Kept", "Kept", "renewed"),
    ]:
        found = adapters.find(name, None)
        assert (found.name, found.class_name, adapters.promised(found).lease) == (name, class_name, lease)
    assert "token" not in adapters.find("portalocker-unfenced", None).can
    assert (adapters.find("symfony-pdo", None).server, adapters.find("symfony", None).server) == ("postgresql", "redis")


def test_a_users_file_hides_a_merged_adapter(tmp_path):
    (tmp_path / "redis_extend.py").write_text("class Mine: ...")
    with pytest.raises(UnknownNameError, match="has no class Extended"):
        adapters.find("redis-extend:Extended", tmp_path / "scenario.yaml")


@pytest.mark.parametrize(
    ("variants", "complaint"),
    [
        ("{fast: {server: redis}}", "no variant 'slow'.*fast"),
        ("{slow: {comand: x}}", "comand"),
        ("{very-slow: {server: redis}}", "letters, digits and underscores"),
        ("[slow]", "a mapping"),
    ],
)
def test_a_wrong_variant_of_a_program_is_named(variants, complaint, tmp_path):
    (tmp_path / "mine.yaml").write_text(f"server: files\ncommand: 'true'\nvariants: {variants}")
    with pytest.raises(UnknownNameError, match=complaint):
        adapters.find("mine.yaml:slow", tmp_path / "scenario.yaml")


def test_the_page_is_up_to_date():
    assert PAGE.read_text() == page.page(known(), SEEN, TESTED)


def table(text, heading):
    """Return the rows of the last table in a section, as dictionaries."""
    block = re.findall(r"(?m)(?:^\|.*\n)+", text.partition(f"## {heading}\n")[2].partition("\n## ")[0])[-1]
    header, _, *rows = ([cell.strip() for cell in line.split("|")[1:-1]] for line in block.splitlines())
    return [dict(zip(header, row, strict=True)) for row in rows]


def test_the_published_table_contradicts_no_entry():
    text = PAGE.read_text()
    rows = table(text, "Libraries by guarantee")
    assert {row["Adapter"].strip("`") for row in rows} >= set(known().libraries)
    for entry in (entry for entry in known().findings.values() if entry.kind == "bug"):
        number = re.search(rf"### (\d+)\. {re.escape(f'{entry.library}: {entry.title}')}", text)[1]
        for scenario in entry.scenarios:
            run = SEEN[scenario]
            names = {known().libraries[name].name for name, test in TESTED.items() if test.release == run.release}
            labels = {f"{name} {run.library}" for name in names or [entry.library]}
            about = [row for row in rows if row["Library"] in labels and row["Server"] == run.backend]
            columns = [title for title, claims in guarantees.COLUMNS.items() if facts.violated(scenario) & set(claims)]
            cells = [row[column] for row in about for column in columns]
            assert cells, scenario
            assert all(number in re.findall(r"\d+", cell) and "broken" in cell for cell in cells), (scenario, cells)


@pytest.mark.parametrize(
    ("version", "state", "cell"),
    [("0.4.1", State.HELD, "**broken**: 1"), ("0.5", State.HELD, "held"), ("0.5", State.BROKEN, "-")],
)
def test_an_entry_overrides_the_test_of_the_same_release(version, state, cell):
    names = ("sherlock-expire-none", "sherlock-expire-none-control")
    seen = dict.fromkeys(names, RunCounts({"sherlock": "0.4.1"}, "redis 7.0.15", runs=1, as_expected=1))
    test = run_summaries.LockTestSummary({"sherlock": version}, "redis 7.0.15", 9, {"mutual-exclusion": state})
    assert table(page.page(known(), seen, {"sherlock": test}), "Libraries by guarantee")[0]["Mutual exclusion"] == cell


@pytest.mark.parametrize(("affected", "fixed_by"), [("0.4.0", "0.4.1"), ("0.3.2", "0.4.1 or earlier")])
def test_a_fixing_release_is_named_only_if_its_predecessor_ran_too(affected, fixed_by):
    seen = {
        name: RunCounts({"sherlock": version}, "redis 7.0.15", runs=1, as_expected=1)
        for name, version in (("sherlock-renew", affected), ("sherlock-renew-control", "0.4.1"))
    }
    assert table(page.page(known(), seen, {}), "Fixed")[0]["Fixed by"] == fixed_by


def test_a_server_bug_is_not_held_against_its_client():
    seen = {
        f"nats-concurrent-create{end}": RunCounts({"nats-py": "2.17.0"}, f"nats {version}", runs=1, as_expected=1)
        for end, version in (("", "2.9.10"), (facts.CONTROL, "2.15.1"))
    }
    text = page.page(known(), seen, {})
    (row,) = table(text, "Fixed")
    assert (row["Affected"], row["Fixed by"]) == ("nats-server 2.9.10", "2.15.1 or earlier")
    assert "2.17.0" not in text


@pytest.mark.parametrize(
    ("name", "fields", "complaint"),
    [
        ("sherlock-expire-none", "kind = 'broken'", "'broken'"),
        ("sherlock-expire-none", "kind = 'bug'", "workaround is missing"),
        ("sherlock-expire-none", "kind = 'holds'", "expects a violation"),
        ("no-such-scenario", "kind = 'holds'", "no-such-scenario"),
        ("etcd-lock", "kind = 'holds'\nreport = 'x'", "unknown field `report`"),
        ("etcd-lock", "kind = 'holds'\nreports = ['issue 1']", "reports"),
        ("etcd-lock", "kind = 'holds'\nshared_by = ['y']", "no library y"),
        ("etcd-lock", "[", "facts.toml"),
    ],
)
def test_wrong_facts_are_named(name, fields, complaint, tmp_path):
    (tmp_path / "facts.toml").write_text(f"[findings.{name}]\nlibrary = 'x'\nhappened = 'y'\n{fields}")
    with pytest.raises(UserError, match=complaint):
        facts.read(tmp_path / "facts.toml")


def record(folder, text, version, *, violated):
    """Write the parts of a run directory that the page reads."""
    folder.mkdir(parents=True)
    (folder / "scenario.yaml").write_text(text)
    packages = {"sherlock": version, "redis": "8.2.1", "pip": "25.0"}
    system = {"name": "redis", "version": "Redis server v=7.0.15 sha=0"}
    (folder / "versions.json").write_text(json.dumps({"system": system, "library": {"packages": packages}}))
    run = {"scenario": folder.parent.name, "seed": 0, "expected": violated, "exit_code": int(violated)}
    (folder / "results.json").write_text(json.dumps({"verdict": "invalid" if violated else "valid", "run": run}))


def test_only_runs_of_the_newest_versions_are_counted(tmp_path):
    file = facts.file_of("sherlock-expire-none")
    for day, version, violated in [(1, "0.4.0", True), (2, "0.4.1", False), (3, "0.4.1", True)]:
        record(tmp_path / file.stem / f"2026-01-0{day}T00-00-00Z", file.read_text(), version, violated=violated)
    found = run_summaries.of(file, tmp_path, index.runs(tmp_path, keep=False))
    assert found == RunCounts({"sherlock": "0.4.1", "redis": "8.2.1"}, "redis 7.0.15", runs=2, as_expected=1)


@pytest.mark.parametrize(("shown", "control", "published"), [(1, 2, True), (0, 2, False), (1, 0, False)])
def test_a_bug_is_published_only_with_a_violation_and_a_passing_control(shown, control, published):
    name = "sherlock-expire-none"
    seen = {
        one: RunCounts({"sherlock": "0.4.1"}, "redis 7.0.15", runs=2, as_expected=count)
        for one, count in [(name, shown), (name + facts.CONTROL, control)]
    }
    text = " ".join(page.page(known(), seen, {}).split())
    assert (known().findings[name].title in text) == published
    assert ("(shown in 1/2, control passed 2/2)" in text) == published


def test_the_table_takes_the_newest_complete_test(tmp_path):
    rows = {
        "no fault": {"mutual-exclusion": State.HELD, "available": State.HELD, "told": State.NOT_EXERCISED},
        "threads": {"mutual-exclusion": State.NOT_PROMISED, "available": State.BROKEN, "told": State.NOT_EXERCISED},
    }
    for day, settings, problems in [(1, "standard", []), (2, "{only: [release]}", []), (3, "standard", ["SIGINT"])]:
        folder = tmp_path / "test-sherlock" / f"2026-01-0{day}T00-00-00Z"
        record(folder, f"library: sherlock\ntest: {settings}", f"0.{day}", violated=True)
        result = LockTestResult("sherlock", "redis", "invalid", 1, 1, "", rows, [], problems, [], {}, [])
        (folder / "test.json").write_bytes(msgspec.json.encode(result))
    found = run_summaries.tested("sherlock", tmp_path, index.runs(tmp_path, keep=False))
    assert found.library == "0.1"
    assert found.claims == {"mutual-exclusion": State.HELD, "available": State.BROKEN, "told": State.NOT_EXERCISED}


def test_the_newest_release_takes_the_place_of_the_pinned_one(monkeypatch: pytest.MonkeyPatch) -> None:
    newest = {"sherlock": "0.5.0", "redis": "8.2.1"}
    monkeypatch.setattr(latest_releases.venvs, "newest", lambda name: newest[name])
    names = ("sherlock-renew", "redis-release-retry", "redis-release-outage", "etcd-lock")
    entries = [SuiteEntry(facts.FIELD / f"{name}.yaml") for name in names]
    found = [one.version for one in latest_releases.with_newest(entries, print)]
    assert found == ["sherlock==0.5.0 redis==8.2.1", None, "redis==8.2.1", None]
