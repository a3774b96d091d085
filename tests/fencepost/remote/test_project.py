"""A project arrives whole in a worker's mirror, without its secrets, and its results come back as local ones."""

import contextlib
import os
import subprocess
import zipfile
from datetime import UTC, datetime
from pathlib import Path

import pytest

from cluster.places.docker.compose import project as compose_project
from cluster.venvs import cache_folder, interpreters, wheels
from fencepost import scenario as scenarios
from fencepost.runs.store import layout
from fencepost.scenario import adapters, shipped
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from fencepost.workers.remote import inputs, mirror, requirements
from fencepost.workers.remote import project as projects
from fencepost.workers.remote.project import Project
from fencepost.workers.remote.results import Inbox, Outbox, Parcel
from fencepost.workers.worker_pools import EngineError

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


PASSWORD = "DB_PASSWORD=Xk29vLq7zzPw\n"
STRAY = {".envrc": "export A=b", ".pypirc": "[pypi]", "terraform.tfvars": "", "notes.ini": 'password = "Xk29vLq7zzPw"'}


def working_copy(folder):
    write({f"{folder}/{name}": text for name, text in (STRAY | {"data/events": "", "made.py": ""}).items()})
    write({".gitignore": "data\nmade.py\n.env\n"})
    subprocess.run(["git", "init", "-q"], check=True)


@pytest.fixture
def packaged(home, monkeypatch):
    """Return a function that gives the scenario of a lock whose local package has this code."""

    def build(code="", platform="any"):
        write({"pkg/pyproject.toml": "", "pkg/mine.py": code})
        with zipfile.ZipFile(file := home.parent / f"mine-1-py3-none-{platform}.whl", "w") as wheel:
            wheel.writestr("mine.py", code)
            wheel.writestr("made.py", "")
        monkeypatch.setattr(inputs, "local_packages", lambda _: {home / "pkg": wheels.Wheel(file, None)})
        return lock('packages = ["../pkg"]', name="lib/lock.py")

    return build


@pytest.mark.parametrize(
    ("platform", "names"), [("any", {"mine-1-py3-none-any.whl"}), ("linux", {"pyproject.toml", "mine.py", "made.py"})]
)
def test_a_package_goes_as_its_wheel_or_else_without_its_ignored_and_secret_files(packaged, platform, names):
    working_copy("pkg")
    project = Project.of(packaged(platform=platform))
    assert ({path.name for path in project.files}, project.required_secrets) == ({"lock.py", *names}, {})


def test_a_worker_does_not_take_a_changed_wheel_from_its_cache(packaged, home):
    for code in ("old", "new"):
        with on_worker(Project.of(packaged(code)), home) as copy:
            wheel = wheels.of(copy.path(home / "pkg"), interpreters.find(None), cache_folder(), print)
        assert zipfile.Path(wheel.file, "mine.py").read_text() == code


def test_a_built_program_goes_without_its_ignored_and_secret_files(home):
    working_copy(".")
    write(
        {"lock.yaml": "server: redis\nbuild: make\ncommand: $BUILD/main\n", "main.c": "", "README.md": "See .envrc now"}
    )
    project = Project.of(for_test("lock.yaml", LockTestSpec()))
    assert (sent(project, home), project.required_secrets) == ({"lock.yaml", "main.c", "README.md", ".gitignore"}, {})


@pytest.mark.parametrize("code", ['environ["LOCK_MODE"]', 'getenv(f"LOCK_{name}")', 'env_prefix = "lock_"'])
@pytest.mark.parametrize("value", ["fast", "/locks/no-file", ".mode"])
def test_the_variables_of_a_package_are_sent_with_the_files_that_they_name(packaged, home, monkeypatch, code, value):
    write({".mode": ""})
    monkeypatch.setenv("LOCK_MODE", value)
    project = Project.of(packaged(code))
    assert (project.variables, ".mode" in sent(project, home)) == ({"LOCK_MODE": value}, value == ".mode")


@pytest.mark.parametrize("code", ['open(".env")', "dotenv.load_dotenv()"])
@pytest.mark.parametrize(
    ("own", "is_fit"), [(None, False), (PASSWORD, False), ("DB_PASSWORD=Zq81mmVt0pLs\nMODE=fast\n", True)]
)
def test_a_worker_needs_the_settings_of_a_withheld_file(packaged, home, code, own, is_fit):
    write({".env": f"{PASSWORD}MODE=fast\n"})
    project = Project.of(scenario := packaged(code))
    assert ".env" not in sent(project, home)
    with on_worker(project, home) as copy:
        write({".env": own} if own else {})
        assert any(requirements.unmet(copy.moved(scenario), copy)) != is_fit


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize(
    ("step", "mounts", "named", "demanded"),
    [
        ("COPY made.py data/ /app/", "", {"made.py", "events"}, set()),
        ("COPY . /app", "", set(), {"made.py", "events", *STRAY}),
        ("", "./app:/app", {"notes.ini"}, {"made.py", "events", *STRAY} - {"notes.ini"}),
    ],
)
def test_an_ignored_file_that_a_container_sees_is_named_or_demanded(step, mounts, named, demanded):
    working_copy("app")
    write({"app/Dockerfile": f"FROM base:1\n{step}\n"})
    write({"compose.yaml": f"services: {{a: {{build: ./app, ports: [6379], volumes: [{mounts}]}}}}"})
    project = Project.of(lock('compose = {"file": "../compose.yaml", "services": ["a"]}', name="lib/lock.py"))
    assert {path.name for path in project.files} == {"lock.py", "compose.yaml", "Dockerfile", *named}
    assert {path.name for path in project.required_secrets} == demanded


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


@pytest.mark.live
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
