"""`previous` and `commands` of the user's containers: how they are read, and which cases and containers they give."""

import functools
import json
import shutil
from types import SimpleNamespace

import pytest

from cluster.container_spec import Deployment
from cluster.errors import PlaceError
from cluster.places.base import Capability
from cluster.places.docker.compose import project as compose_project
from cluster.places.docker.compose.place import ComposePlace
from cluster.places.docker.compose.upgrades import Upgrades
from cluster.readiness import await_ready
from cluster.systems.redis import Redis
from fencepost.basics.exits import UserError
from fencepost.campaigns.locktest.clusters import disk_faults, faults, operator_commands
from fencepost.campaigns.locktest.clusters.cases import Plan, Planned
from fencepost.campaigns.locktest.clusters.pace import Failover, Pace
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.gates.audit import runner as audits
from fencepost.scenario import ScenarioError, container_fields, dump, load
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test
from fencepost.scenario.rules.validation import rule_violations
from tests.docker_engine import compose_engine
from tests.fencepost.clusters import team
from tests.patience import PATIENCE_S

pytestmark = pytest.mark.usefixtures("compose_once")

COMPOSE = "services:\n" + "".join(f"  lock{n}: {{image: 'lock:2', expose: [8080]}}\n" for n in (1, 2, 3))
COMMANDS = {"transfer": ["ctl", "move", "{node}"], "compact": "ctl compact", "remove-member": "r", "add-member": "a"}
ADAPTER = f"""
class Lock:
    compose = {{"file": "compose.yaml", "commands": {COMMANDS}}}
    leader = "/leader"
    def __init__(self, server): ...
    def acquire(self, key, lease_s, wait_s): ...
    def release(self, lock): ...
"""
WORKLOAD = "time_limit: 45s\nworkload: {kind: mutex, clients: 3, keys: 1, rate: 10/s, lease: 5s, hold: 100ms}\n"


@pytest.fixture
def project(tmp_path, monkeypatch):
    (tmp_path / "compose.yaml").write_text(COMPOSE)
    (tmp_path / "team_client.py").write_text(ADAPTER)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(compose_project, "load", functools.cache(compose_project.load))
    return tmp_path


def plan_of(previous=None):
    subject = subject_of(container_fields.with_previous(for_test("team_client", LockTestSpec()), previous))
    return Plan(subject, subject.base)


@pytest.mark.live
@pytest.mark.slow
def test_declarations_become_valid_cases_that_can_be_reproduced(project):
    plan = plan_of("lock:1")
    planned = {one.fault.name: one for one in plan.planned()}
    for name in ("upgrade", "transfer", "transfer-interrupted", "membership", "command-compact"):
        scenario = plan.shared(planned[name], {"lock1": "leader"}).case.scenario
        assert not list(rule_violations(scenario)), name
    (project / "repro.yaml").write_text(dump(scenario))
    assert load(project / "repro.yaml").deployment == scenario.deployment
    assert "cluster.upgrade" not in [one.name for one in plan_of().planned()]


@pytest.mark.usefixtures("project")
def test_a_command_starts_only_once_its_power_cut_is_watching():
    (fault,) = disk_faults.cuts_before(disk_faults.in_command("compact"), "rename db.tmp", 1, 5000, thorough=False)
    specs = {one.id: one for one in plan_of().shared(Planned(fault, "follower"), {}).case.scenario.nemesis}
    assert (specs["command"].after, specs["command"].target) == (("power.started",), specs["power"].target)


