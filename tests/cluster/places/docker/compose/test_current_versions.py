"""What only a current Compose or engine does differently."""

import pytest

from cluster.places.docker.compose import compose_cli, isolation
from tests.fencepost.clusters import team

MAC = "02:00:00:00:00:07"


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.release
@pytest.mark.parametrize("keys", [["default"], ["deploy=/keys/deploy"]], ids=["json", "yaml"])
def test_compose_reads_a_resolved_project_back(monkeypatch, keys):
    team.use_current_compose(monkeypatch)
    limits = {"core": 0, "memlock": {"soft": 0, "hard": -1}, "nofile": 9}
    disks = {"device_read_bps": [{"path": "/dev/x", "rate": "1mb"}], "weight_device": [{"path": "/dev/x", "weight": 9}]}
    words = ["=", "<<", "yes", "1:30", "1e3", "0o7", "1_000", "2001-01-01"]
    build = {"ulimits": {"core": 0}, "ssh": keys}
    service = {"build": build, "ulimits": limits, "blkio_config": disks, "configs": ["empty"], "command": words}
    resolved = compose_cli.resolve([], {"services": {"a": service}, "configs": {"empty": {"content": ""}}})
    assert resolved["services"]["a"]["ulimits"] == limits | {"core": {"soft": 0, "hard": 0}}
    assert resolved["services"]["a"]["build"]["ssh"] == keys
    assert resolved["services"]["a"]["command"] == words
    assert compose_cli.resolve([], resolved) == resolved


@pytest.mark.parametrize("service", [{"mac_address": MAC}, {"networks": {"back": {"mac_address": MAC}}}])
@pytest.mark.parametrize(("api", "expected"), [("1.43", [MAC, None]), ("1.44", [None, MAC]), ("1.52", [None, MAC])])
def test_a_mac_address_goes_where_the_engine_takes_it(service, api, expected):
    settings = isolation.endpoint({"services": {"a": service}}, "a", 80).settings(api)
    assert [one.get("mac_address") for one in settings] == expected
