"""Each step of a bisection tests the commit that is checked out, and often enough."""

import json
import os
import shutil
import subprocess
import sys
import uuid
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml

from cluster.container_spec import Deployment
from cluster.places.docker import image_build
from cluster.places.docker.compose import project
from cluster.systems.credentials import Tls
from fencepost import scenario as scenarios
from fencepost.basics.exits import Exit
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns import run_or_test
from fencepost.findings.finding import Size, SuiteRunCounts, TrackedBug
from fencepost.gates.ci import gitlab_pipeline, workflow
from fencepost.results.bugs.signature import Signature
from fencepost.runs.provenance import containers
from fencepost.scenario import container_replay, prebuilt_images
from fencepost.scenario.writer import dump_repro
from tests.docker_engine import engine
from tests.fencepost.releases.repository import git
from tests.fencepost.replays import outcomes
from tests.fencepost.typed import fencepost

SERVER = '''"""A line `acquire KEY MS` gets a token or `no`; `release KEY TOKEN` gets `yes` or `no`."""
import socketserver, time

locks, count = {}, 0

class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        global count
        words = self.rfile.readline().decode().split()
        if len(words) != 3:
            return
        verb, key, number = words[0], words[1], int(words[2])
        token, until = locks.get(key, (0, 0))
        held, answer = until > time.monotonic(), "no"
        if verb == "acquire" and not held:
            count += 1
            locks[key], answer = (count, time.monotonic() + number / 1000), str(count)
        elif verb == "release" and held and token == number:
            locks[key], answer = (0, 0), "yes"
        self.wfile.write(answer.encode() + b"\\n")

socketserver.TCPServer(("", 7000), Handler).serve_forever()
'''
ADAPTER = """import socket

class Tiny:
    compose = "../compose.yaml"

    def __init__(self, server):
        self.address = server.host, server.port

    def ask(self, line):
        with socket.create_connection(self.address, 2) as link:
            link.sendall(line.encode() + b"\\n")
            return link.makefile().readline().split()[0]

    def acquire(self, key, lease_s, wait_s):
        answer = self.ask(f"acquire {key} {int(lease_s * 1000) + 1}")
        return None if answer == "no" else (key, answer)

    def release(self, lock):
        return self.ask(f"release {lock[0]} {lock[1]}") == "yes"
"""
CALM = """library: tiny
time_limit: 3s
workload: {kind: mutex, clients: 2, keys: 1, rate: 20/s, lease: 2s, hold: 100ms..200ms}
"""


def commit(folder, message):
    git(folder, "add", "-A")
    git(folder, "commit", "-qm", message, "--allow-empty")


def make(folder, image="tinylock:dev", base="python"):
    files = {
        "server.py": SERVER,
        "tests/tiny.py": ADAPTER,
        "tests/calm.yaml": CALM,
        "compose.yaml": f"services:\n  lock: {{image: '{image}', init: true}}\n",
        "Dockerfile": f'FROM {base}\nCOPY server.py /\nEXPOSE 7000\nENTRYPOINT ["python3", "/server.py"]\n',
        ".gitignore": "store\n__pycache__\n",
    }
    (folder / "tests").mkdir(parents=True)
    for name, text in files.items():
        (folder / name).write_text(text)
    git(folder, "init", "-q")
    commit(folder, "good")
    return folder


@pytest.fixture
def world(tmp_path, monkeypatch):
    """A repository with a made-up Compose project, Docker engine and outcomes of runs."""
    state = SimpleNamespace(
        root=make(tmp_path.resolve() / "mine"),
        service={"image": "tinylock:dev", "volumes": []},
        image={"RepoDigests": [], "Metadata": {"LastTagTime": "2020-01-01T00:00:00.123456789Z"}},
        exits=[],
        runs=0,
    )

    def run(scenario, *_, **__):
        state.runs += 1
        exit = state.exits.pop(0) if state.exits else Exit.VALID
        return outcomes.of(scenario, tmp_path, outcomes.PASSED if exit is Exit.VALID else outcomes.LOST)

    monkeypatch.chdir(state.root)
    monkeypatch.setattr(project, "load", lambda *_: {"services": {"lock": dict(state.service)}})
    monkeypatch.setattr(prebuilt_images, "inspect", lambda _: state.image)
    monkeypatch.setattr(run_or_test, "run", run)
    return state


