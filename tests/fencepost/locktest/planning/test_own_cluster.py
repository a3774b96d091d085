"""The schedule of a test of a user's own replicated service, in virtual time. Histories are constructed."""

import asyncio
import contextlib
import itertools
import json
import math
import shutil
from collections import Counter
from dataclasses import dataclass, field, replace
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import pytest
import yaml

from cluster import places
from fencepost.basics.exits import Exit
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.clusters import faults, lock_states, pool, rounds, worker
from fencepost.campaigns.locktest.clusters.cases import Plan, Planned, cluster_of
from fencepost.campaigns.locktest.clusters.pace import Failover, Pace
from fencepost.campaigns.locktest.judging.run_log import RunLog
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.campaigns.locktest.planning import agenda, cluster_plan, forecast
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.campaigns.locktest.running import case_executor
from fencepost.scenario import fixed_addresses, override
from fencepost.scenario.lock_test import LockTestSpec, SearchSpec
from fencepost.scenario.reader import for_test, read
from tests.fencepost.locktest.scripted_lock import FINE, SLOW, TWO_HOLDERS, FixedLoad, attempt, schedule

PROJECT = Path(__file__).parents[1] / "deployments" / "pysyncobj"
BOOT_S, FAILOVER_S, CLUSTER_CASE_S, REQUEST_CASE_S = 28, 12, 40, 8
FAILOVERS = [f"cluster.{fault}.leader" for fault in ("kill", "isolate", "pause", "split")]
REQUIRED = {*FAILOVERS, "cluster.no-fault", "cluster.restart-all", "cluster.clock-forward.leader"}
REQUESTS = "acquire.SET."
SELECTED = (*REQUIRED, REQUESTS, "cluster.kill.follower", "cluster.long-split", "cluster.slow")
#: A late answer, which the starvation of a node may explain.
STARVED = SLOW.replace("0 info gave up", 'nemesis busy {"ms": 19000, "node": "n1"}\n0 fail held')


@pytest.fixture(scope="module")
def lock():
    return subject_of(for_test(str(PROJECT / "raft_lock.py"), LockTestSpec(only=SELECTED)))


@dataclass
class Span:
    name: str
    start_s: float
    end_s: float = math.inf


@dataclass
class World:
    """Stands in for the executor and the clusters. A case in `fragile` is starved unless nothing runs beside it."""

    folder: RunFolder
    fragile: tuple = ()
    broken: tuple = ()
    state: LockTestState = field(default_factory=LockTestState)
    runs: list = field(default_factory=list)
    #: The lifetimes of the shared servers and the clusters.
    sets: list = field(default_factory=lambda: [Span("server", 0)])
    #: The agenda's estimates for the required faults and the whole test, each with when it was seen.
    estimates: list = field(default_factory=list)
    result: object = None
    confirms_apart: bool = False
    #: For each confirming run of a request case, whether it was to get servers of its own.
    apart: list = field(default_factory=list)

    def beside(self, span, others):
        return [one for one in others if one is not span and one.start_s < span.end_s and span.start_s < one.end_s]

    def of(self, prefix):
        return [span for span in self.runs if span.name.startswith(prefix)]

    async def run(self, case, _record=None):
        self.runs.append(span := Span(case.name, now()))
        self.apart += [self.confirms_apart] * case.alone
        if (needed_s := self.state.agenda.needed_s) is not None:
            self.estimates.append((now(), self.state.agenda.required_s, needed_s))
        seconds = CLUSTER_CASE_S if case.name.startswith("cluster.") else REQUEST_CASE_S
        await asyncio.sleep(seconds)
        span.end_s = now()
        starved = case.name in self.fragile and (self.beside(span, self.runs) or len(self.beside(span, self.sets)) > 1)
        path = self.folder.path / str(self.runs.index(span))
        history = TWO_HOLDERS if case.name in self.broken else FINE
        return replace(attempt(case, STARVED if starved else history, path), seconds=seconds)

    @contextlib.asynccontextmanager
    async def _set(self, name):
        self.sets.append(span := Span(name, now()))
        try:
            yield
        finally:
            span.end_s = now()

    @contextlib.asynccontextmanager
    async def new_server(self):
        async with self._set("server"):
            await asyncio.sleep(BOOT_S)
            yield

    async def stop_server(self):
        self.sets[0].end_s = min(self.sets[0].end_s, now())

    @contextlib.asynccontextmanager
    async def cluster(self, *_):
        roles = mock.AsyncMock(return_value={"lock1": "leader", "lock2": "follower", "lock3": "follower"})
        async with self._set("cluster"):
            yield SimpleNamespace(start=lambda *_: asyncio.sleep(BOOT_S), roles=roles, record=None)


