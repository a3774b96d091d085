"""The settings of the user's machine: HTTP proxies, confined and outdated servers."""

from __future__ import annotations

import pytest

from cluster.proxy_bypass import bypassing
from cluster.systems import mysql
from fencepost.scenario import ScenarioError, load
from tests.fencepost.typed import fencepost
from tests.needed import needs_program
from tests.ports import free_ports

WORKLOAD = "time_limit: 3s\nworkload: {kind: mutex, clients: 2, keys: 1, rate: 20/s, lease: 2s, hold: 50ms..100ms}\n"
OWN = "localhost,127.0.0.1,::1,10.77.0.1"


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ({}, None),
        ({"http_proxy": "http://p"}, OWN),
        ({"ALL_PROXY": "socks5://p", "NO_PROXY": ".corp"}, f".corp,{OWN}"),
        ({"HTTPS_PROXY": "http://p", "no_proxy": "*"}, "*"),
    ],
)
def test_the_runs_addresses_bypass_a_proxy(given, expected):
    result = bypassing(given, ["10.77.0.1"])
    assert (result.get("no_proxy"), result.get("NO_PROXY")) == (expected, expected)


@pytest.mark.live
@pytest.mark.slow
@needs_program("etcd")
def test_etcd_and_its_http_clients_work_behind_a_proxy(tmp_path, monkeypatch):
    (tmp_path / "s.yaml").write_text(f"library: etcd3gw\n{WORKLOAD}")
    monkeypatch.setenv("http_proxy", f"http://127.0.0.1:{free_ports(1)[0]}")
    monkeypatch.setenv("no_proxy", "localhost,127.0.0.1")
    assert fencepost("run", "s.yaml", cwd=tmp_path).returncode == 0


@pytest.mark.parametrize(
    ("library", "version", "refused"),
    [("mongodb", "4.2", True), ("mongodb", "4", True), ("mongodb", "5", False), ("mysql-get-lock", "5.7.1", True)],
)
def test_a_server_that_is_too_old_is_refused_before_the_download(tmp_path, library, version, refused):
    (tmp_path / "s.yaml").write_text(f'library: {library}\nversion: {{server: "{version}"}}\nnodes: 1\n{WORKLOAD}')
    if refused:
        with pytest.raises(ScenarioError, match="or later"):
            load(tmp_path / "s.yaml")
    else:
        assert load(tmp_path / "s.yaml").server_version == version


def test_a_mysqld_with_an_apparmor_profile_is_not_used(tmp_path, monkeypatch):
    (program := tmp_path / "mysqld").touch(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(mysql, "APPARMOR_PROFILES", tmp_path)
    assert mysql.MySQL().version_to_provide() is None
    (tmp_path / str(program).strip("/").replace("/", ".")).touch()
    assert mysql.MySQL().version_to_provide() == mysql.MySQL.default_version
