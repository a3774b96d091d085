"""The workflows that `fencepost new ci` writes."""

import functools
import json
import os
import re
import shutil
import ssl
import subprocess
import sys
from pathlib import Path
from unittest import mock

import pytest
import yaml

from cluster.places.docker import image_build
from cluster.systems.lockd import Lockd
from cluster.venvs.installer import index_settings
from fencepost.basics.exits import UserError
from fencepost.gates.ci import gitlab_pipeline, install_source, workflow
from fencepost.gates.ci.workflow import SUITE, WORKFLOWS
from fencepost.gates.suites.entry_runner import collect
from tests.docker_engine import engine
from tests.fencepost.releases.repository import git, make
from tests.fencepost.suites.calm import CALM
from tests.fencepost.typed import fencepost
from tests.needed import needs_program

pytestmark = pytest.mark.usefixtures("compose_once")


@pytest.fixture(scope="module", autouse=True)
def _one_wheel():
    with mock.patch.object(install_source, "wheel", functools.cache(install_source.wheel)):
        yield


def job(folder, provider):
    """Return the shell steps, and the path that is cached even after a failure."""
    workflow = yaml.safe_load((folder / WORKFLOWS[provider]).read_text())
    if provider == "gitlab":
        assert workflow["fencepost"]["cache"]["when"] == "always"
        steps = workflow["fencepost"]["before_script"] + workflow["fencepost"]["script"]
        return steps, *workflow["fencepost"]["cache"]["paths"]
    steps = workflow["jobs"]["fencepost"]["steps"]
    restore, save = (step for step in steps if "cache" in step.get("uses", ""))
    assert (save["if"], save["with"]["path"]) == ("always()", restore["with"]["path"])
    nightly = [step["run"] for step in steps if "run" in step and "== 'push'" not in step.get("if", "")]
    return nightly, save["with"]["path"]


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("provider", WORKFLOWS)
def test_a_violation_fails_only_the_first_night(tmp_path, provider):
    first = tmp_path / "first"
    first.mkdir()
    (first / "it's: broken.yaml").write_text(f"mutant: every-node-grants\n{CALM}")
    assert fencepost("new", "ci", provider, cwd=first).returncode == 0
    second = shutil.copytree(first, tmp_path / "second")
    steps, cached = job(first, provider)
    command = (
        steps[-1].replace(" --for 10m --jobs 2", "").replace("~/fencepost-venv/bin", str(Path(sys.executable).parent))
    )
    variables = {**os.environ, "GITHUB_STEP_SUMMARY": "summary.md"}
    assert subprocess.run(command, shell=True, cwd=first, env=variables).returncode == 1
    shutil.copytree(first / cached, second / cached)
    assert subprocess.run(command, shell=True, cwd=second, env=variables).returncode == 0


@pytest.mark.parametrize("provider", WORKFLOWS)
def test_a_tag_fails_if_its_audit_has_too_little_evidence(tmp_path, provider):
    (tmp_path / "calm.yaml").write_text(CALM)
    assert fencepost("new", "suite", cwd=tmp_path).returncode == 0
    workflow.write(provider, tmp_path)
    assert not (tmp_path / SUITE).exists()
    command = re.search("bin/fencepost (audit .*)", (tmp_path / WORKFLOWS[provider]).read_text())[1]
    words = [Lockd.source_folder if "$" in word else word for word in command.split()]
    assert fencepost(*words, cwd=tmp_path).returncode == 3


def test_a_new_suite_without_a_project_tests_lockd_in_docker(tmp_path):
    assert [fencepost("new", "suite", cwd=tmp_path).returncode for _ in range(2)] == [0, 254]
    scenarios = [entry.load() for entry in collect([tmp_path / "nightly.yaml"])]
    assert {(scenario.system, scenario.place) for scenario in scenarios} == {("lockd", "docker")}


def test_the_suite_has_every_story_and_no_other_tools_workload(tmp_path):
    fencepost("new", "story", cwd=tmp_path)
    stories = {f"../{file.name}" for file in tmp_path.glob("*.yaml")}
    (tmp_path / "values.yaml").write_text("workload: {kind: StatefulSet}")
    assert fencepost("new", "ci", cwd=tmp_path).returncode == 0
    assert set(yaml.safe_load((tmp_path / SUITE).read_text())["scenarios"]) == stories


def test_it_installs_the_server_and_this_fencepost_and_overwrites_nothing(tmp_path):
    assert "no scenarios" in fencepost("new", "ci", cwd=tmp_path).stderr
    make(tmp_path, "1.0")
    (tmp_path / ".gitignore").write_text("*.whl\n")
    done = fencepost("new", "ci", cwd=tmp_path / "chaos")
    assert (done.returncode, "Git ignores ci/fencepost-" in done.stdout) == (0, True)
    assert yaml.safe_load((tmp_path / SUITE).read_text())["scenarios"] == [
        "../chaos/load.yaml",
        {"test": "../chaos/adapter"},
    ]
    (server, install, *_), _ = job(tmp_path, "github")
    assert "redis-server" in server
    assert "apparmor_restrict_unprivileged_userns" in server
    assert (tmp_path / install.split()[-1]).is_file()
    assert fencepost("new", "ci", cwd=tmp_path).returncode == 254
    (tmp_path / ".gitlab-ci.yml").write_text("stages: [test]\n")
    assert "include: ci/fencepost.gitlab-ci.yml" in fencepost("new", "ci", cwd=tmp_path).stdout
    assert (tmp_path / ".gitlab-ci.yml").read_text() == "stages: [test]\n"


