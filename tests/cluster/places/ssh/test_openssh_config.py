"""Hosts files that name an OpenSSH configuration."""

import paramiko
import pytest

from cluster.errors import PlaceError
from cluster.places.ssh.keys import KnownKeys
from cluster.places.ssh.openssh_config import jump_hosts
from fencepost.scenario import ScenarioError, hosts_file
from tests.needed import needs_program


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
    assert list(map(str, jump_hosts(*load(tmp_path, config)))) == ["all@c", "all@a", "me@b:23"]
    with pytest.raises(PlaceError, match="loop"):
        jump_hosts(*load(tmp_path, "HostName 192.0.2.1\nProxyJump gate\n"))


@pytest.mark.parametrize(
    ("jump", "expected"),
    [
        ("192.0.2.9", [("all", "192.0.2.9", 22)]),
        ("192.0.2.8:23,me@192.0.2.9:24", [("all", "192.0.2.8", 23), ("me", "192.0.2.9", 24)]),
        ("me@[2001:db8::9]:23", [("me", "2001:db8::9", 23)]),
        ("ssh://me@a:23,me@example.org@b", [("me", "a", 23), ("me@example.org", "b", 22)]),
    ],
)
def test_a_jump_host_may_be_an_address_or_a_url(tmp_path, jump, expected):
    (host,) = load(tmp_path, f"Host db\n HostName 192.0.2.1\n ProxyJump {jump}\nHost *\n User all\n")
    assert [(hop.user, hop.address, hop.port) for hop in jump_hosts(host)] == expected


def test_a_host_key_alias_decides_which_key_is_accepted(tmp_path):
    own, other = paramiko.ECDSAKey.generate(), paramiko.ECDSAKey.generate()
    entries = {"staging": own, "[192.0.2.1]:23": other}  # another network has the same private address
    lines = (f"{name} {key.get_name()} {key.get_base64()}\n" for name, key in entries.items())
    (tmp_path / "known").write_text("".join(lines))
    (host,) = load(tmp_path, f"HostName 192.0.2.1\nPort 23\nHostKeyAlias staging\nUserKnownHostsFile {tmp_path}/known")
    policy = KnownKeys(host, accept_new=False)
    policy.missing_host_key(paramiko.SSHClient(), "", own)
    with pytest.raises(PlaceError, match=r"has changed.* -R 'staging'"):
        policy.missing_host_key(paramiko.SSHClient(), "", other)


def test_none_is_a_name_for_a_user_and_switches_a_proxy_off(tmp_path):
    (host,) = load(tmp_path, "HostName 192.0.2.1\nUser none\nProxyJump none\n")
    assert (host.user, jump_hosts(host)) == ("none", [])


@pytest.mark.parametrize(
    ("files", "first"),
    [('"{0}/new hosts"', "new hosts"), ('"{0}/new hosts" {0}/known', "new hosts"), ("{0}/known other", "known")],
)
def test_the_first_known_hosts_file_may_have_a_space_in_its_path(tmp_path, files, first):
    (tmp_path / "known").touch()
    (host,) = load(tmp_path, f"HostName 192.0.2.1\nUserKnownHostsFile {files.format(tmp_path)}\n")
    assert host.known_hosts == tmp_path / first


@pytest.mark.parametrize("config", ["Port many", "Host", "BindInterface wg0", "ProxyCommand x %z", "Include {}/config"])
def test_a_broken_configuration_is_bad_input(tmp_path, config):
    with pytest.raises(ScenarioError, match="OpenSSH"):
        load(tmp_path, config.format(tmp_path))


MISLEADING = [
    "Host *.prod\n Include {}/prod",
    "Match exec false\n Include {}/prod",
    "Host prod # was db\n HostName 192.0.2.9",
    "Match !user deploy,*\n HostName 192.0.2.9",
]
STAGING = "\nHost db\n HostName 192.0.2.1\n"


@needs_program("ssh")
@pytest.mark.parametrize("config", MISLEADING)
def test_a_host_is_the_one_that_ssh_reaches_or_is_refused(tmp_path, monkeypatch, config):
    (tmp_path / "prod").write_text("Host db\n HostName 192.0.2.9\n")
    assert load(tmp_path, config.format(tmp_path) + STAGING)[0].address == "192.0.2.1"
    monkeypatch.setenv("PATH", str(tmp_path))
    assert load(tmp_path, STAGING)[0].address == "192.0.2.1"
    with pytest.raises(ScenarioError, match="install OpenSSH"):
        load(tmp_path, config.format(tmp_path) + STAGING)


@needs_program("ssh")
def test_conditions_and_tokens_see_the_user_and_port_of_the_hosts_file(tmp_path):
    config = f"{STAGING}Match user ops\n ProxyCommand tunnel %n %r@%h:%p %%\nHost *\n ProxyJump gate\n"
    (host,) = load(tmp_path, config, "[{address: db, user: ops, port: 23}]")
    assert (host.proxy_command, host.proxy_jump, host.key) == ("tunnel db ops@192.0.2.1:23 %", "", None)
    assert host.route().startswith("db is ops@192.0.2.1:23 through")
