"""Hosts files that name an OpenSSH configuration."""

import pytest

from cluster.errors import PlaceError
from cluster.places.ssh.openssh_config import jump_hosts
from fencepost.scenario import ScenarioError, hosts_file


def load(folder, config, hosts="[db]"):
    (folder / "config").write_text(config)
    (folder / "lab.yaml").write_text(f"ssh_config: config\nhosts: {hosts}\n")
    return hosts_file.load(folder / "lab.yaml")


def test_the_hosts_file_overrides_the_configuration_and_its_includes(tmp_path):
    (tmp_path / "more").write_text("Host db\n HostName 192.0.2.1\n Port 2222\n")
    config = f"Include {tmp_path}/m*\nUser deploy\nIdentityFile /absent\nIdentityFile {tmp_path}/more\n"
    hosts = load(tmp_path, config, "[db, {address: 192.0.2.2, user: root}]")
    assert list(map(str, hosts)) == ["deploy@192.0.2.1:2222", "root@192.0.2.2"]
    assert {host.key for host in hosts} == {tmp_path / "more"}


def test_jump_hosts_have_their_own_settings(tmp_path):
    config = "Host db\n HostName 192.0.2.1\n ProxyJump A,me@b:23\nHost A\n ProxyJump c\nHost *\n User all\n"
    assert list(map(str, jump_hosts(*load(tmp_path, config)))) == ["all@c", "all@A", "me@b:23"]
    with pytest.raises(PlaceError, match="loop"):
        jump_hosts(*load(tmp_path, "HostName 192.0.2.1\nProxyJump gate\n"))


@pytest.mark.parametrize("config", ["Port many", "Host", "Include {}/config"])
def test_a_broken_configuration_is_bad_input(tmp_path, config):
    with pytest.raises(ScenarioError, match="OpenSSH"):
        load(tmp_path, config.format(tmp_path))
