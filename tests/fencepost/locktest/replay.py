"""Stores the runs of a whole `fencepost test`, and replays them through the real scheduler, checker and verdict.

    python -m tests.fencepost.locktest.replay [--merge] NAME ADAPTER TEST_DIRECTORY [VARIABLE=VALUE...]

writes `recordings/NAME.json.xz`. ADAPTER is a shipped name, or a path from the repository's root. The variables are
those that its Compose file needs. A test that was started as `python -m tests.fencepost.locktest.replay test ...` keeps
the lines that its clients executed, so that its recording shows `where` too. With `--merge`, the test's cases, such
as those of a run with `-k`, replace those of the same name, and the recording keeps its others.

Cases run in their recorded order, whatever the planner prefers today. `checked` judges the histories without any case.
Every replay fails if its result lacks something that `second_opinion` finds in the histories.

A recording shows what the rules decide, but not that a changed case still provokes its bug:

- A stale recording fails with `StaleRecordingError`: a case has other steps or faults than its recorded run, or a
  recorded case no longer exists. Merge a new run of the case, or remove it with `replay --remove NAME PATTERN...`.
- A case that was not recorded is deselected. But each kind of cluster fault needs a run in the recording that
  `CLUSTER_FAULTS` names, or the replay is stale.
- So is a lock state of `lock_states.of_calls` that no run of the recording has.
- A case that is asked for more often than it was recorded gets its last run again.
"""

import asyncio
import contextlib
import fcntl
import json
import lzma
import os
import pickle
import re
import runpy
import sys
import tempfile
from collections import Counter
from dataclasses import replace
from fnmatch import fnmatchcase
from itertools import accumulate, pairwise
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import msgspec
import yaml

import checker
from cluster.libraries.runtime import line_trace
from fencepost.basics.atomic_files import document, write_json
from fencepost.basics.run_folder import ORIGIN, RunFolder
from fencepost.campaigns.libraries.adapter_checks import CheckResult, CheckStatus
from fencepost.campaigns.locktest.cases import combined_cases, contention_cases, node_cases
from fencepost.campaigns.locktest.clusters import lock_states, worker
from fencepost.campaigns.locktest.clusters.cases import Plan, cluster_of
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.campaigns.locktest.lock_under_test import subject_of
from fencepost.campaigns.locktest.planning import scheduler
from fencepost.campaigns.locktest.planning.next_cases import Job, next_cases
from fencepost.campaigns.locktest.planning.state import LockTestState
from fencepost.campaigns.locktest.sequences import actions, generation
from fencepost.results import lock_test
from fencepost.results.diagnosis import client_traces
from fencepost.results.lock_test import read_test
from fencepost.runs.analysis import judging
from fencepost.runs.analysis.outcome import Outcome
from fencepost.runs.analysis.stored_run import StoredRun
from fencepost.scenario import adapters
from fencepost.scenario.lock_test import LockTestSpec
from fencepost.scenario.reader import for_test, override
from tests.fencepost.locktest import accounts
from tests.fencepost.locktest.scripted_lock import schedule

ROOT = Path(__file__).parents[3]
RECORDINGS = Path(__file__).with_name("recordings")
#: The precision of recorded times.
TICK_NS = 100_000
_PATHS = re.compile(r"/(?:tmp|work|root|home|var|usr)/[\w./@+-]*")
#: The cases that run only to follow up on a violation.
_RERUN = re.compile(r"^try\.|\.alone$|^(beside-others|neighbour)$")
_json_lines = msgspec.json.Encoder().encode_lines
_MARKS = {"broken": CheckStatus.WRONG, "unknown": CheckStatus.UNKNOWN}
#: By recording: the kinds of cluster fault that it must have.
CLUSTER_FAULTS = {
    "raftlocks": (
        *("kill", "pause", "stop", "restart-all", "restart-majority", "deposed", "keep-alive"),
        *("disk-stall", "power-all", "power-one", "power-majority", "power-catch-up"),
    ),
    "lockd-in-compose": (
        *("no-fault", "isolate", "split", "long-split", "cut-inbound", "cut-outbound", "lagging", "clients-apart"),
        *("rolling-restart", "slow", "reset", "flapping", "clock-back", "clock-forward"),
    ),
    "pysyncobj": ("deposed-election", "deposed-snapshot"),
    "etcd-operated": (
        *("upgrade", "transfer", "transfer-interrupted", "membership", "command-defrag", "power-command-defrag"),
    ),
    "patroni": ("service-kill", "service-cut"),
    "tiered": (
        *("store-crash", "store-power", "store-pause", "store-disk-stall", "store-clock", "store-lost"),
        *("takeover-stall", "takeover-slow", "takeover-reset", "many-locks"),
    ),
}


