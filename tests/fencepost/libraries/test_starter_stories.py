"""`fencepost new story` writes stories that fit the lock, pass on a correct one, and fail on a broken one."""

import json

import pytest

from cluster.places.networks import privileges
from fencepost.campaigns.libraries.starter_stories import STORIES
from fencepost.scenario import adapters, reader
from tests.fencepost.typed import fencepost
from tests.needed import needs, needs_program
from tests.sampling import first_quick

ON_ONE_SERVER = {"restart-all", "crash-under-load", "kill-holder"}
SHIPPED = sorted(file.stem for file in adapters.SHIPPED.glob("[a-z]*.*"))


def written(folder, *words):
    before = set(folder.rglob("*.yaml"))
    done = fencepost("new", "story", *words, cwd=folder)
    assert done.returncode == 0, done.stderr
    return {file.stem: file for file in set(folder.rglob("*.yaml")) - before}


@pytest.mark.live
@pytest.mark.parametrize("story", first_quick(list(STORIES), 1))
def test_without_an_adapter_each_story_happens_to_lockd(story, tmp_path):
    done = fencepost("run", written(tmp_path, story)[story], cwd=tmp_path)
    warnings = json.loads((tmp_path / "store/latest/results.json").read_text())["warnings"]
    assert (done.returncode, warnings) == (0, []), done.stdout


MUTANTS = [
    ("deposed-leader", "commit-with-minority"),
    ("kill-leader", "every-node-grants"),
    ("restart-all", "every-node-grants"),
]


@pytest.mark.live
@pytest.mark.parametrize(("story", "mutant"), first_quick(MUTANTS, 1))
def test_a_story_shows_two_holders_of_a_broken_lock(story, mutant, tmp_path):
    file = written(tmp_path, story)[story]
    file.write_text(f"{file.read_text()}mutant: {mutant}\n")
    done = fencepost("run", file, "--json", cwd=tmp_path)
    assert json.loads(done.stdout)["claims"]["mutual-exclusion"]["verdict"] == "invalid"


@pytest.mark.parametrize(
    ("adapter", "stories", "leader"),
    [
        ("etcd-lock", set(STORIES), "leader"),
        ("redlock-py", set(STORIES), "one"),
        ("redis-sentinel", {"kill-leader", *ON_ONE_SERVER}, "primary"),
        ("redis-py", ON_ONE_SERVER, None),
        ("flock", {"kill-holder"}, None),
    ],
)
def test_the_stories_fit_the_servers(adapter, stories, leader, tmp_path):
    loaded = {name: reader.load(file) for name, file in written(tmp_path, "--adapter", adapter).items()}
    assert set(loaded) == stories
    assert leader is None or loaded["kill-leader"].roles["old"] == leader


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("adapter", SHIPPED)
def test_every_shipped_adapter_gets_valid_stories(adapter, tmp_path):
    done = fencepost("validate", *written(tmp_path, "--adapter", adapter).values(), cwd=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize(("language", "file"), [("python", "my_lock.py"), ("sh", "my_lock.yaml")])
def test_a_story_in_another_directory_finds_the_projects_adapter(language, file, tmp_path):
    fencepost("new", "library", "my-lock", "--language", language, "--folder", "locks #1", cwd=tmp_path)
    stories = written(tmp_path, "bug-17.yaml", "--folder", "stories")
    assert stories == {"bug-17": tmp_path / "stories/bug-17.yaml"}
    assert adapters.for_scenario(reader.load(stories["bug-17"])).file.resolve() == tmp_path / "locks #1" / file


@pytest.mark.parametrize(
    ("words", "hint"),
    [
        ([], "--adapter"),
        (["kill-leader", "--adapter", "first"], "restart-all"),
        (["--adapter", "third"], "third"),
        (["--adapter", "first"], "exists"),
    ],
)
def test_a_refusal_changes_no_file(words, hint, tmp_path):
    for name in ("first", "second"):
        fencepost("new", "library", name, cwd=tmp_path)
    (tmp_path / "kill-holder.yaml").write_text("mine")
    before = {file: file.read_text() for file in tmp_path.iterdir()}
    done = fencepost("new", "story", *words, cwd=tmp_path)
    assert (done.returncode, hint in done.stderr) == (254, True), done.stderr
    assert {file: file.read_text() for file in tmp_path.iterdir()} == before


@pytest.mark.live
@needs_program("flock")
@pytest.mark.slow
def test_a_lock_without_a_lease_ends_with_the_process_of_a_client_that_dies(tmp_path):
    done = fencepost("run", written(tmp_path, "--adapter", "flock")["kill-holder"], cwd=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.live
@needs_program("etcd")
@needs(privileges.unsupported())
@pytest.mark.slow
@pytest.mark.parametrize("story", STORIES)
def test_each_story_happens_to_a_real_cluster(story, tmp_path):
    done = fencepost("run", written(tmp_path, story, "--adapter", "etcd-lock")[story], cwd=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
