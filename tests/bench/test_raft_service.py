"""The search's benchmark counts hits as it says, and its service shows a bug that needs an aimed fault."""

import pytest

from bench.raft_service import image
from bench.switched_bugs import hits
from bench.switched_bugs.measurement import Trial, measure
from tests.needed import needs_program


@pytest.mark.parametrize(
    ("lines", "times"),
    [
        (["1 HIT a", "2 HIT a", "4 HIT a"], [1, 4]),
        (["10 HIT a"], []),
        (["1 USE a 7", "6 USE a 7", "2 MARK a 7", "3 USE a 8"], [6]),
        (["1 OWN 0 1", "2 OWN 5 2", "3 STALE a 0 1", "4 OWN 0 2", "6 STALE a 0 1"], [6]),
    ],
)
def test_a_hit_counts_once_and_only_while_clients_are_served(lines, times):
    assert [at_s for _, at_s in hits.episodes([*lines, "9 REPLY"])] == times


@pytest.mark.slow
@pytest.mark.exhaustive
@pytest.mark.containers
@needs_program("go")
def test_a_short_search_reports_a_bug_of_a_graceful_stop(tmp_path):
    image.build()
    result = measure(Trial(image.SERVICE, "shutdown-fires-timers", seed=1, seconds=300), tmp_path / "run")
    assert result.exit_code == 1
    assert min(result.hits["shutdown-fires-timers"]) < result.reported_s
