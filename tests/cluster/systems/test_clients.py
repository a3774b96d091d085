"""Each server's client adapter is valid as shipped, and invalid with one mistake planted in it."""

import shutil

import pytest

import fencepost
from cluster import systems
from cluster.places.networks import privileges
from cluster.systems.server import missing
from fencepost.scenario import adapters
from tests.needed import needs

#: The system, its adapter, and the text to replace in it.
MISTAKES = [
    ("valkey", "valkey", "lock if lock.acquire(", "lock if self.valkey.delete(key) < 2 and lock.acquire("),
    ("redis-cluster", "redis_cluster", "timeout=lease_s", "timeout=lease_s / 100"),
    ("mysql", "mysql_get_lock", "if cursor.fetchall() == [(1,)]:", "if cursor.fetchall():"),
    ("consul", "consul", "acquire=session", "flags=0"),
    ("mongodb", "mongodb", "lease_s * 1000", "lease_s"),
    ("s3", "s3", ", **condition)[", ")["),
]
SCENARIO = """
library: {}
seed: 1
time_limit: 8s
ready_timeout: 3m
workload: {{kind: mutex, clients: 3, keys: 1, rate: 100/s, lease: 5s, hold: 100ms..200ms}}
checks: [mutual-exclusion]
coverage: {{operations: 20}}
"""


@pytest.mark.live
@pytest.mark.slow
@needs(None if privileges.held() else "needs root for namespaces")
@pytest.mark.parametrize("broken", [False, True], ids=["correct", "broken"])
@pytest.mark.parametrize(
    ("module", "right", "wrong"),
    [pytest.param(*rest, id=name, marks=needs(missing(systems.create(name)))) for name, *rest in MISTAKES],
)
def test_the_verdict_follows_the_adapter(module, right, wrong, broken, tmp_path):
    source = (adapters.SHIPPED / f"{module}.py").read_text()
    assert source.count(right) == 1
    if broken:
        (tmp_path / "mine.py").write_text(source.replace(right, wrong))
        for helper in adapters.SHIPPED.glob("_*.py"):
            shutil.copy(helper, tmp_path)
    (tmp_path / "s.yaml").write_text(SCENARIO.format("mine" if broken else module))
    result = fencepost.run(tmp_path / "s.yaml", store=tmp_path / "store")
    assert result.verdict == ("invalid" if broken else "valid"), result