def step(*options, file="tests/calm.yaml"):
    return fencepost("repro", file, "--bisect", *options)


def test_an_image_of_another_commit_stops_the_bisection(world):
    done = step()
    assert (done.returncode, world.runs) == (254, 0)
    assert "docker build -t tinylock:dev ." in " ".join(done.stderr.split())


def test_an_image_that_was_built_after_the_checkout_is_tested(world):
    world.image["Metadata"]["LastTagTime"] = (datetime.now(UTC) + timedelta(seconds=1)).isoformat()
    assert (step().returncode, world.runs) == (0, 1)


def test_a_service_that_compose_builds_is_tested(world):
    world.service["build"] = {"context": "."}
    assert (step().returncode, world.runs) == (0, 1)


@pytest.mark.parametrize(
    ("dockerfile", "pulled", "stops"), [(True, True, False), (False, False, False), (True, False, True)]
)
@pytest.mark.parametrize("kind", ["known server", "mounted code"])
def test_an_image_that_may_be_someone_elses_gets_a_warning(world, kind, dockerfile, pulled, stops):
    if kind == "known server":
        Path("tests/calm.yaml").write_text(CALM + "system: redis\n")
    else:
        world.service["volumes"] = [{"type": "bind", "source": str(world.root / "server.py"), "target": "/s.py"}]
    if not dockerfile:
        Path("Dockerfile").unlink()
    world.image["RepoDigests"] = ["tinylock@sha256:1"] * pulled
    done = step()
    assert (done.returncode, "tinylock:dev" in done.stderr) == (254 if stops else 0, True)


@pytest.mark.parametrize(
    ("image", "identity", "code"),
    [("tinylock:dev", {}, 254), ("redis:7", {}, 0), ("redis:7", {"Build": [{}]}, 254), ("x/y", {"Pull": [{}]}, 0)],
)
def test_a_digest_of_the_containerd_store_does_not_make_an_image_foreign(world, image, identity, code):
    Path("tests/calm.yaml").write_text(CALM + "system: redis\n")
    world.service["image"] = image
    world.image |= {"Id": "sha256:1", "RepoDigests": ["name@sha256:1"], "Identity": identity}
    assert step().returncode == code


def test_a_checkout_is_seen_in_a_reftable(world):
    os.utime(".git/HEAD", (0, 0))
    Path(".git/reftable").mkdir(exist_ok=True)
    Path(".git/reftable/tables.list").touch()
    assert (step().returncode, world.runs) == (254, 0)


def test_an_unknown_server_is_the_projects_own_even_without_a_dockerfile(world):
    Path("Dockerfile").unlink()
    assert (step().returncode, world.runs) == (254, 0)


@pytest.mark.parametrize(("command", "code"), [("touch built", 0), ("false", 125), ("./no-such-script", 254)])
@pytest.mark.parametrize("declared", [True, False])
def test_the_build_command_runs_first(world, command, code, declared):
    if declared:
        Path("fencepost.toml").write_text(f'[repro]\nbuild = "{command}"\n')
    assert step(*(() if declared else ("--build", command))).returncode == code
    assert (Path("built").exists(), world.runs) == (code == 0, code == 0)


