"""Servers from conda-forge and from PATH. The quick tests use a channel in a directory."""

import base64
import http.server
import io
import itertools
import json
import os
import subprocess
import sys
import tarfile
import threading
import time
from pathlib import Path

import psutil
import pytest

from cluster import places, systems
from cluster.errors import DeploymentError, PlaceError
from cluster.places.local import LocalPlace
from cluster.readiness import await_ready
from cluster.systems import conda, version_selection
from cluster.systems.postgresql import PROGRAMS
from cluster.systems.server import is_of, missing, serving
from cluster.systems.zookeeper import DEBIAN_JAR
from fencepost.scenario import suite_file
from tests.docker_engine import engine
from tests.needed import needs
from tests.patience import PATIENCE_S, until
from tests.sampling import first_quick


@pytest.fixture
def channel(tmp_path, monkeypatch):
    """A channel with two releases of a `redis-server` that only prints its version."""
    noarch = tmp_path / "channel" / "noarch"
    noarch.mkdir(parents=True)
    index = {}
    for version in ("98.1.0", "98.10.2"):
        record = {"name": "redis-server", "version": version, "build": "0", "build_number": 0, "subdir": "noarch"}
        files = {
            "bin/redis-server": f"#!/bin/sh\necho Redis server v={version}\n",
            "info/files": "bin/redis-server\n",
            "info/index.json": json.dumps(record),
        }
        path = noarch / f"redis-server-{version}-0.tar.bz2"
        with tarfile.open(path, "w:bz2") as archive:
            for name, text in files.items():
                member = tarfile.TarInfo(name)
                member.size, member.mode = len(text), 0o755
                archive.addfile(member, io.BytesIO(text.encode()))
        index[path.name] = record | {"size": path.stat().st_size}
    (noarch / "repodata.json").write_text(json.dumps({"packages": index}))
    monkeypatch.setenv(conda.CHANNEL_VARIABLE, str(noarch.parent))
    monkeypatch.setenv("FENCEPOST_CACHE", str(tmp_path / "my cache"))
    return noarch


def take(version):
    system, said = systems.create("redis", version=version), []
    version_selection.take(system, said.append)
    return system, said


def test_a_version_is_installed_once_with_progress_and_then_works_offline(channel):
    system, said = take("98.1")
    assert system.version() == "Redis server v=98.1.0"
    assert said[0].startswith("installing redis-server=98.1 from conda-forge into ")
    assert said[1].startswith("1 package")
    (channel / "repodata.json").unlink()
    system, said = take("98.1")
    assert (system.version(), said, missing(system)) == ("Redis server v=98.1.0", [], None)


@pytest.mark.usefixtures("channel")
def test_an_unknown_version_lists_the_known_ones():
    with pytest.raises(PlaceError, match=r"(?s)redis 97 cannot be installed: Cannot solve.* are 98\.1\.0, 98\.10\.2"):
        take("97")


class Mirror(http.server.BaseHTTPRequestHandler):
    """Serves the channel. `server.faults` has, for a file suffix, how each of its next requests goes wrong."""

    def do_HEAD(self):
        self.send_error(404)  # rattler asks for compressed indexes

    def do_GET(self):
        file = self.server.root / self.path.lstrip("/")
        if self.headers["Authorization"] != self.server.login:
            return self.send_error(401)
        if not file.is_file():
            return self.send_error(404)
        fault = next(self.server.faults.get(file.suffix, iter(())), None)
        if fault == "busy":
            return self.send_error(503)
        body = file.read_bytes()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        for start in range(0, len(body) // 2 if fault in ("cut", "stall") else len(body), 8):
            self.wfile.write(body[start : start + 8])
            time.sleep(2 * conda.STALL_S * 8 / len(body) if fault == "slow" else 0)
        if fault == "stall":
            self.server.stalled.set()
            self.rfile.read(1)  # until the client has gone
        return None

    def log_message(self, *_):
        pass


@pytest.fixture
def mirror(channel, monkeypatch):
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Mirror) as server:
        server.root, server.faults, server.login, server.stalled = channel.parents[1], {}, None, threading.Event()
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        monkeypatch.setenv(conda.CHANNEL_VARIABLE, f"http://127.0.0.1:{server.server_port}/channel")
        monkeypatch.setenv("NO_PROXY", "127.0.0.1")
        yield server
        server.shutdown()


@pytest.mark.live
@pytest.mark.parametrize("file", [".json", ".bz2"])
@pytest.mark.parametrize("fault", first_quick(["busy", "cut", "stall"], 1))
def test_a_failed_download_is_retried(mirror, monkeypatch, file, fault):
    monkeypatch.setattr(conda, "STALL_S", 2 if fault == "stall" else conda.STALL_S)
    mirror.faults[file] = iter([fault])
    system, said = take("98.1")
    assert system.version() == "Redis server v=98.1.0"
    assert any("stalled" in line for line in said) == (fault == "stall")


@pytest.mark.live
@pytest.mark.slow
def test_a_slow_download_is_not_given_up(mirror, monkeypatch):
    monkeypatch.setattr(conda, "STALL_S", 2)
    monkeypatch.setattr(conda, "ATTEMPTS_MAX", 1)
    mirror.faults[".bz2"] = iter(["slow"])
    assert take("98.1")[0].version() == "Redis server v=98.1.0"


