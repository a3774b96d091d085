"""A project arrives whole in a worker's mirror, without its secrets, and its results come back as local ones."""

import contextlib
import os
import subprocess
from datetime import UTC, datetime
from pathlib import Path

import pytest

from cluster.places.docker.compose import project as compose_project
from fencepost import scenario as scenarios
from fencepost.remote import inputs, mirror, requirements
from fencepost.remote import project as projects
from fencepost.remote.project import Project
from fencepost.remote.results import Inbox, Outbox, Parcel
from fencepost.scenario import adapters, shipped
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from fencepost.store import layout
from fencepost.worker_pools import EngineError

ADAPTER = """
class Lock:
    server = "redis"
    {attributes}
    def __init__(self, server): ...
    def acquire(self, key, lease_s, wait_s): ...
    def release(self, lock): ...
"""
KEY = f"-----BEGIN PRIVATE KEY-----\n{'A' * 64}\n-----END PRIVATE KEY-----\n"


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    """The project's directory, which is the current one."""
    monkeypatch.setenv("FENCEPOST_CACHE", str(tmp_path / "cache"))
    (path := tmp_path / "a project").mkdir()
    monkeypatch.chdir(path)
    monkeypatch.setattr(inputs, "local_packages", lambda _: {})  # these packages cannot be built
    return path


def write(files):
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)


def lock(attributes="", before="", name="lock.py", beside=None):
    write({name: before + ADAPTER.format(attributes=attributes)})
    return for_test(name if beside is None else os.path.relpath(name, beside.parent), LockTestSpec(), beside)


def sent(project, home):
    return {os.path.relpath(path, home) for path in project.files}


@contextlib.contextmanager
def on_worker(project, hidden):
    """Yield the project's mirror on a machine that lacks the directory `hidden`."""
    hidden.rename(away := hidden.with_name("away"))
    try:
        with mirror.created(project) as copy:
            copy.unpack()
            with contextlib.chdir(copy.path(project.directory)):
                yield copy
    finally:
        away.rename(hidden)


def test_an_adapter_is_found_with_its_helpers_data_and_packages_however_its_path_is_written(home):
    write({"ci/night.yaml": "", "lib/helper.py": "", "lib/data/a.lua": "", "../pkg/pyproject.toml": ""})
    (home / "link").symlink_to(home / "lib")
    scenario = lock('packages = ["../../pkg"]', "import helper\n", "link/lock.py", Path("ci/night.yaml"))
    project = Project.of(scenario)
    assert sent(project, home) == {
        "ci/night.yaml", "lib/lock.py", "lib/helper.py", "lib/data/a.lua", "../pkg/pyproject.toml"
    }  # fmt: skip
    with on_worker(project, home) as copy:
        there = copy.moved(scenario)
        assert adapters.for_scenario(there).file == copy.path(home / "lib/lock.py")
        assert adapters.packages(there) == (str(copy.path(home.parent / "pkg")),)
        assert list(requirements.unmet(there, copy)) == []
    assert not copy.root.exists()


def test_a_shipped_scenario_is_not_sent():
    scenario = scenarios.load(shipped.find(Path("demo")))
    with mirror.created(project := Project.of(scenario)) as copy:
        assert (project.files, copy.moved(scenario).path) == ({}, scenario.path)


def test_what_git_ignores_stays_here_unless_the_code_names_it(home):
    write({".gitignore": "*.json\n", "named.json": "{}", "private.json": "{}", "new.txt": ""})
    subprocess.run(["git", "init", "-q"], check=True)
    assert sent(Project.of(lock(before="FILE = 'named.json'\n")), home) == {"lock.py", "named.json", "new.txt"}


def test_a_directory_that_is_no_project_is_not_sent_whole(home, monkeypatch):
    monkeypatch.setattr(inputs, "NEARBY_FILES_MAX", 2)
    write({"helper.py": "", "letter.txt": ""})
    assert sent(Project.of(lock(before="import helper\n")), home) == {"lock.py", "helper.py"}


def test_a_project_that_is_too_large_is_refused(monkeypatch):
    monkeypatch.setattr(projects, "BYTES_MAX", 1000)
    write({"pkg/pyproject.toml": "#" * 2000})
    with pytest.raises(EngineError, match="pkg"):
        Project.of(lock('packages = ["./pkg"]'))