class StaleRecordingError(AssertionError):
    """A recording does not match today's cases."""


def load(name):
    return msgspec.json.decode(lzma.decompress((RECORDINGS / f"{name}.json.xz").read_bytes()))


def _save(name, recording):
    write(RECORDINGS / f"{name}.json.xz", recording)


def write(path, recording):
    text = _PATHS.sub("PATH", msgspec.json.encode(recording).decode())
    path.write_bytes(lzma.compress(text.encode(), preset=9))


def remove(name, patterns):
    recording = load(name)
    kept = [run for run in recording["runs"] if not any(fnmatchcase(run["case"], one) for one in patterns)]
    _save(name, recording | {"runs": kept})


def _changes(case, run):
    """Return the ids of the steps and faults in which a case differs from a recorded run."""
    steps = case.scenario.workload.steps or ()
    ids = {str(one.id) for one in (*steps, *case.scenario.nemesis)} ^ {*run["script"]}
    ids -= {f"release-{one.id}" for one in steps if one.turns}  # a turn includes its release
    calls = (one for one in reversed(run["history"][0]) if one["type"] == "invoke")
    first = {(one.get("value") or {}).get("step"): one["f"] for one in calls}
    ids |= {one.id for one in steps if one.do != "raise" and first.get(one.id, one.do) != one.do}
    return sorted(ids)


def _unrecorded_faults(name, offered, recorded):
    """Return the kinds of cluster fault that no recording answers for, and those that this one lacks."""

    def kinds(cases):
        return {case.split(".")[1] for case in cases if case.startswith("cluster.")}

    unassigned = kinds(offered).difference(*CLUSTER_FAULTS.values())
    return unassigned | (set(CLUSTER_FAULTS.get(name, ())) - kinds(recorded))


def _script(scenario_text):
    """Return the steps and faults that a case's requirements refer to."""
    scenario = yaml.load(scenario_text, yaml.CSafeLoader)
    parts = (*scenario["workload"].get("steps", ()), *(scenario.get("nemesis") or ()))
    return sorted(str(one.get("id")) for one in parts)