@pytest.mark.parametrize(
    ("compose", "fault", "field"),
    [
        ("{file: compose.yaml}", "upgrade", "fault"),
        ("{file: compose.yaml}", "command, name: compact", "fault"),
        ("{file: compose.yaml, commands: {compact: c}}", "membership", "fault"),
        ("{file: compose.yaml, commands: {compact: c}}", "command, name: defrag", "nemesis"),
        ("{file: compose.yaml, commands: {compact: c}}", "command, name: compact, node: lock9", "nemesis"),
        ("{file: compose.yaml, commands: {remove-member: r, add-member: a}}", "membership, change: replace", "nemesis"),
        ("{file: compose.yaml, commands: {remove-member: r}}", "kill", "commands"),
        ("{file: compose.yaml, commands: {../up: c}}", "kill", "commands"),
        ("{file: compose.yaml, commands: {compact: []}}", "kill", "commands"),
        ("{file: compose.yaml, commands: [c]}", "kill", "commands"),
    ],
)
def test_a_fault_without_its_declaration_is_refused(project, compose, fault, field):
    nemesis = f"nemesis: [{{fault: {fault}, target: one, at: 1s, for: 1s}}]"
    (project / "s.yaml").write_text(f"library: team_client\ncompose: {compose}\n{WORKLOAD}{nemesis}")
    with pytest.raises(ScenarioError) as refusal:
        load(project / "s.yaml")
    assert [one.field.rpartition(".")[2] for one in refusal.value.problems] == [field]


def test_an_audit_that_would_upgrade_nothing_is_refused(project):
    (project / "s.yaml").write_text(f"library: team_client\n{WORKLOAD}")
    options = {"baseline": None, "jobs": 1, "seed": 0, "key": None, "previous": "lock:1"}
    with pytest.raises(UserError, match="--from"):
        audits.run([project / "s.yaml"], "compose.yaml", project / "out", None, **options)
    assert not (project / "out").exists()


def upgrade(images, previous="lock:1"):
    def get(name):
        return SimpleNamespace(id=name, short_id=name, attrs={"Config": {"Volumes": {"/data/": {}, "/logs": {}}}})

    mounts = [{"type": "volume", "source": "own", "target": "/data"}, {"type": "volume", "target": "/cache"}]
    services = {name: {"image": one, "labels": {}, "volumes": [*map(dict, mounts)]} for name, one in images.items()}
    derived = {"services": services, "volumes": {}}
    client = SimpleNamespace(images=SimpleNamespace(get=get))
    return derived, Upgrades(client, derived, ["a", "b"], previous).start_on_previous(derived)


def test_a_successor_has_the_new_image_and_every_volume_of_its_node():
    derived, successors = upgrade({"a": "lock:2", "b": "arbiter:2", "init": "lock:2"})
    assert [one["image"] for one in derived["services"].values()] == ["lock:1", "arbiter:2", "lock:1"]
    ((name, successor),) = successors.items()
    assert (name, successor["image"]) == ("a-upgraded", "lock:2")
    assert successor["volumes"] == derived["services"]["a"]["volumes"]
    sources = {one["target"]: one["source"] for one in successor["volumes"]}
    assert (set(sources), set(sources.values())) == ({"/data", "/cache", "/logs"}, {"own", *derived["volumes"]})


@pytest.mark.parametrize("images", [{"a": "lock:1", "b": "lock:1"}, {"a": "one:2", "b": "other:2"}])
def test_an_upgrade_that_is_none_or_is_ambiguous_is_refused(images):
    with pytest.raises(PlaceError):
        upgrade(images)