def test_secrets_stay_here_and_a_worker_needs_its_own(home, monkeypatch):
    write({"client.pem": KEY, "passwords.txt": "x", "a.env": "TAG=1\n", "b.env": "DB_PASSWORD=Xk29vLq7zzPw\n"})
    for name, value in {"LOCK_MODE": "fast", "LOCK_PASSWORD": "Zq81mmVt0pLs", "UNRELATED": "1"}.items():
        monkeypatch.setenv(name, value)
    scenario = lock(before="NAMES = 'LOCK_MODE', 'LOCK_PASSWORD'\n")
    project = Project.of(scenario)
    assert sent(project, home) == {"lock.py", "a.env"}
    assert (project.variables, project.secret_variables) == ({"LOCK_MODE": "fast"}, {"LOCK_PASSWORD"})
    with mirror.created(project) as copy:
        copy.unpack()
        assert copy.path(home / "client.pem").read_text() == KEY
    monkeypatch.delenv("LOCK_PASSWORD")
    with on_worker(project, home) as copy:
        assert {path.name for path in copy.missing_secrets()} == {"client.pem", "passwords.txt", "b.env"}
        assert ["LOCK_PASSWORD" in one for one in requirements.unmet(copy.moved(scenario), copy)] == [True]


def test_a_workers_own_copy_of_code_at_an_absolute_path_must_be_the_same(home):
    write({"../pkg/pyproject.toml": "today"})
    scenario = lock(f'packages = ["{home.parent}/pkg"]')
    with on_worker(Project.of(scenario), home) as copy:
        assert list(requirements.unmet(copy.moved(scenario), copy)) == []
        (home.parent / "pkg/pyproject.toml").write_text("yesterday")
        assert len(list(requirements.unmet(copy.moved(scenario), copy))) == 1


def test_two_tasks_have_two_mirrors_and_the_next_reuses_the_first():
    project = Project.of(lock())
    with mirror.created(project) as first, mirror.created(project) as second:
        assert first.root != second.root
    with mirror.created(project) as third:
        assert third.root == first.root


COMPOSE = """
services:
  a:
    build: ../app
    volumes: [./conf:/conf, /etc/hosts:/hosts:ro]
    env_file: settings.env
    environment: {MODE: "${MODE:-safe}"}
    ports: [6379]
  b: {image: "registry.invalid/db:1", ports: [6379]}
"""


@pytest.mark.slow
def test_a_compose_project_brings_its_contexts_and_mounts_and_its_settings_and_images_are_compared(home, monkeypatch):
    write({"deploy/compose.yaml": COMPOSE, "deploy/conf/.rc": "", "deploy/settings.env": "SYNC=on\n"})
    write({"app/Dockerfile": "FROM base:1\n", "app/.dockerignore": "*.tmp\n", "app/main": "", "app/big.tmp": ""})
    scenario = lock('compose = {"file": "../deploy/compose.yaml", "services": ["a"]}', name="lib/lock.py")
    project = Project.of(scenario)
    assert sent(project, home) == {
        "lib/lock.py", "deploy/compose.yaml", "deploy/conf/.rc", "deploy/settings.env",
        "app/Dockerfile", "app/.dockerignore", "app/main",
    }  # fmt: skip
    images = {"registry.invalid/db:1": {"id", "layers"}, "base:1": {"base"}}
    monkeypatch.setattr(requirements, "_digests", lambda name, **_: frozenset(images[name]))
    expected = requirements.of(scenario)
    with on_worker(project, home) as copy:

        def differences():
            compose_project.resolved.clear()
            return len(requirements.differences(expected, requirements.of(copy.moved(scenario), str(copy.root))))

        images["registry.invalid/db:1"] = {"id in another store", "layers"}
        assert differences() == 0
        images |= {"registry.invalid/db:1": set(), "base:1": {"older"}}
        monkeypatch.setenv("MODE", "fast")
        assert differences() == 3


def test_what_this_machine_lacks_must_be_the_same_on_all_workers():
    expected = {"the image": frozenset()}
    found = [requirements.differences(expected, {"the image": frozenset(digests)}) for digests in ("a", "a", "b", "")]
    assert list(map(bool, found)) == [False, False, True, True]


def test_results_get_local_paths_and_a_directory_of_their_own(tmp_path):
    root, store = tmp_path / "mirror", tmp_path / "store"
    began = datetime(2026, 1, 2, tzinfo=UTC)
    taken = layout.create(store, "x", began).path
    there = layout.create(Path(f"{root}{store}"), "x", began).path
    write({there / "report.html": f"repro {there}/repro.yaml", there / "nodes/n1/data/f": str(root), there / "t": ""})
    os.link(there / "report.html", there / "copy.html")
    outbox, inbox = Outbox(there.parents[1]), Inbox(store, root, inputs.SHIPPED)
    inbox.open(Parcel(outbox.changes([there])))
    message = inbox.localized({"folder": there, "text": f"see {there}"})
    here = message["folder"]
    assert (here.parent, here != taken, message["text"]) == (taken.parent, True, f"see {here}")
    assert {(here / name).read_text() for name in ("report.html", "copy.html")} == {f"repro {here}/repro.yaml"}
    assert (list(taken.iterdir()), (here / "nodes").exists(), outbox.changes([there])) == ([], False, {})
    (there / "t").unlink()
    inbox.open(Parcel(outbox.changes([there], with_data=True), outbox.left()))
    assert ((here / "t").exists(), (here / "nodes/n1/data/f").read_text()) == (False, str(root))
