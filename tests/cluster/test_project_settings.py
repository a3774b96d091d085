"""A project's dependencies come from its own sources, and their names never reach the public index."""

import functools
import shutil
import subprocess
import threading
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest

from cluster import venvs
from tests.sampling import first_quick
from tests.wheels import offline, wheel

BACKEND = """
import shutil
from pathlib import Path

def build_wheel(out, *_, **__):
    return Path(shutil.copy(next(Path().glob("*.whl")), out)).name
"""


@pytest.fixture
def indexes(tmp_path, monkeypatch):
    """Serve a `public` index with another `core`, and a `private` one. Yield their URL and the requested paths."""
    offline(monkeypatch, tmp_path)
    monkeypatch.delenv("PIP_NO_INDEX")
    for index, version, code in (("public", "9", "'public'"), ("private", "1", "'old'"), ("private", "2", "'private'")):
        wheel(tmp_path / index / "core", "core", version, f"X = {code}")
    asked = []

    class Handler(SimpleHTTPRequestHandler):
        def log_request(self, *_):
            asked.append(self.path)

    with ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Handler, directory=tmp_path)) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}"
        monkeypatch.setenv("PIP_INDEX_URL", f"{url}/public")
        yield url, asked
        server.shutdown()


def project(folder, name, code="", requires=(), settings=""):
    wheel(folder, name, "1", code, requires)
    (folder / "backend.py").write_text(BACKEND)
    (folder / "pyproject.toml").write_text(
        f'[project]\nname = "{name}"\nversion = "1"\ndependencies = {list(requires)}\n'
        f'[build-system]\nrequires = []\nbuild-backend = "backend"\nbackend-path = ["."]\n{settings}'
    )
    return str(folder)


def core(environment):
    return subprocess.check_output([environment.python, "-I", "-c", "import core; print(core.X)"], text=True).strip()


PRIVATE = '[[tool.uv.index]]\nname = "own"\nurl = "URL/private"\n'


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ('[tool.uv.sources]\ncore = {path = "../core", editable = true}', "folder"),
        ('[tool.uv.sources]\ncore = {path = "../private/core/core-1-py3-none-any.whl"}', "old"),
        ('[tool.uv.sources]\ncore = {url = "URL/private/core/core-1-py3-none-any.whl"}', "old"),
        (PRIVATE, "private"),
        (PRIVATE + "default = true", "private"),
        (PRIVATE + 'explicit = true\n[tool.uv.sources]\ncore = {index = "own"}', "private"),
        ('[tool.uv]\noverride-dependencies = ["core<2"]\n' + PRIVATE, "old"),
    ],
)
def test_sources_and_indexes_hold_for_runs_audits_and_replays(tmp_path, indexes, settings, expected):
    url, asked = indexes
    project(tmp_path / "core", "core", "X = 'folder'")
    wheel(tmp_path / "private/setuptools", "setuptools", "80.0", "")
    lock = project(tmp_path / "lock", "mylock", requires=["core"], settings=settings.replace("URL", url))
    built = venvs.build([lock], print)
    audited = venvs.build([lock], print, substitute=str(wheel(tmp_path, "mylock", "2", "", ["core"])))
    assert not (tmp_path / "lock/uv.lock").exists()
    shutil.rmtree(lock)
    shutil.rmtree(tmp_path / "core")
    stored = [str(one.file) for one in built.wheels.values()]
    replayed = venvs.build(stored[:1], print, pins=[*built.pins, *stored])
    assert {core(built), core(audited), core(replayed)} == {expected}
    assert not any(path.startswith("/public/core") for path in asked)


@pytest.mark.live
@pytest.mark.slow
def test_a_workspace_member_inherits_the_sources(tmp_path, indexes):
    (tmp_path / "pyproject.toml").write_text(
        '[tool.uv.workspace]\nmembers = ["libs/*"]\n[tool.uv.sources]\ncore = {workspace = true}'
    )
    project(tmp_path / "libs/core", "core", "X = 'member'")
    assert core(venvs.build([project(tmp_path / "libs/lock", "mylock", requires=["core"])], print)) == "member"
    assert "/public/core/" not in indexes[1]


@pytest.mark.live
@pytest.mark.slow
def test_locked_versions_are_kept(tmp_path, indexes):
    lock = project(tmp_path / "lock", "mylock", requires=["core"], settings=PRIVATE.replace("URL", indexes[0]))
    (tmp_path / "lock/uv.lock").write_text('[[package]]\nname = "core"\nversion = "1"')
    assert core(venvs.build([lock], print)) == "old"


@pytest.mark.live
@pytest.mark.parametrize("tool", first_quick(["poetry", "pdm"], 1))
def test_the_index_of_another_tool_is_refused_until_uv_is_given_it(tmp_path, monkeypatch, indexes, tool):
    url, asked = indexes
    settings = f'[[tool.{tool}.source]]\nname = "own"\nurl = "{url}/private/"'
    lock = project(tmp_path / "lock", "mylock", requires=["core"], settings=settings)
    with pytest.raises(venvs.InstallError, match="UV_INDEX"):
        venvs.build([lock], print)
    assert not asked
    monkeypatch.setenv("UV_INDEX", f"{url}/private")
    assert core(venvs.build([lock], print)) == "private"