@pytest.mark.parametrize(("seen", "runs", "needed"), [(1, 1, 5), (20, 20, 5), (1, 9, 33)])
def test_a_commit_is_good_only_after_as_many_runs_as_the_findings_rate_needs(world, seen, runs, needed):
    world.service["build"] = {"context": "."}
    nights = (SuiteRunCounts("2026-01-01T00:00:00Z", runs, seen),)
    finding = TrackedBug(Signature("mutual-exclusion", "overlap", (), "tcp"), "", (), nights, Size(1, 0, 2))
    Path("tests/finding.json").write_text(json.dumps(finding.to_dict()))
    assert (step().returncode, world.runs) == (0, needed)
    world.runs, world.exits = 0, [Exit.VALID] * (needed // 2) + [Exit.VIOLATED]
    assert (step().returncode, world.runs) == (1, needed // 2 + 1)


def test_the_paths_of_a_repro_file_work_beside_the_adapter_and_from_its_run(world, tmp_path, monkeypatch):
    Path("ca.pem").touch()
    scenario = replace(scenarios.load(Path("tests/calm.yaml")), tls=Tls(str(world.root / "ca.pem")))
    run = RunFolder(tmp_path / "run")
    place = SimpleNamespace(configuration=lambda: (project.load(), {"lock": "sha256:1"}))
    location = containers.store(scenario, place, run)
    run.versions.write_text(json.dumps({"system": {"name": "tcp"}, "locations": {"compose": location}}))
    run.repro.write_text(dump_repro(scenario))
    assert str(tmp_path) not in run.repro.read_text()

    def paths(one):
        return one.deployment.files, one.tls.ca

    theirs = shutil.copytree(world.root, world.root.with_name("theirs"))
    expected = (str(theirs / "compose.yaml"),), str(theirs / "ca.pem")
    assert paths(scenarios.read(Path(shutil.copy(run.repro, theirs / "tests")))) == expected
    monkeypatch.chdir(theirs)
    assert paths(container_replay.relocated(scenarios.read(run.repro), run)) == expected
    monkeypatch.chdir(tmp_path)
    assert paths(container_replay.relocated(scenarios.read(run.repro), run)) == paths(scenario)
    stored = replace(scenario, deployment=Deployment((str(run.code / "compose/resolved.yaml"),)))
    assert [container_replay.uses_stored_project(one) for one in (scenario, stored)] == [False, True]


@pytest.mark.parametrize("provider", workflow.WORKFLOWS)
@pytest.mark.parametrize(
    ("change", "command"),
    [
        (lambda _: None, "docker build -t tinylock:dev ."),
        (lambda world: world.image.clear(), "docker build -t tinylock:dev ."),
        (lambda _: Path("fencepost.toml").write_text("[repro]\nbuild = 'make image # a: b'"), "make image # a: b"),
        (lambda world: world.service.update(build={"context": "."}), None),
        (lambda _: Path("Dockerfile").unlink(), None),
    ],
)
def test_the_nightly_job_builds_the_image_before_the_suite(world, monkeypatch, provider, change, command):
    monkeypatch.setattr(workflow.install_source, "url", lambda: "https://example.org/fencepost.whl")
    change(world)
    notes = workflow.write(provider, world.root)
    job = yaml.safe_load(workflow.WORKFLOWS[provider].read_text())
    steps = (
        job["fencepost"]["before_script"] + job["fencepost"]["script"]
        if provider == "gitlab"
        else job["jobs"]["fencepost"]["steps"]
    )
    lines = [one if isinstance(one, str) else one["run"] for one in steps if isinstance(one, str) or "run" in one]
    installed = next(place for place, line in enumerate(lines) if "pip install" in line)
    builds = [line for line in lines[installed + 1 : -1] if "store/findings" not in line and " audit " not in line]
    assert all(("image.revision=" in line) is line.startswith("docker") for line in builds)
    assert [line.partition(" --label")[0] for line in builds] == ([command] if command else [])
    assert any("tinylock:dev" in note for note in notes) is not Path("Dockerfile").exists()


@pytest.mark.parametrize(("digests", "is_named"), [([], True), (["tinylock@sha256:1"], False)])
def test_an_image_that_no_registry_has_is_named_although_a_file_is_mounted(world, monkeypatch, digests, is_named):
    monkeypatch.setattr(workflow.install_source, "url", lambda: "https://example.org/fencepost.whl")
    Path("Dockerfile").unlink()
    world.service["volumes"] = [{"type": "bind", "source": str(world.root / "server.py")}]
    world.image["RepoDigests"] = digests
    assert any("tinylock:dev" in note for note in workflow.write("github", world.root)) is is_named


def test_the_images_of_a_project_are_inspected_once_for_all_its_scenarios(world, monkeypatch):
    inspected = []
    monkeypatch.setattr(workflow.install_source, "url", lambda: "https://example.org/fencepost.whl")
    monkeypatch.setattr(prebuilt_images, "inspect", lambda image: inspected.append(image) or world.image)
    Path("tests/other.yaml").write_text(CALM)
    workflow.write("github", world.root)
    assert inspected == ["tinylock:dev"]


MERGE_REQUEST, SCHEDULE = ({"if": f'$CI_PIPELINE_SOURCE == "{one}"'} for one in ("merge_request_event", "schedule"))
MAIN = {"if": "$CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH"}


@pytest.mark.parametrize(
    ("job", "named"),
    [
        ({"rules": [MAIN]}, True),
        ({"only": ["main"]}, True),
        ({"only": {"changes": ["src/*"]}}, True),
        ({"except": ["tags"]}, True),
        ({"rules": [MERGE_REQUEST, MAIN]}, True),
        ({"rules": [MAIN, SCHEDULE | {"when": "never"}]}, True),
        ({"rules": [{"if": f"{MERGE_REQUEST['if']} || {MAIN['if']}"}]}, True),
        ({"rules": [{"if": "$CI_COMMIT_TAG == null"}]}, True),
        ({"extends": ".pushes", "rules": [MAIN]}, True),
        ({"extends": ".pushes"}, False),
        ({"rules": [SCHEDULE | {"when": "never"}, MAIN]}, False),
        ({"rules": [{"if": f'({MAIN["if"]} || $X == "1") && $CI_PIPELINE_SOURCE != "schedule"'}]}, False),
        ({"rules": [SCHEDULE]}, False),
        ({"rules": [MERGE_REQUEST, {"if": "$CI_COMMIT_TAG"}, MAIN | {"when": "manual"}]}, False),
        ({"only": ["tags"]}, False),
        ({"only": ["main"], "except": {"refs": ["schedules"]}}, False),
    ],
)
def test_every_job_that_the_nightly_schedule_would_also_start_is_named(tmp_path, job, named):
    pushes = {"rules": [{"if": '$CI_PIPELINE_SOURCE == "push"'}]}
    (file := tmp_path / ".gitlab-ci.yml").write_text(yaml.safe_dump({".pushes": pushes, "deploy": job}))
    assert any("deploy" in note for note in gitlab_pipeline.read(file).notes) is named


@pytest.mark.slow
@pytest.mark.containers
@pytest.mark.timeout(900)
@pytest.mark.exhaustive
def test_git_finds_the_commit_that_broke_an_image(tmp_path):
    image = f"fencepost-test-{uuid.uuid4().hex[:8]}:dev"
    root, build = make(tmp_path / "mine", image, image_build.ensure(engine(), print)), f"docker build -q -t {image} ."
    commit(root, "harmless")
    (root / "server.py").write_text(SERVER.replace(" and not held:", ":"))
    commit(root, "the bug")
    commit(root, "harmless too")
    path = {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}

    def shell(line):
        return subprocess.run(line, shell=True, cwd=root, env=os.environ | path, capture_output=True, text=True)

    try:
        assert shell(f"{build} && fencepost suite tests/calm.yaml -q").returncode == 1
        repro = min(root.glob("store/findings/*/repro.yaml"))
        assert str(root) not in repro.read_text()
        bisect = f"git bisect start HEAD HEAD~3 && git bisect run fencepost repro {repro} --bisect -q"
        stopped = shell(bisect)
        assert (stopped.returncode != 0, "first bad commit" in stopped.stdout) == (True, False), stopped
        found = shell(f"git bisect reset && {bisect} --times 1 --build '{build}'")
        assert git(root, "log", "-1", "--format=%s", "refs/bisect/bad") == "the bug", found
        assert "is the first bad commit" in found.stdout
    finally:
        shell(f"docker rmi {image}")
