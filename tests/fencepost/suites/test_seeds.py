"""Each night has new seeds, unless they are pinned."""

import pytest

from fencepost.gates.suites.entry_runner import collect
from fencepost.scenario.syntax.value_parsers import SEED_MAX
from tests.fencepost.suites.calm import LOAD


@pytest.mark.parametrize(
    ("entry", "field", "seeds"),
    [
        ("own.yaml", "", [0, 7, SEED_MAX]),
        ("mutex-kills", "", [1, 8, 0]),
        ("own.yaml", "seed: 0", [0, 0, 0]),
        ("{scenario: own.yaml, seed: 0}", "seed: 5", [0, 0, 0]),
        ("{scenario: mutex-kills, seeds: [3]}", "", [3, 3, 3]),
        ("own.yaml", "expect: {invalid: [fencing]}", [0, 0, 0]),
        ("{test: redis-py}", "", [0, 0, 0]),
    ],
)
def test_the_seeds_of_three_nights(tmp_path, entry, field, seeds):
    (tmp_path / "own.yaml").write_text(f"time_limit: 2s\nworkload: {{{LOAD}}}\n{field}")
    (suite := tmp_path / "night.yaml").write_text(f"scenarios: [{entry}]")
    assert [collect([suite], night)[0].load().seed for night in (0, 7, SEED_MAX)] == seeds
