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


def test_rabbitmq_splits_in_the_long_partition(tmp_path):
    result = replayed("rabbitmq", tmp_path, only=("cluster.long-split",))
    assert result.exit_code == Exit.VIOLATED
    assert {(one.claim, one.trigger.fault) for one in result.parts} == {("mutual-exclusion", "long-split")}
