"""Today's rules, on the recorded cluster cases of deployments that take most of a minute to fail over."""

from fencepost.exits import Exit
from tests.fencepost.locktest.replay import replayed


def test_patroni_loses_a_grant_of_its_isolated_primary(tmp_path):
    result = replayed("patroni", tmp_path, only=("cluster.kill", "cluster.isolate", "cluster.long-split"))
    (failure,) = result.failures
    assert (result.exit_code, failure.claim) == (Exit.VIOLATED, "mutual-exclusion")
    assert (failure.trigger.fault, failure.trigger.situation) == ("isolate", "a lock is being granted")
    kills = [run.state for run in (*result.reruns, *result.cases) if run.name == "cluster.kill.leader"]
    assert kills == ["not exercised", "held"], "the first failover outlasted the leases, and only measured it"