def now():
    return asyncio.get_running_loop().time()


@pytest.fixture
def tested(lock, tmp_path, monkeypatch):
    """Return a function that runs the test with room for `jobs` cases, and returns its `World` and exit code."""
    for module in (agenda, forecast, pool):
        monkeypatch.setattr(module, "time", SimpleNamespace(monotonic=now))
    monkeypatch.setattr("fencepost.campaigns.locktest.running.load.TICK_S", 1)
    monkeypatch.setattr(Plan, "no_disks", None)
    failover = Failover(True, FAILOVER_S, FAILOVER_S + 4)
    monkeypatch.setattr(cluster_plan.failovers, "observe", lambda round, _: failover if round.fault.deposes else None)

    def run(limit_s=math.inf, *, jobs=3, fixed=False, fragile=(), broken=(), lease_s=3):
        world = World(RunFolder(tmp_path), fragile, broken)
        monkeypatch.setattr(worker, "started", world.cluster)
        monkeypatch.setattr(fixed_addresses, "are_used", lambda _: fixed)
        budget_ns = None if math.isinf(limit_s) else limit_s * 10**9
        limited = replace(lock, spec=replace(lock.spec, budget_ns=budget_ns, lease_ms=1000 * lease_s))

        async def test():
            world.state.agenda.deadline_s = now() + limit_s
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(min(limit_s, 10_000)):
                    await schedule(limited, world, world.state, jobs, stop_server=world.stop_server)
            world.result = world.state.summarize(lock, tmp_path, "", now(), [], Tolerance())

        with asyncio.Runner(loop_factory=places.loop_factory("sim")) as runner:
            runner.run(test())
        return world, world.result.exit_code

    return run


@pytest.mark.slow
def test_the_required_faults_come_first_and_are_sized_by_the_first_failover(tested):
    world, code = tested()
    starts_s = {span.name: span.start_s for span in world.runs}
    others = (*world.of(REQUESTS), *(span for span in world.of("cluster.") if span.name not in REQUIRED))
    # A case is recorded when its cluster has started.
    assert max(starts_s[name] for name in REQUIRED) - BOOT_S <= min(span.start_s for span in others)
    assert max(world.of(name)[0].end_s for name in REQUIRED) <= world.of(REQUESTS)[0].start_s
    (kill,) = world.of(FAILOVERS[0])
    assert all(kill.end_s <= starts_s[name] for name in FAILOVERS[1:])
    assert (code, world.state.agenda.open, max(Counter(span.name for span in world.runs).values())) == (0, {}, 1)

    seen_s, required_s, needed_s = world.estimates[0]
    last_s = max(span.end_s for span in world.runs if span.name in REQUIRED)
    assert (seen_s, required_s < needed_s) == (pytest.approx(kill.end_s, abs=2), True)
    assert required_s == pytest.approx(last_s - seen_s, rel=0.5)
    assert needed_s == pytest.approx(max(span.end_s for span in world.runs) - seen_s, rel=0.5)
    assert world.state.agenda.needed_s is None


@pytest.mark.slow
def test_with_a_slow_expiry_the_request_cases_wait_only_for_the_first_failover(tested):
    world, code = tested(jobs=4, lease_s=20)
    (kill,) = world.of(FAILOVERS[0])
    assert kill.end_s <= world.of(REQUESTS)[0].start_s < max(world.of(name)[0].end_s for name in REQUIRED)
    assert code == Exit.VALID


@pytest.mark.slow
@pytest.mark.parametrize(("lease_s", "fixed", "apart"), [(20, False, True), (3, False, False), (20, True, False)])
def test_a_confirmation_gets_its_own_servers_if_they_start_sooner_than_a_lease_ends(tested, lease_s, fixed, apart):
    world, code = tested(lease_s=lease_s, fixed=fixed, broken=("acquire.SET.kill",))
    assert (code, world.apart) == (Exit.VIOLATED, [apart])


@pytest.mark.slow
@pytest.mark.parametrize("limit_s", [60, 120])
def test_the_time_that_a_test_without_a_verdict_asks_for_gives_one(tested, tmp_path, monkeypatch, limit_s):
    monkeypatch.setattr(FixedLoad, "has_room_for_cluster", lambda _, running, *__, **___: not running)
    world, code = tested(limit_s)
    assert code == Exit.COVERAGE
    needs_s = world.result.needs_s
    for run in tmp_path.iterdir():
        shutil.rmtree(run)
    world, code = tested(needs_s)
    assert (code, world.result.needs_s) == (Exit.VALID, None)


