"""An audit accepts what its runs can use, and `verify` recognizes it again."""

import io
import os
import sys
from pathlib import Path

import pytest

from cluster import systems
from cluster.code_identity import Subject
from cluster.places.docker import image_build, node_image
from fencepost.scenario import release_artefacts, shipped
from fencepost.scenario.suite_file import SuiteEntry
from tests.docker_engine import engine
from tests.fencepost import everyones_lock
from tests.fencepost.audit.calm_scenario import CALM
from tests.fencepost.audit.file_lock import FLOCK
from tests.fencepost.typed import fencepost


@pytest.mark.parametrize(
    ("image", "place", "runs"),
    [
        ("fencepost/lockd", "docker", "fencepost/lockd:latest"),
        ("fencepost/lockd:1.2", "docker", "fencepost/lockd:1.2"),
        ("fencepost/lockd:1.2", "local", None),
        ("redis:7", "docker", None),
    ],
)
def test_lockd_runs_an_image_of_its_own_in_docker(image, place, runs):
    scenario = SuiteEntry(shipped.scenarios()["mutex-kills"], place, subject=image).load()
    assert node_image.named_by(systems.create("lockd", None, scenario.server_version)) == runs
    assert bool(release_artefacts.usable_instead(scenario, Subject("image", image))) == (runs is None)


@pytest.mark.parametrize(("program", "used"), [("lockd", True), ("fencepost", False)])
def test_only_the_program_that_ran_counts_as_tested(tmp_path, program, used):
    (tmp_path / "calm.yaml").write_text(CALM)
    subject = "--subject", Path(sys.executable).with_name(program)
    done = fencepost("audit", "calm.yaml", "--suite-only", *subject, "--out", "audit", cwd=tmp_path)
    assert done.stdout.startswith("warning") is not used
    verified = fencepost("audit", "verify", "audit", *subject, cwd=tmp_path)
    assert (verified.returncode, verified.stdout.split()[0]) == ((0, "tested") if used else (1, "subject"))


@pytest.mark.live
@pytest.mark.slow
def test_verify_accepts_the_audited_project_until_its_code_changes(tmp_path):
    (project := tmp_path / "release").mkdir()
    (project / "pyproject.toml").write_text('[project]\nname = "latch"\nversion = "1"\n')
    (project / "latch.py").touch()
    (tmp_path / "flock.py").write_text(f"{FLOCK}    packages = ['./release']\n")
    (tmp_path / "calm.yaml").write_text("library: flock\nworkload: {steps: [{client: 0, do: acquire}]}\n")
    everyones_lock.fencepost("audit", "calm.yaml", "--suite-only", "--subject", project, "--out", "audit", cwd=tmp_path)
    for changed, code in (("notes.txt", 0), ("latch.py", 1)):
        (project / changed).write_text("changed = True")
        assert fencepost("audit", "verify", tmp_path / "audit", "--subject", project).returncode == code


CHAOS = """
place: docker
nodes: 3
time_limit: 14s
workload: {kind: mutex, clients: 3, keys: 1, rate: 20/s, lease: 2s, hold: 200ms}
nemesis:
  - {fault: kill, target: leader, at: 2s, for: 2s}
  - {fault: pause, target: leader, at: 6s, for: 2s}
  - {fault: partition, shape: isolated-leader, at: 10s, for: 2s}
"""
#: Makes the image's own lockd start a mutant.
BREAK = """RUN echo "import os, sys; os.execvp('python3', ['python3', '-m', 'cluster.mutants', 'every-node-grants', \\
    *sys.argv[1:]])" > $(python3 -c "import cluster.node as node; print(node.__path__[0])")/__main__.py"""


@pytest.mark.slow
@pytest.mark.release
@pytest.mark.containers
@pytest.mark.parametrize(("step", "code"), [("LABEL release=1", 0), (BREAK, 1)], ids=["correct", "broken"])
def test_an_audit_judges_the_code_in_the_image(tmp_path, request, step, code):
    image = f"fencepost/lockd:audited-{os.getpid()}"
    recipe = f"FROM {image_build.ensure(engine(), print)}\nUSER root\n{step}"
    engine().images.build(fileobj=io.BytesIO(recipe.encode()), tag=image, rm=True)
    request.addfinalizer(lambda: engine().images.remove(image))
    (tmp_path / "chaos.yaml").write_text(CHAOS)
    gate = "--subject", image, "--strict"
    done = everyones_lock.fencepost("audit", "chaos.yaml", "--suite-only", "--out", "audit", *gate, cwd=tmp_path)
    assert done.returncode == code, done.stdout + done.stderr
    assert fencepost("audit", "verify", tmp_path / "audit", *gate).returncode == code
