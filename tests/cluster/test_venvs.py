"""Environments follow the content of their packages."""

import functools
import os
import shutil
import subprocess
import sys
import threading
import zipfile
from http.server import HTTPServer, SimpleHTTPRequestHandler

import pytest

from cluster import venvs
from cluster.pip_requirements import with_absolute_path
from cluster.venvs import installer, interpreters, resolution
from tests.wheels import offline, project, wheel


@pytest.fixture
def index(tmp_path, monkeypatch):
    return offline(monkeypatch, tmp_path)


def value(*packages, **options):
    python = venvs.build([*map(str, packages)], print, **options).python
    return int(subprocess.check_output([python, "-I", "-c", "import mylock; print(mylock.X)"]))


def sdist(folder, name, version, code):
    source = project(folder / f"{name}-{version}", name, version, code)
    return shutil.make_archive(str(source), "gztar", folder, source.name)


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.usefixtures("index")
@pytest.mark.parametrize("make", [wheel, project, sdist])
def test_changed_code_under_the_same_name_is_installed_again(tmp_path, make):
    assert [value(make(tmp_path / "my code", "mylock", "1.1", f"X = {x}")) for x in (1, 2)] == [1, 2]


@pytest.mark.live
@pytest.mark.slow
def test_a_rebuilt_wheel_in_a_find_links_directory_is_installed_again(index):
    for x in (1, 2):
        wheel(index, "mylock", "1.1", f"X = {x}")
        assert value("mylock==1.1") == x


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.usefixtures("index")
def test_a_changed_dependency_that_is_named_by_path_is_installed_again(tmp_path):
    for x in (1, 2):
        dependency = project(tmp_path / "my code", "mylock", "1.1", f"X = {x}")
        assert value(wheel(tmp_path, "app", "1.0", "", [f"mylock @ {dependency.as_uri()}"])) == x


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.usefixtures("index")
def test_a_wheel_that_changed_at_its_url_is_installed_again(tmp_path, monkeypatch):
    monkeypatch.delenv("PIP_NO_INDEX")
    with HTTPServer(("127.0.0.1", 0), functools.partial(SimpleHTTPRequestHandler, directory=tmp_path)) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        monkeypatch.setenv("PIP_INDEX_URL", url := f"http://127.0.0.1:{server.server_port}")
        try:
            for x in (1, 2):
                resolution._downloaded.cache_clear()  # as in a new command
                assert value(f"mylock @ {url}/{wheel(tmp_path, 'mylock', '1.1', f'X = {x}').name}") == x
        finally:
            server.shutdown()


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("settings", ["", "[tool.setuptools.packages.find]"])
def test_setuptools_does_not_take_a_store_for_a_package(tmp_path, settings):
    for name, text in {
        "pyproject.toml": f'[project]\nname = "mylock"\nversion = "1"\n{settings}',
        "mylock/__init__.py": "X = 1",
        "store/calm/time/harness.log": "",
        "store/calm/time/code/library/adapter.py": "",
    }.items():
        (tmp_path / "code" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "code" / name).write_text(text)
    [built] = venvs.build([str(tmp_path / "code")], print, tmp_path / "cache").wheels.values()
    with zipfile.ZipFile(built.file) as archive:
        assert [name for name in archive.namelist() if name.endswith(".py")] == ["mylock/__init__.py"]


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.usefixtures("index")
def test_output_in_a_project_changes_neither_its_identity_nor_its_environment(tmp_path):
    folder = project(tmp_path / "code", "mylock", "1.0", "X = 1")
    before = venvs.build([str(folder)], print)
    (folder / "results.xml").write_text("<testsuites/>")
    assert venvs.build([str(folder)], print) == before
    assert before.subject("mylock").same_code(before.wheels[str(folder)].subject)


@pytest.mark.live
@pytest.mark.slow
def test_an_unpinned_name_follows_releases_and_recorded_versions_are_replayed(index):
    wheel(index, "mylock", "1.0", "X = 1")
    pins = venvs.build(["mylock"], print).pins
    wheel(index, "mylock", "2.0", "X = 2")
    assert venvs.newest("mylock") == "2.0"
    assert (value("mylock"), value("mylock", pins=pins), value("mylock>1", pins=pins)) == (2, 1, 2)


@pytest.mark.live
@pytest.mark.slow
def test_a_substitute_replaces_only_a_package_that_is_required(index, tmp_path):
    wheel(index, "mylock", "1.0", "X = 1")
    wheel(index, "app", "1.0", "", ["mylock"])
    candidate = str(wheel(tmp_path, "mylock", "2.0", "X = 2"))
    assert value("mylock==1.0", substitute=candidate) == value("app", substitute=candidate) == 2
    assert not venvs.build(["app"], print, substitute=str(wheel(tmp_path, "other", "1", ""))).wheels


@pytest.mark.usefixtures("index")
def test_errors_name_the_package(tmp_path):
    (tmp_path / "text.whl").write_text("not an archive")
    for package, message in {
        "mylock==3.9": "mylock==3.9 could not be installed on Python 3",
        f"{tmp_path}/gone": "gone could not be installed: no such file",
        f"{tmp_path}/text.whl": "text.whl is not a valid wheel",
    }.items():
        with pytest.raises(venvs.InstallError, match=message):
            value(package)


def test_local_requirements_are_recognized_however_they_are_written(tmp_path):
    for written in ("a.whl", "./a.whl", "dist/../a.whl", f"a @ file://{tmp_path}/a.whl", f"file://{tmp_path}/a.whl"):
        assert with_absolute_path(written, tmp_path) == f"{tmp_path}/a.whl"
    assert with_absolute_path("..[redis]", tmp_path / "chaos") == f"{tmp_path}[redis]"
    for written in ("redis[hiredis]", "redis==5", "a @ https://example.org/a.whl"):
        assert with_absolute_path(written, tmp_path) == written


def test_a_private_index_configured_for_pip_is_used(tmp_path, monkeypatch):
    (tmp_path / "pip.conf").write_text("[global]\nindex_url = https://example.org/simple\n")
    monkeypatch.setenv("PIP_CONFIG_FILE", str(tmp_path / "pip.conf"))
    for name in ("PIP_INDEX_URL", "UV_INDEX_URL"):
        monkeypatch.delenv(name, raising=False)
    assert installer.index_settings()["UV_INDEX_URL"] == "https://example.org/simple"


def test_the_own_python_is_preferred_and_a_missing_one_is_named(monkeypatch, tmp_path):
    assert interpreters.find(">=3.9").path == os.path.realpath(sys.executable)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("PYENV_ROOT", str(tmp_path))
    with pytest.raises(venvs.InstallError, match=r"need Python 3\.99, .*uv python install"):
        interpreters.find("3.99")


def test_an_environment_without_packages_announces_no_installation(tmp_path, monkeypatch):
    monkeypatch.setattr(resolution, "resolve", lambda *_: ())
    monkeypatch.setattr(venvs.environment, "_install", lambda *_: None)
    said = []
    venvs.build([], said.append, cache=tmp_path)
    assert [line.startswith("installing") for line in said] == [False]