@pytest.mark.slow
def test_on_one_cluster_the_forecast_awaits_the_failover_and_ignores_a_late_repeat(tested, monkeypatch):
    monkeypatch.setattr(FixedLoad, "has_room_for_cluster", lambda _, running, *__, **___: not running)
    world, _ = tested(fragile=("cluster.no-fault",))
    seen_s, required_s, _ = world.estimates[0]
    first, at_once, repeat = world.of("cluster.no-fault")
    assert at_once.start_s == pytest.approx(first.end_s, abs=2), "it needs no new cluster before the first fault"
    last_s = max(span.end_s for span in world.runs if span.name in REQUIRED and span is not repeat)
    assert seen_s >= world.of(FAILOVERS[0])[0].end_s > at_once.end_s
    assert required_s == pytest.approx(last_s - seen_s, rel=0.3)


@pytest.mark.slow
def test_the_replay_of_a_fault_at_the_leader_hits_whichever_node_leads(tested, lock):
    world, code = tested(150, broken=("cluster.kill.leader",))
    first = world.state.log.of("cluster.kill.leader")[0]
    kills = [one for one in read(first.attempt.outcome.folder.repro).nemesis if one.fault == "kill"]
    assert (code, sorted(one.target for one in kills)) == (Exit.VIOLATED, [(node,) for node in lock.base.node_names()])


@pytest.mark.slow
async def test_a_run_that_stopped_itself_in_a_worker_is_known_to_have_ended_early(lock, tmp_path):
    case = Plan(lock, cluster_of(lock)).shared(Planned(faults.NONE, None), {}).case
    server = mock.Mock(**{"system.tokens_span_keys": False})
    executor = case_executor.Executor(lock, RunFolder(tmp_path), server)
    executor.folder.code.mkdir()
    process = worker.Worker(mock.AsyncMock(return_value="a violation"))
    outcome = (await executor.run(case, process.record)).outcome
    assert (outcome.enough, outcome.failure) == ("a violation", None)


def test_only_a_few_callers_open_their_connections_at_once(lock):
    threaded = replace(lock, adapter=replace(lock.adapter, safe_for=("thread",)))
    steps = Plan(threaded, cluster_of(threaded)).shared(Planned(faults.NONE, None), {}).script.steps
    first_calls = [step for step in steps if step.id.endswith("warm-up1")]
    assert sum(not step.after for step in first_calls) == rounds.CONNECTING_KEYS < len(first_calls)


@pytest.mark.parametrize(("limit_s", "code"), [(240, Exit.VALID), (120, Exit.COVERAGE)])
def test_a_time_limit_gives_a_verdict_if_the_failovers_fit(tested, limit_s, code):
    world, exit_code = tested(limit_s, jobs=2)
    assert (exit_code, bool(world.state.agenda.open)) == (code, True)


@pytest.mark.parametrize("limit_s", [math.inf, 300])
@pytest.mark.parametrize("case", ["cluster.no-fault", "acquire.SET.kill"])
@pytest.mark.slow
def test_a_case_that_lacked_cpu_runs_again_alone_and_in_time(tested, case, limit_s):
    world, code = tested(limit_s, fragile=(case,))
    first, *_, last = (span for span in world.runs if span.name == case)
    assert world.beside(first, world.runs) or len(world.beside(first, world.sets)) > 1
    assert (world.beside(last, world.runs), code) == ([], Exit.VALID)
    assert len(world.beside(last, world.sets)) == 1, "idle clusters use CPU too"


def test_without_time_for_that_the_result_names_the_tests_own_load(tested):
    world, code = tested(100, fragile=("cluster.no-fault",))
    assert code != Exit.VALID
    assert any("cluster.no-fault" in note and "--jobs" in note for note in world.state.omissions.notes)


@pytest.mark.slow
@pytest.mark.parametrize("limit_s", [math.inf, 720])
def test_with_fixed_addresses_one_set_runs_at_a_time_and_gets_the_required_faults_first(tested, limit_s):
    world, code = tested(limit_s, fixed=True)
    assert not any(world.beside(span, world.sets) for span in world.sets)
    assert max(world.of(name)[0].end_s for name in REQUIRED) < world.of(REQUESTS)[0].start_s
    assert (code, bool(world.of("cluster.kill.follower"))) == (Exit.VALID, True)
    assert math.isfinite(limit_s) or not world.state.agenda.open