@pytest.mark.parametrize(("kind", "adapter"), [("library", "new_library"), ("system", "new_system_client")])
def test_the_suite_of_a_new_project_injects_faults(tmp_path, kind, adapter):
    assert fencepost("new", kind, f"new_{kind}", "--folder", "chaos", cwd=tmp_path).returncode == 0
    assert fencepost("new", "ci", cwd=tmp_path).returncode == 0
    assert {"test": f"../chaos/{adapter}"} in yaml.safe_load((tmp_path / SUITE).read_text())["scenarios"]
    done = fencepost("validate", str(SUITE), cwd=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.live
@pytest.mark.slow
@needs_program("micromamba")
def test_the_github_workflow_passes_actionlint(tmp_path):
    tools, repository = tmp_path / "tools", make(tmp_path / "latch", "1.0")
    subprocess.run(
        ["micromamba", "create", "-qy", "-p", tools, "-c", "conda-forge", "actionlint", "shellcheck"], check=True
    )
    assert fencepost("new", "ci", cwd=repository).returncode == 0
    subprocess.run([tools / "bin/actionlint", "-shellcheck", tools / "bin/shellcheck"], cwd=repository, check=True)


@pytest.mark.slow
@pytest.mark.containers
@needs_program("mmdebstrap")
@pytest.mark.parametrize(("provider", "user"), [("github", "runner"), ("gitlab", "root")])
@pytest.mark.exhaustive
def test_the_shell_steps_run_in_a_fresh_container(tmp_path, provider, user):
    """The image has only what a runner provides. The steps install the rest from this machine's package sources."""
    repository = make(tmp_path / "latch", "1.1")
    (repository / SUITE).parent.mkdir()
    (repository / SUITE).write_text("scenarios: [../chaos/load.yaml]\n")  # what fits into the shortened night
    assert fencepost("new", "ci", provider, cwd=repository).returncode == 0
    git(repository, "add", "-A")
    git(repository, "commit", "-qm", "Add the nightly job")
    steps, cached = job(repository, provider)
    *installing, suite = steps

    variables = {"GITHUB_STEP_SUMMARY": "/tmp/summary.md", "SSL_CERT_FILE": "/ca.pem", "PIP_CERT": "/ca.pem"}
    if index := index_settings().get("UV_INDEX_URL"):
        variables["PIP_INDEX_URL"] = index
    image = image_build.from_packages_only(
        engine(), print, ("python3", "python3-venv", "git", "sudo", "ca-certificates")
    )
    mounts = [f"{repository}:/origin:ro", f"{ssl.get_default_verify_paths().cafile}:/ca.pem:ro"]
    container = engine().containers.run(
        image, "sleep 1200", detach=True, init=True, volumes=mounts, environment=variables
    )

    def shell(script, code=0, user=user, workdir="/job"):
        done = container.exec_run(["bash", "-eo", "pipefail", "-c", script], user=user, workdir=workdir)
        assert done.exit_code == code, f"{script}\n{done.output.decode()}"
        return done.output.decode()

    try:
        shell(
            "useradd -m runner; echo 'runner ALL=NOPASSWD: ALL' > /etc/sudoers.d/runner;"
            f" cp -r /origin /tmp/origin; git clone -q /tmp/origin /job; chown -R {user} /job",
            user="root",
            workdir="/",
        )
        shell("command -v redis-server fencepost", 1)
        for step in installing:
            shell(step)
        suite = suite.replace(" --for 10m ", " --for 20s ")
        assert "\nNEW " in shell(suite, 1)
        assert 'type="violation"' in shell("cat results.xml")
        shell(f"tar cf /tmp/cache.tar {cached}; git clean -qfdx; tar xf /tmp/cache.tar")
        # This night replays the finding before it runs the scenario.
        assert "\nKnown: " in shell(suite.replace(" --for 20s ", " --for 1m "))
    finally:
        container.remove(force=True)


@pytest.mark.parametrize("provider", WORKFLOWS)
@pytest.mark.parametrize("place", ["local", "docker"])
def test_a_job_with_containers_lets_them_use_the_faulty_disk(tmp_path, provider, place):
    workload = "{kind: mutex, clients: 2, keys: 1, rate: 20/s, lease: 2s, hold: 50ms}"
    (tmp_path / "s.yaml").write_text(f"library: redis-py\nplace: {place}\ntime_limit: 5s\nworkload: {workload}\n")
    workflow.write(provider, tmp_path)
    steps, _ = job(tmp_path, provider)
    assert any("user_allow_other" in step for step in steps) == (place == "docker")


@pytest.mark.parametrize(
    ("pipeline", "stage", "unscheduled"),
    [
        ("deploy: {script: [x]}", "test", ["deploy"]),
        (
            "stages: [.pre, build, deploy]\n.t: {rules: []}\na: {extends: .t}\nb: {script: !reference [.t]}",
            "build",
            ["b"],
        ),
        ("spec: {inputs: {}}\n---\ninclude: {local: /stages.yml}\nvariables: {A: b}", "lint", []),
        (".t: &t {only: [tags]}\nstages: [[build], test]\na: {<<: *t, script: [x]}", "test", []),
    ],
)
def test_the_gitlab_job_uses_a_stage_that_the_pipeline_has(tmp_path, pipeline, stage, unscheduled):
    (tmp_path / "s.yaml").write_text(CALM)
    (tmp_path / "stages.yml").write_text("stages: [lint]")
    (tmp_path / ".gitlab-ci.yml").write_text(pipeline)
    workflow.write("gitlab", tmp_path)
    written = yaml.safe_load((tmp_path / "ci/fencepost.gitlab-ci.yml").read_text())["fencepost"]
    assert (written["stage"], written["needs"]) == (stage, [])
    assert list(gitlab_pipeline.read(tmp_path / ".gitlab-ci.yml").jobs_without_rules) == unscheduled


@pytest.mark.parametrize(("levels", "width"), [(11, 9), (12, 1), (40, 2), (1100, 1)])
def test_extends_may_be_as_deep_as_gitlab_allows(tmp_path, levels, width):
    names = [["job"], *([f".t{level}-{one}" for one in range(width)] for level in range(levels)), []]
    jobs = (f"{name}: {{extends: {names[level + 1]}}}" for level in range(levels + 1) for name in names[level])
    (file := tmp_path / ".gitlab-ci.yml").write_text("\n".join(jobs))
    if levels <= 11:
        assert gitlab_pipeline.read(file).jobs_without_rules == ("job",)
    else:
        with pytest.raises(UserError, match="extends"):
            gitlab_pipeline.read(file)


def test_a_chain_of_includes_has_a_limit(tmp_path):
    for number in range(160):
        (tmp_path / f"{number}.yml").write_text(f"include: {number + 1}.yml")
    with pytest.raises(UserError, match="150"):
        gitlab_pipeline.read(tmp_path / "0.yml")


BASE = "class Base:\n    def acquire(self, key, lease_s, wait_s): ...\n    def release(self, lock): ...\n"
HEIR = "class Heir(Base):\n    server = 'files'\n"


@pytest.mark.parametrize(
    ("files", "tested"),
    [
        ({"base.py": BASE, "mine.py": f"from base import Base\n{HEIR}", "compose.yaml": "services: {}"}, ["mine"]),
        ({"mine.py": BASE + HEIR + HEIR.replace("Heir", "Other")}, ["mine:Heir", "mine:Other"]),
        ({"mine.py": f"from installed import Base\n{HEIR}    packages = ['installed==1']\n"}, ["mine:Heir"]),
        ({"mine.py": BASE + HEIR, "settings.py": f"from installed import Base\n{HEIR}"}, ["mine:Heir"]),
        ({"mine.py": BASE + HEIR, "lock.py": BASE.replace("lease_s", "ttl") + HEIR}, ["mine:Heir"]),
    ],
)
def test_adapters_that_inherit_their_methods_are_tested(tmp_path, files, tested):
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    entries = [entry for entry, _ in workflow._adapter_entries(tmp_path, [])]
    assert [Path(entry["test"]).name for entry in entries if "test" in entry] == tested


#: Answers as GitHub's `gh` does, from the file artifacts.json.
GH = """gh() { if [ "$1" = api ]; then jq -r "$4" artifacts.json; else mkdir -p "$7/$3"; fi; }\n"""


@needs_program("jq")
@pytest.mark.parametrize(("cached", "own", "restored"), [(False, [2, 1], ["2"]), (False, [], []), (True, [1], [])])
def test_findings_outlive_the_cache(tmp_path, cached, own, restored):
    def artifact(run, expired=False, **other):
        origin = {"id": run, "head_branch": "main", "repository_id": 1, "head_repository_id": 1}
        return {"expired": expired, "workflow_run": origin | other}

    (tmp_path / "load.yaml").write_text(CALM)
    assert fencepost("new", "ci", "github", cwd=tmp_path).returncode == 0
    (*_, restore, _), findings = job(tmp_path, "github")
    others = artifact(7, expired=True), artifact(8, head_branch="topic"), artifact(9, head_repository_id=2)
    (tmp_path / "artifacts.json").write_text(json.dumps({"artifacts": [*others, *map(artifact, own)]}))
    if cached:
        (tmp_path / findings).mkdir(parents=True)
    subprocess.run(
        ["bash", "-ec", GH + restore], cwd=tmp_path, env=os.environ | {"GITHUB_REF_NAME": "main"}, check=True
    )
    assert [path.name for path in tmp_path.glob(f"{findings}/*")] == restored
