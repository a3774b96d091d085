"""The mutants, their draw, and how they are counted."""

import pytest
import yaml

from bench.mutated_services import mutation, services, trial
from bench.mutated_services.trial import Outcome


def test_each_kind_of_change():
    source = "x = 9\ndef f(a, b):\n    c = a[1]\n    if a and b:\n        return 200, 3\n"
    changed = [set(one.source.splitlines()) - set(source.splitlines()) for one in mutation.changes(source, ("def f(",))]
    negated = ["if (not (a and b)):", "if (not (a)) and b:", "if a and (not (b)):"]
    assert [line.strip() for (line,) in changed] == [*negated, "pass", "return 200, 6", "return 200, 1"]


def test_no_other_draw_has_a_mutant_of_the_tuning_draw():
    population = [services.Variant(str(number), {}) for number in range(70)]
    assert len({one.name for seed in (services.TUNING_SEED, 5) for one in services.draw(population, seed)}) == 60


def test_only_a_failed_audit_is_a_detection():
    assert trial.rate(Outcome) == (1, len(Outcome) - 2)


@pytest.mark.slow
def test_the_labels_and_the_tutorial_still_fit():
    controls = services.controls()
    mutants = {one.name: one for one in services.mutants(controls)}
    assert len(mutants) == len(services.mutants(controls))
    assert services.UNNOTICEABLE.keys() <= mutants.keys()
    for name, mutant in mutants.items():
        compile(mutant.files[services.SERVER], name, "exec")
    for control in controls:
        assert {"Dockerfile", *yaml.safe_load(control.files["nightly.yaml"])["scenarios"]} <= control.files.keys()
