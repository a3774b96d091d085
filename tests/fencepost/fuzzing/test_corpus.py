"""Which runs are kept between searches, and what a search does with them."""

from __future__ import annotations

from dataclasses import replace
from itertools import islice

from cluster.places.sim.coverage_ids import Family, edges, family_of
from fencepost.campaigns.fuzzing.simulated import corpus, fuzz
from fencepost.campaigns.fuzzing.simulated.simulated_run import simulate
from fencepost.scenario import load
from tests.fencepost.fuzzing.shipped_scenarios import shipped

BASE = shipped("mutex-kills")


def ran(name, facts, effort=1, verdict="valid", family=Family.CALL, **changes):
    reached = frozenset(edges(family, {(fact,): 1 for fact in facts}))
    return fuzz.JobResult(
        name, 0, (), verdict, 1.0, {}, edges=reached, plan=replace(BASE, name=name, **changes), effort=effort
    )


def distilled(*runs):
    distillery = corpus.CorpusMinimizer()
    for one in runs:
        distillery.add(one)
    return [plan.name for plan in distillery.plans()]


def test_how_often_counts_coarsely():
    once, thrice, often = (set(edges(Family.STATE, {("a",): times})) for times in (1, 3, 20))
    assert once == thrice < often
    assert [family_of(edge) for edge in often] == [Family.STATE] * 3


def test_what_adds_most_for_its_effort_comes_first_and_nothing_twice():
    runs = ran("dear", "abcdefg", 9), ran("alike", "abc"), ran("most", "abcd"), ran("other", "ef")
    assert distilled(*runs, *runs[:1]) == ["most", "other", "alike", "dear"]


def test_a_small_family_counts_as_much_as_a_large_one():
    assert distilled(ran("half", "abc"), ran("rest", "def"), ran("whole", "a", family=Family.STATE))[0] == "whole"


def test_only_valid_runs_of_the_true_node_are_kept():
    assert not distilled(ran("red", "a", verdict="invalid"), ran("mutant", "b", mutant="votes-twice"))


def test_a_long_search_forgets_the_worst(monkeypatch):
    monkeypatch.setattr(corpus, "CANDIDATES_MAX", 10)
    assert distilled(ran("best", "ab"), *(ran(f"r{number}", "a") for number in range(18))) == ["best"]


def test_a_corpus_replaces_the_one_before_it_and_nothing_else(tmp_path):
    (tmp_path / "mine.yaml").touch()
    corpus.write(tmp_path, [replace(BASE, seed=seed) for seed in range(3)])
    corpus.write(tmp_path, [BASE])
    assert [load(file) for file in corpus.files(tmp_path)] == [BASE]
    assert (tmp_path / "mine.yaml").exists()


def test_a_search_begins_with_the_shipped_corpus_as_it_is():
    plans = [load(file) for file in corpus.files(corpus.shipped())]
    assert [plan.mutant for plan in plans] == [None] * corpus.SIZE
    *first, planned = islice(fuzz.CoverageGuide(fuzz.jobs([BASE], [7]), plans), corpus.SIZE + 1)
    assert ([job.variant() for job in first], planned.seed) == (plans, 7)
    noted = simulate(plans[0], edges=True)
    assert (noted.violated, noted.failure) == ((), None)
    assert set(map(family_of, noted.edges)) == set(Family)
    assert noted.events == simulate(plans[0]).events
