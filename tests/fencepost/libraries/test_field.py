"""The page about locks that people run: its facts fit the scenarios, and it says what its data say."""

from __future__ import annotations

import json
import re
from collections import Counter
from pathlib import Path

import pytest

from cluster.libraries import adapter
from cluster.registry import UnknownNameError
from fencepost import scenario
from fencepost.commands.field import told
from fencepost.exits import UserError
from fencepost.field import facts, observations, page
from fencepost.scenario import adapters, shipped
from fencepost.scenario.suite_file import SuiteEntry, load
from fencepost.store import index
from fencepost.suites import latest_releases
from tests.docs.markdown import DOCS

STORIES = facts.read()


def test_every_scenario_of_the_field_is_in_its_suite_and_has_its_facts() -> None:
    in_suite = {entry.file.stem for entry in load(shipped.resolve(Path("field"))).entries}
    assert in_suite == {file.stem for file in facts.FIELD.glob("*.yaml")}
    assert in_suite == {name for story in STORIES for name in (story.name, story.control) if name is not None}


def test_whatever_expects_no_violation_is_run_again_and_again() -> None:
    again = Counter(entry.file for entry in load(shipped.resolve(Path("field-controls"))).entries)
    assert set(again) == {file for file in facts.FIELD.glob("*.yaml") if not scenario.load(file).expect.invalid}
    assert set(again.values()) == {20}


def test_every_adapter_has_fewer_than_40_lines() -> None:
    lines = {file.name: len(file.read_text().splitlines()) for file in adapters.SHIPPED.glob("*.py")}
    assert lines
    assert not {name: count for name, count in lines.items() if count >= 40}


@pytest.mark.parametrize("name", adapter.shipped(adapters.SHIPPED))
def test_an_adapter_gives_its_library_the_whole_lease(name: str) -> None:
    """With a shorter one its locks end early, and the library is blamed."""
    found = adapters.find(name, None)
    if adapters.promised(found).lease in ("ends", "renewed"):
        uses = re.sub(r"def .*|\b(int|round|floor)\((server\.)?lease_s\)", "", found.file.read_text())
        assert "lease_s" in uses


@pytest.mark.parametrize("name", [*adapters.MOVED, "python_redis_lock:Kept"])
def test_a_class_that_has_moved_is_found_by_its_old_name_unless_the_file_is_ones_own(name: str, tmp_path: Path) -> None:
    module, class_name = name.replace("-", "_").split(":")
    found = adapters.find(name, tmp_path / "copied.yaml")
    assert (found.name, found.class_name) == (name, class_name)
    (tmp_path / f"{module}.py").write_text((adapters.SHIPPED / f"{module}.py").read_text())
    with pytest.raises(UnknownNameError, match=f"has no class {class_name}"):
        adapters.find(name, tmp_path / "copied.yaml")


def test_the_page_is_what_its_data_and_the_facts_make_of_it() -> None:
    found = DOCS / "findings.md"
    assert found.read_text() == page.page(STORIES, told(found.with_suffix(".json")))


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("[sherlock-expire-none]\nlibrary = 'sherlock'\nkind = 'broken'", "found the kind 'broken'"),
        ("[sherlock-expire-none]\nlibrary = 'sherlock'\nkind = 'breaks'\nhappened = 'it did'", "found no promise"),
        (
            "[sherlock-expire-none]\nlibrary = 'x'\nkind = 'holds'\nhappened = 'it did'",
            "expects a violation, and its kind",
        ),
        ("[no-such-story]\nlibrary = 'x'\nkind = 'holds'\nhappened = 'it did'", "no such file"),
        ("[etcd-lock]\nlibrary = 'etcd'\nkind = 'holds'\nhapened = 'it did'", "unknown field hapened"),
        ("[etcd-lock", "is no TOML"),
    ],
)
def test_wrong_facts_are_named(text: str, complaint: str, tmp_path: Path) -> None:
    (tmp_path / "facts.toml").write_text(text)
    with pytest.raises(UserError, match=complaint):
        facts.read(tmp_path / "facts.toml")


def recorded(store: Path, time: str, version: str, *, shown: bool) -> None:
    """A run of sherlock-expire-none, as far as the page looks at it."""
    folder = store / "sherlock-expire-none" / time
    folder.mkdir(parents=True)
    (folder / "scenario.yaml").write_text((facts.FIELD / "sherlock-expire-none.yaml").read_text())
    packages = {"sherlock": version, "redis": "8.2.1", "pip": "25.0"}
    system = {"name": "redis", "version": "Redis server v=7.0.15 sha=0"}
    (folder / "versions.json").write_text(json.dumps({"system": system, "library": {"packages": packages}}))
    finding = {"operations": [{"completed_s": 0.5}, {"completed_s": 0.25}]}
    claim = {"verdict": "invalid" if shown else "valid", "findings": [finding] if shown else []}
    run = {"scenario": "sherlock-expire-none", "seed": 0, "expected": shown, "exit_code": int(shown)}
    results = {"verdict": claim["verdict"], "claims": {"mutual-exclusion": claim}, "run": run}
    (folder / "results.json").write_text(json.dumps(results))


def test_runs_of_the_newest_versions_are_counted(tmp_path: Path) -> None:
    recorded(tmp_path, "2026-01-01T00-00-00Z", "0.4.0", shown=True)
    recorded(tmp_path, "2026-01-02T00-00-00Z", "0.4.1", shown=False)
    recorded(tmp_path, "2026-01-03T00-00-00Z", "0.4.1", shown=True)
    found = observations.of(facts.FIELD / "sherlock-expire-none.yaml", tmp_path, index.runs(tmp_path, keep=False))
    assert found == observations.Seen(2, 1, 0.5, {"sherlock": "0.4.1", "redis": "8.2.1"}, "redis 7.0.15")
    (story,) = (one for one in STORIES if one.name == "sherlock-expire-none")
    text = page.page([story], {story.name: found})
    assert "| sherlock 0.4.1, redis 8.2.1 |" in text
    assert "| 1 of 2, after 0.5 s; control not run |" in text
    never = observations.Seen(2, 0, None, found.packages, found.server)
    assert story.promise not in page.page([story], {story.name: never}), "a promise that no run has broken"


def test_the_newest_release_takes_the_place_of_the_pinned_one(monkeypatch: pytest.MonkeyPatch) -> None:
    newest = {"sherlock": "0.5.0", "redis": "8.2.1"}
    monkeypatch.setattr(latest_releases.environment, "newest", lambda name, _: newest[name])
    names = ("sherlock-renew", "redis-release-retry", "redis-release-outage", "etcd-lock")
    entries = [SuiteEntry(facts.FIELD / f"{name}.yaml") for name in names]
    found = [one.version for one in latest_releases.with_newest(entries, print)]
    assert found == ["sherlock==0.5.0 redis==8.2.1", None, "redis==8.2.1", None]
