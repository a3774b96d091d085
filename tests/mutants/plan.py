"""What the command hands to its pytest session."""

import random
from pathlib import Path
from typing import NamedTuple

from tests.mutants.conditions import Condition


class Plan(NamedTuple):
    #: By area or file.
    mutants: dict[str, list[Condition]]
    #: The probed conditions of each file.
    probed: dict[str, frozenset[str]]
    map_file: Path
    #: The CPU seconds of tests after which a mutant counts as a survivor.
    budget_s: float
    #: Whether a catch stands as long as neither its test nor the condition's function has changed.
    reuses_catches: bool


def drawn(areas: dict[str, list[Condition]], count: int, seed: int) -> dict[str, list[Condition]]:
    """Return `count` conditions, split evenly between the areas."""
    generator, sample = random.Random(seed), {}
    for position, (area, conditions) in enumerate(areas.items()):
        share = len(range(position, count, len(areas)))
        sample[area] = generator.sample(conditions, min(share, len(conditions)))
    return sample