def packed(path):
    """Return a log's lines without their times and positions, and the steps between the times. That compresses well."""
    lines = [json.loads(line) for line in path.read_text().splitlines()] if path.exists() else []
    ticks = [line.pop("time") // TICK_NS for line in lines]
    for place, line in enumerate(lines):
        index = line.pop("index")
        line.update(
            {"shift": index - place} if index != place else {}, **({"of": index - line["of"]} if "of" in line else {})
        )
    return lines, [later - earlier for earlier, later in pairwise([0, *ticks])]


def unpacked(lines, steps):
    whole = []
    for place, (line, ticks) in enumerate(zip(map(dict, lines), accumulate(steps), strict=True)):
        index = place + line.pop("shift", 0)
        line.update({"of": index - line["of"]} if "of" in line else {})
        whole.append({"index": index, "time": ticks * TICK_NS, **line})
    return _json_lines(whole)


def _lines(entries):
    """Return a client's trace without this machine's paths, and the steps between its times."""
    ticks = [one.time // TICK_NS for one in entries]
    places = [[[line_trace.INSTALLED.sub("", file), *rest] for file, *rest in one.frames] for one in entries]
    lines = [[one.kind, frames, one.detail, one.thread] for one, frames in zip(entries, places, strict=True)]
    return lines, [later - earlier for earlier, later in pairwise([0, *ticks])]


def _write_lines(folder, traces):
    for name in ("clients", "nodes"):
        (folder.path / name).mkdir()
    write_json(folder.path / "nodes" / ORIGIN, {"clock": "", "at_ns": 0})
    for client, (lines, steps) in traces.items():
        entries = ([ticks * TICK_NS, *line] for line, ticks in zip(lines, accumulate(steps), strict=True))
        (folder.path / "clients" / f"{client}{line_trace.SUFFIX}").write_bytes(_json_lines(entries))


def _run(folder):
    return {
        "case": document(folder.record)["name"],
        "script": _script(folder.scenario.read_text()),
        "record": {**document(folder.record), "harness": ""},
        "failure": document(folder.results)["run"]["failure"],
        "history": packed(folder.history),
        "wire": packed(folder.wire),
        "lines": {client: _lines(entries) for client, entries in client_traces.Traces(folder).by_client.items()},
    }


def _basics(test):
    """Return the rounds of basic checks that give the stored results."""
    failures = {name: one for one in (*test.parts, *test.unconfirmed) for name in one.cases}
    rounds = [], []
    for case in (one for one in test.cases if one.fault == lock_test.BASICS):
        failure, answer = failures.get(case.name), CheckResult(case.title, case.reason)
        noted = CheckStatus.NOTE if f"{case.title}: {case.reason}" in test.notes else CheckStatus.FINE
        wrong = failure and CheckResult(case.title, case.reason, CheckStatus.WRONG, failure.violated, failure.promise)
        rounds[0].append(
            replace(wrong, calls=failure.calls) if wrong else replace(answer, mark=_MARKS.get(case.state, noted))
        )
        rounds[1].append(answer if case.unconfirmed else rounds[0][-1])
    return rounds


def record(name, adapter, directory, variables, *, merge=False):
    test, stored = RunFolder(directory), StoredRun(RunFolder(directory))
    folders = [RunFolder(path) for path in test.cases.iterdir() if RunFolder(path).results.exists()]
    scenario = yaml.safe_load(test.scenario.read_text())
    spec = stored.scenario.test if not scenario.get("compose") else LockTestSpec()
    recording = {
        "adapter": adapter,
        "variables": variables,
        "options": [spec.thorough, spec.lease_ms, scenario.get("seed", 0)],
        "server": read_test(directory).server,
        "versions": {name: document(test.versions).get(name) for name in ("system", "library", "subject")},
        "basics": _basics(read_test(directory)),
        "runs": [_run(one) for one in sorted(folders, key=lambda one: one.results.stat().st_mtime_ns)],
    }
    if merge:
        earlier, cases = load(name), {run["case"] for run in recording["runs"]}
        if earlier["options"][:2] != recording["options"][:2]:
            raise ValueError(f"{name} was recorded with other options: {earlier['options']}")
        runs = [*(run for run in earlier["runs"] if run["case"] not in cases), *recording["runs"]]
        recording = earlier | {"runs": runs, "basics": (recording if recording["basics"][0] else earlier)["basics"]}
    _save(name, recording)


def _restored(run, folder):
    folder.history.write_bytes(unpacked(*run["history"]))
    folder.wire.write_bytes(unpacked(*run["wire"]))
    write_json(folder.record, run["record"])
    return StoredRun(folder)


def checked(name):
    """Yield each run's name and the checker's results, under the options that the run stored. Nothing is planned."""
    numbers = Counter()
    with tempfile.TemporaryDirectory() as scratch:
        for run in load(name)["runs"]:
            numbers[run["case"]] += 1
            yield f"{run['case']}.{numbers[run['case']]}", _restored(run, RunFolder(Path(scratch))).judge()


class Replay:
    """An executor that returns recorded runs, judged by today's rules."""

    def __init__(self, recording, folder):
        self.folder, self.asked, self.recorded = RunFolder(folder), Counter(), {}
        #: What does not match today's cases, by the name of the case.
        self.stale, self.promises = {}, None
        #: The promises that each run was judged by, by its directory.
        self.judged_by = {}
        self.rounds = msgspec.convert(recording["basics"], list[list[CheckResult]])
        self.positions = {}
        for position, run in enumerate(recording["runs"]):
            runs = self.recorded.setdefault(run["case"], [])
            self.positions[run["case"], len(runs)] = position
            runs.append(run)

    def position(self, job):
        """Return a sort key that puts jobs in their recorded order, and those without a run of their own last."""
        return self.positions.get((job.case.name, self.asked[job.case.name]), len(self.positions)), job.name

    async def basics(self):
        return self.rounds.pop(0)

    async def run(self, case, record=None):
        self.asked[case.name] += 1
        number, runs = self.asked[case.name], self.recorded.get(case.name, ())
        await asyncio.sleep(0)
        folder = RunFolder(self.folder.cases / f"{case.name}.{number}")
        folder.path.mkdir(parents=True)
        if not runs:
            return Attempt(
                replace(case, optional=True), Outcome(case.scenario, folder, checker.Results({}, {}, {}, 0)), None, 0
            )
        run = runs[min(number, len(runs)) - 1]
        stored, history = _restored(run, folder), checker.read(folder.history)
        if run.get("lines"):
            _write_lines(folder, run["lines"])
        then = stored.planned_rules.options
        if changes := _changes(case, run):
            self.stale[case.name] = f"differs in {', '.join(changes)}"
        shown = replace(case.scenario, connects_to=then.promises and then.promises.connects_to)  # by earlier cases
        rules = judging.rules_of(shown, then.tokens_span_keys, self.promises or adapters.promises(case.scenario))
        rules = type(rules)(rules.claims, replace(rules.options, plan=then.plan))
        self.judged_by[folder.path] = rules.options.promises
        outcome = Outcome(case.scenario, folder, stored.judge(history, rules), run["failure"])
        write_json(folder.results, outcome.to_dict())
        return Attempt(case, outcome, history, 0)


def _cluster_for(lock):
    """Return a stand-in for `worker.started`. Requirements name steps, so any node may be the one that leads."""

    async def start(*_):
        pass

    async def roles():
        plan = Plan(lock, cluster_of(lock))
        return {
            node: plan.roles[min(place, len(plan.roles) - 1)] for place, node in enumerate(plan.nodes) if plan.roles
        }

    @contextlib.asynccontextmanager
    async def started(*_):
        yield SimpleNamespace(start=start, roles=roles, record=None)

    return started


@contextlib.contextmanager
def _only_recorded_kinds(recorded):
    """Plan no case of a kind that the replay would deselect as a whole. Planning takes longer than most replays."""
    kinds = (
        (generation, "covering", (actions.PREFIX,)),
        (combined_cases, "cases", (combined_cases.PREFIX, "mixed-leases")),
        (contention_cases, "cases", ("contend-", "threads-")),
    )
    with contextlib.ExitStack() as stack:
        for module, planner, prefixes in kinds:
            if not any(case.startswith(prefixes) for case in recorded):
                stack.enter_context(mock.patch.object(module, planner, return_value=()))
        yield


@contextlib.contextmanager
def _only_recorded_calls(runs):
    """Plan the tests of single calls only if the recording has them. They run whatever `-k` selects."""
    of_calls, each_node = lock_states.of_calls, node_cases.each_node
    steps, cases = {step for run in runs for step in run["script"]}, {run["case"] for run in runs}

    def states(*arguments):
        return [key for key in of_calls(*arguments) if f"{key.state.name}-warm-up1" in steps]

    with (
        mock.patch.object(lock_states, "of_calls", states),
        mock.patch.object(node_cases, "each_node", each_node if node_cases.EACH_NODE in cases else lambda _: ()),
    ):
        yield


@contextlib.contextmanager
def _in_order(position):
    """Let `position` decide which job is next, and which cases get the limited reruns."""

    def ordered(planned, *others):
        return next_cases(sorted(planned, key=position), *others)

    with mock.patch.object(Job, "precedence", property(position)), mock.patch.object(scheduler, "next_cases", ordered):
        yield


def replayed(name, folder, tolerance=None, only=None):
    """Return the result of the recording `name`, or of its cases `only`. `folder` becomes the test's directory."""
    recording, offered = load(name), set()
    folder.mkdir(exist_ok=True)
    write_json(RunFolder(folder).versions, recording["versions"])
    executor, test_state = Replay(recording, folder), LockTestState()
    thorough, lease_ms, seed = recording["options"]
    selected = LockTestSpec(only=only or ()).selects

    def selects(_, case):
        offered.add(case)
        return selected(case) and (case in executor.recorded or (case == "try" and bool(executor.rounds[0])))

    with contextlib.chdir(ROOT), mock.patch.dict(os.environ, recording["variables"]), adapters.pinned():
        lock = subject_of(override(for_test(recording["adapter"], LockTestSpec(thorough, lease_ms)), seed=seed))
        lock = replace(lock, cannot_try=lock.may_block and "refused" not in executor.recorded)
        with (
            mock.patch.object(LockTestSpec, "selects", selects),
            _in_order(executor.position),
            mock.patch.object(worker, "started", _cluster_for(lock)),
            mock.patch.object(Plan, "no_disks", None),
            mock.patch.object(Plan, "without_volume", {}),
            _only_recorded_calls(recording["runs"]),
            _only_recorded_kinds(list(filter(selected, executor.recorded))),
            mock.patch("cluster.places.networks.privileges.unsupported", return_value=None),
        ):
            asyncio.run(schedule(lock, executor, test_state))
        done = test_state.summarize(lock, folder, recording["server"], 0, [], tolerance or Tolerance())
    msgspec.json.encode(done)  # as the command stores it
    lacking = accounts.lacking(done, test_state, executor.judged_by, folder)
    assert not lacking, f"the result of {name} lacks what the second opinion found: {lacking}"
    gone = (one for one in executor.recorded.keys() - executor.asked.keys() - offered if selected(one))
    stale = executor.stale | {one: "is no longer a case" for one in gone if not _RERUN.search(one)}
    stale |= {f"cluster.{kind}": "has no recording" for kind in _unrecorded_faults(name, offered, executor.recorded)}
    if stale:
        raise StaleRecordingError("\n".join(f"{name}: {case} {problem}" for case, problem in sorted(stale.items())))
    return done


def replayed_once(name, shared):
    """Return the result of a whole recording, from the directory `shared` if any process has replayed it there."""
    shared.mkdir(exist_ok=True)
    stored = shared / f"{name}.pickle"
    with (shared / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not stored.exists():
            stored.write_bytes(pickle.dumps(replayed(name, Path(tempfile.mkdtemp(dir=shared)))))
        return pickle.loads(stored.read_bytes())


if __name__ == "__main__":
    if sys.argv[1] == "test":
        with mock.patch.object(client_traces, "discard"):
            runpy.run_module("fencepost", run_name="__main__")
    elif sys.argv[1] == "--remove":
        remove(sys.argv[2], sys.argv[3:])
    else:
        name, adapter, directory, *settings = (one for one in sys.argv[1:] if one != "--merge")
        variables = dict(one.split("=", 1) for one in settings)
        record(name, adapter, Path(directory).resolve(), variables, merge="--merge" in sys.argv)
