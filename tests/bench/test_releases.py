"""The benchmark of released servers counts only a bug's own symptom."""

from __future__ import annotations

import json
import math
import os
from dataclasses import replace

import pytest

from bench.releases import images, shelf, with_fencepost
from bench.releases.__main__ import median_s
from bench.releases.bugs import BUGS, Measurement
from cluster.libraries import adapter_metadata
from fencepost import scenario
from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.scenario.rules import trigger_validation


@pytest.mark.parametrize("name", BUGS)
def test_a_bug_has_its_images_and_its_adapter(name):
    bug = BUGS[name]
    assert bug.buggy != bug.control
    assert {bug.buggy.image, bug.control.image} <= images.IMAGES.keys()
    assert "compose" in adapter_metadata.find(bug.adapter, [bug.buggy.folder]).cluster


def test_a_search_is_stopped_only_by_the_symptom(tmp_path):
    file = tmp_path / "lock/stamp/sightings.jsonl"
    file.parent.mkdir(parents=True)
    seen = [(1, "mutual-exclusion", "kill"), (2, "fencing", "pause"), (3, "agreement", "kill")]
    text = "".join(json.dumps({"seconds": at, "claims": [claim], "kinds": [kind]}) + "\n" for at, claim, kind in seen)
    file.write_text(text[:-5])
    assert with_fencepost.first_sighting_s(BUGS["etcd-13766"], tmp_path) is None
    file.write_text(text)
    assert with_fencepost.first_sighting_s(BUGS["etcd-13766"], tmp_path) == 3


@pytest.mark.parametrize(
    ("name", "guarantees", "symptom_s"),
    [
        ("cluster.power-all", {"fencing": "broken"}, 30),
        ("cluster.power-all", {"fencing": "not promised", "available": "broken"}, None),
        ("cluster.no-fault", {"fencing": "broken"}, None),
    ],
)
def test_a_test_shows_the_symptom_only_in_its_case(tmp_path, name, guarantees, symptom_s):
    history = tmp_path / "history.jsonl"
    history.write_text('{"index": 0, "time": 0, "process": "nemesis", "type": "info", "f": "phase"}\n')
    os.utime(history, (130, 130))
    case = {"name": name, "folder": tmp_path.name, "guarantees": guarantees}
    result = {"folder": tmp_path.parent, "cases": [case], "reruns": [], "seconds": 50}
    result |= {"verdict": "invalid", "failures": [], "problems": []}
    assert with_fencepost.of_test(BUGS["nats-7564"], result, started=100).symptom_s == symptom_s


@pytest.mark.parametrize(("times", "median"), [((10, 50, None), 50), ((10, None, None), math.inf)])
def test_misses_count_towards_the_median(times, median):
    assert median_s([Measurement(seconds, 600, 0, 0) for seconds in times]) == median


@pytest.mark.parametrize("name", sorted(shelf.STORIES.keys() & BUGS.keys()))
def test_a_story_is_short_and_uses_the_adapter_of_its_bug(name):
    story = scenario.read(shelf.STORIES[name])
    assert story.library == BUGS[name].adapter
    assert not list(trigger_validation.problems(story))
    assert shelf.lines(name) <= 15


def test_figure_8_shows_the_mutant_and_not_lockd():
    story = replace(scenario.read(shelf.STORIES["lockd-figure-8"]), place="sim")
    assert simulate(story).violated == ("agreement",)
    assert simulate(replace(story, mutant=None)).results.exit_code == 0


def test_the_shelf_counts_only_the_symptom_and_only_a_pass():
    faulty = [shelf.Trial(1, frozenset([claim]), 20) for claim in ("fencing", "available")]
    assert shelf.row("etcd-17780", faulty, [shelf.Trial(3, frozenset(), 9)]).endswith("| 1 of 2 | 20 s | 0 of 1 |")