@pytest.mark.live
@pytest.mark.usefixtures("without_redis")
@pytest.mark.slow
def test_a_mirror_that_always_stalls_is_given_up_and_is_not_the_users_mistake(mirror, monkeypatch):
    monkeypatch.setattr(conda, "STALL_S", 0.5)
    mirror.faults[".bz2"] = itertools.repeat("stall")
    with pytest.raises(PlaceError, match="stalled") as raised:
        take(None)
    assert not isinstance(raised.value, DeploymentError)


@pytest.mark.live
@pytest.mark.slow
def test_a_mirrors_login_comes_from_netrc_and_a_refusal_is_final(mirror, monkeypatch, tmp_path):
    mirror.login, said = "Basic " + base64.b64encode(b"me:word").decode(), []
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("NETRC", raising=False)
    with pytest.raises(PlaceError, match="401"):
        conda.install(["redis-server=98.1"], said.append)
    assert len(said) == 1
    (tmp_path / ".netrc").write_text("machine 127.0.0.1 login me password word\n")
    assert take("98.1")[0].version() == "Redis server v=98.1.0"


def test_the_installer_ends_with_its_parent(mirror):
    mirror.faults[".bz2"] = itertools.repeat("stall")
    code = "from cluster.systems import conda; conda.STALL_S = 1e6; conda.install(['redis-server'], len)"
    with subprocess.Popen([sys.executable, "-c", code]) as parent:
        try:
            assert mirror.stalled.wait(PATIENCE_S)
            (installer,) = psutil.Process(parent.pid).children()
        finally:
            parent.kill()
    until(lambda: has_ended(installer), "the installer has ended")


def has_ended(process):
    try:
        return process.status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


def test_a_matrix_varies_the_server_version(tmp_path):
    suite = tmp_path / "suite.yaml"
    suite.write_text("scenarios: [{scenario: redis-lost-reply, matrix: {server_version: [7.2, 8.10]}}]")
    assert [entry.load().server_version for entry in suite_file.load(suite).entries] == ["7.2", "8.10"]


@pytest.fixture
def without_redis(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr("cluster.systems.redis.Redis.default_version", "98.1")


@pytest.mark.usefixtures("channel", "without_redis")
def test_a_missing_server_is_downloaded():
    assert missing(systems.create("redis")) is None
    system, said = take(None)
    assert system.version() == "Redis server v=98.1.0"
    assert "redis-server=98.1" in said[0]


@pytest.mark.usefixtures("without_redis")
def test_offline_the_advice_comes_first_and_names_apt_only_where_it_exists(channel):
    (channel / "repodata.json").unlink()
    with pytest.raises(PlaceError, match=r"^redis needs redis-server: put it on PATH\n"):
        take(None)


async def serves(place):
    """Start the place, and return the version that its first node reports."""
    await place.start()
    try:
        readiness = await await_ready(place, place.nodes, PATIENCE_S)
        assert readiness.complete, readiness.describe()
        return await serving(place.system, place.address("n1"))
    finally:
        await place.close()


@needs(None if Path(PROGRAMS).exists() else "PostgreSQL is not installed: see tests/needs")
async def test_postgres_on_path_is_preferred_to_debians(tmp_path, monkeypatch):
    wrapper = tmp_path / "postgres"
    wrapper.write_text("#!/bin/sh\necho the wrapper ran >&2\n")
    wrapper.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    system = systems.create("postgresql")
    assert system.installed() == str(wrapper)
    (tmp_path / "nodes/n1/data/db").mkdir(parents=True)
    with pytest.raises(AssertionError, match="the wrapper ran"):
        await serves(LocalPlace(system, ["n1"], tmp_path))


@pytest.mark.live
@needs(missing(systems.create("zookeeper")))
@pytest.mark.slow
async def test_an_apache_zookeeper_on_path_is_preferred_to_debians(tmp_path, monkeypatch):
    home = tmp_path / "apache zookeeper"
    for folder in ("bin", "lib"):
        (home / folder).mkdir(parents=True)
    (home / "bin/zkServer.sh").touch(0o755)
    (home / "lib/zookeeper-3.8.0.jar").symlink_to(DEBIAN_JAR)
    monkeypatch.setenv("PATH", f"{home}/bin:{os.environ['PATH']}")
    monkeypatch.setenv("JDK_JAVA_OPTIONS", "-XshowSettings:properties")
    system = systems.create("zookeeper")
    assert system.helper(system.classes) == str(home / "lib/zookeeper-3.8.0.jar")
    assert await serves(LocalPlace(system, ["n1"], tmp_path))
    assert f"java.class.path = {home}/" in (tmp_path / "nodes/n1/node.log").read_text()


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("place", ["local", pytest.param("docker", marks=pytest.mark.containers)])
@pytest.mark.parametrize(("name", "version"), [("redis", "8.8"), ("postgresql", "18"), ("etcd", "3.4.16")])
@pytest.mark.exhaustive
async def test_a_server_from_conda_forge_runs(name, version, place, tmp_path):
    if place == "docker":
        engine()
    places.prepare(place, print, system=systems.create(name, version=version))
    assert is_of(
        version, await serves(places.create(place, systems.create(name, version=version), ["n1"], tmp_path, 0))
    )