@pytest.mark.slow
@pytest.mark.containers
@pytest.mark.release
async def test_an_upgraded_node_runs_the_new_image_on_its_anonymous_volume(tmp_path):
    image, program = team.redis_image(), shutil.which("redis-server")
    draft = compose_engine().containers.create(image, network_mode="none")
    old = draft.commit(changes=[f'ENTRYPOINT ["{program}", "--databases", "7"]'])
    draft.remove()
    service = {"image": image, "user": "0", "volumes": ["/data"], "expose": [6379]}
    service["command"] = ["--protected-mode", "no", "--dir", "/data", "--appendonly", "yes"]
    (tmp_path / "compose.yaml").write_text(json.dumps({"services": {"lock": service}}))
    calls = {"set": ("SET", "key", "{node}-{number}"), "get": ("GET", "key"), "release": ("CONFIG", "GET", "databases")}
    commands = tuple((name, (shutil.which("redis-cli"), *words)) for name, words in calls.items())
    deployment = Deployment((str(tmp_path / "compose.yaml"),), ("lock",), previous=old.id, commands=commands)
    place = ComposePlace(Redis(), ("lock",), tmp_path, deployment)
    place.equip({Capability.REPLACE_IMAGES})

    async def outputs(*names):
        assert (await await_ready(place, place.nodes, PATIENCE_S)).complete
        return [(await place.run_command(name, "lock", "lock"))[1] for name in names]

    try:
        await place.start()
        assert await outputs("set", "release") == ["OK", "databases 7"]
        await place.stop_node("lock")
        place.upgrade_node("lock")
        await place.start_node("lock")
        assert await outputs("get", "release") == ["lock-1", "databases 16"]
    finally:
        await place.close()
        old.remove()


@pytest.mark.slow
@pytest.mark.containers
@pytest.mark.release
async def test_an_upgraded_node_keeps_what_a_current_compose_gives_it(tmp_path, monkeypatch):
    team.use_current_compose(monkeypatch)
    image, shell = team.scratch_image("dash", "cat", "sleep"), shutil.which("dash")
    draft = compose_engine().containers.create(image, network_mode="none")
    old = draft.commit(changes=["ENV RELEASE=1"])
    draft.remove()
    service = {"image": image, "user": "0", "volumes": ["/data"], "expose": [6379], "command": ["-c", "sleep 600"]}
    service |= {"configs": ["peers"], "secrets": ["key"], "ulimits": {"core": 0}, "stop_grace_period": "0s"}
    service |= {hook: [{"command": [shell, "-c", f"echo {hook} >>/data/log"]}] for hook in ("post_start", "pre_stop")}
    service["networks"] = {"default": {"mac_address": "02:00:00:00:00:07"}}
    sources = {"configs": {"peers": {"content": "inline\n"}}, "secrets": {"key": {"environment": "ONLY_IN_DOTENV"}}}
    (tmp_path / "compose.yaml").write_text(json.dumps({"services": {"lock": service}, **sources}))
    (tmp_path / ".env").write_text("ONLY_IN_DOTENV=4f1d9c27b6\n")
    show = "test -s /peers -a -s /run/secrets/key && ulimit -Hc && cat /data/log /sys/class/net/eth0/address"
    commands = (("show", (shell, "-c", show)),)
    deployment = Deployment((str(tmp_path / "compose.yaml"),), ("lock",), previous=old.id, commands=commands)
    place = ComposePlace(Redis(), ("lock",), tmp_path, deployment)
    place.equip({Capability.REPLACE_IMAGES})
    try:
        await place.start()
        await place.stop_node("lock")
        place.upgrade_node("lock")
        await place.start_node("lock")
        shown = await place.run_command("show", "lock", "lock")
        assert shown == (0, "0 post_start pre_stop post_start 02:00:00:00:00:07")
    finally:
        await place.close()
        old.remove()


def test_a_stuck_majority_is_judged_once_a_partition_has_shown_how_long_a_failover_takes(project):
    plan, pace, planned = plan_of(), Pace(), Planned(operator_commands.INTERRUPTED, "leader")
    pace.saw(faults.KILLED, 5, Failover(True, 1, 5))
    assert "progress" not in plan.shared(planned, {}, pace).case.scenario.checks
    pace.saw(faults.ISOLATE, 70, Failover(True, 60, 65))
    scenario = plan.shared(planned, {}, pace).case.scenario
    (project / "repro.yaml").write_text(dump(scenario))
    assert "progress" in load(project / "repro.yaml").checks
    asks = [one for one in scenario.workload.steps if one.id.startswith("leads")]
    assert len({one.client % 3 for one in asks}) == 2
    assert 60e9 < scenario.progress_ns < min(one.retry_ns for one in asks)