@pytest.mark.slow
def test_fixed_addresses_are_recognized_and_limit_a_search_to_one_cluster(lock, tmp_path):
    shutil.copytree(PROJECT, tmp_path, dirs_exist_ok=True)
    project = yaml.safe_load((PROJECT / "compose.yaml").read_text())
    project["networks"] = {"default": {"ipam": {"config": [{"subnet": "172.29.7.0/24"}]}}}
    project["services"]["lock1"]["networks"] = {"default": {"ipv4_address": "172.29.7.11"}}
    (tmp_path / "compose.yaml").write_text(yaml.safe_dump(project))
    fixed = subject_of(for_test(str(tmp_path / "raft_lock.py"), LockTestSpec()))
    searches = (replace(one, spec=replace(one.spec, search=SearchSpec())) for one in (lock, fixed))
    loads = (case_executor._load_of(search, jobs=2) for search in searches)
    assert [load.has_room_for_cluster(1, 0, boots=False) for load in loads] == [True, False]


@pytest.mark.parametrize("killed_s", [None, 10])
def test_the_first_lease_of_a_slow_service_outlasts_a_split(lock, killed_s):
    """MongoDB starts in 28 s, and its clients are served 10 s after a kill, but up to 23 s after a split."""
    pace = Pace(boot_s=28)
    if killed_s:
        pace.saw(faults.KILLED, 30, Failover(True, killed_s, killed_s + 4))
    built = Plan(lock, cluster_of(lock)).shared(Planned(faults.SPLIT, "leader"), {"lock1": "leader"}, pace)
    assert lock_states.GRANTED.lease_s(built.script) > 23 > Pace(boot_s=3).timing(faults.SPLIT).failover_s


@pytest.mark.parametrize(
    ("leaders", "rounds", "who"),
    [
        (["lock1"], 1, "the leader"),
        (["lock1"], 2, "a follower"),
        (["lock3", "lock2"], 2, "the leader"),
        ([], 2, "lock2"),
    ],
)
def test_a_confirming_run_names_the_target_under_which_it_failed(lock, tmp_path, leaders, rounds, who):
    case = Plan(lock, cluster_of(lock)).alone(Planned(faults.SPLIT, "leader"), None, {})
    lines = [f"nemesis leader {json.dumps({'node': node, 'term': term})}" for term, node in enumerate(leaders, 1)]
    for id, action in itertools.product(("fault", "fault-2", "fault-3"), ("inject", "injected", "heal", "healed")):
        lines.append(f"nemesis partition {json.dumps({'fault': id, 'action': action, 'evidence': 'seen'})}")
    lines.insert(len(leaders) + 4 * rounds, TWO_HOLDERS)
    run = RunLog().add(attempt(case, "\n".join(lines), tmp_path / "run"))
    assert faults.SPLIT.title.format(who) in run.attempt.case.title


def test_a_confirming_run_that_ended_after_one_round_names_its_target_without_a_cited_call(lock, tmp_path):
    case = Plan(lock, cluster_of(lock)).alone(Planned(faults.FORWARD, "leader"), None, {})
    lines = ['nemesis leader {"node": "lock1", "term": 1}', FINE]
    for action in ("inject", "injected"):
        lines.append(f"nemesis clock {json.dumps({'fault': 'fault', 'action': action, 'evidence': 'seen'})}")
    log = RunLog()
    log.add_cut_short(attempt(case, "\n".join(lines), tmp_path / "run"))
    assert faults.FORWARD.title.format("the leader") in log.runs[0].attempt.case.title


@pytest.mark.slow
def test_two_holders_need_no_rerun_and_their_replay_has_the_earlier_cases(tested):
    with mock.patch.object(cluster_plan.case_directories, "replace_repro") as stored:
        world, code = tested(jobs=1, broken=("cluster.pause.leader",))
    (failed,) = world.state.log.of("cluster.pause.leader")
    assert (code, [span.name for span in world.runs if span.name.endswith(".alone")]) == (1, [])
    assert "cluster.kill.leader" in failed.earlier
    kinds = [fault.fault for fault in stored.call_args.args[0].nemesis]
    assert kinds.index("kill") < kinds.index("pause")


@pytest.mark.slow
def test_any_cases_can_precede_another_in_its_replay(lock):
    plan = Plan(lock, cluster_of(lock))
    cases = {planned.fault.name: planned for planned in (*plan.planned(), *plan.on_disks())}.values()
    earlier = [plan.shared(planned, {}).script.rounds[0] for planned in cases]
    replay = plan.alone(Planned(faults.SPLIT, "leader"), None, {}, earlier=earlier).scenario
    assert len(override(replay).nemesis) > len(earlier)
