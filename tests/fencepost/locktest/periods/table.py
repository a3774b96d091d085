"""The locks of the table in `test_table`, and their recordings. Every column replays them through the real command.

    python -m tests.fencepost.locktest.periods.table ROW test|fuzz [DIRECTORY]

runs that cell live, and writes `table_recordings/ROW.COMMAND.json.xz`. With the directory of such a run, it only writes
the file. Most cells take under two minutes.

A replay replaces only the servers and clients: a case gets the histories that were recorded under its name, and a
period the next one of its sort. A search ends when it asks for a period that was not recorded.
"""

import asyncio
import contextlib
import json
import lzma
import math
import shutil
import signal
import subprocess
import sys
import tempfile
from collections import defaultdict
from pathlib import Path
from typing import NamedTuple
from unittest import mock

import msgspec

from fencepost.basics.atomic_files import document
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest import campaign, runner
from fencepost.campaigns.locktest.bug_stories import BugStories
from fencepost.campaigns.locktest.clusters import worker
from fencepost.campaigns.locktest.clusters.cases import Plan
from fencepost.campaigns.locktest.periods import modes
from fencepost.campaigns.locktest.planning.agenda import Agenda
from fencepost.campaigns.locktest.running import case_directories, case_executor
from fencepost.campaigns.locktest.running.case_executor import Executor
from fencepost.results.lock_test import FILE, State, read_test
from fencepost.runs import phases, userns_fork
from fencepost.scenario.lock_test import LockTestSpec
from tests.fencepost.locktest import replay
from tests.fencepost.locktest.scripted_lock import FixedLoad
from tests.fencepost.locktest.stories import ROLES

LOCKS = Path(__file__).parents[1] / "subtle_locks"
FILES = "deadlocks.py", "etcd_locks.py", "etcd_servers.py"
RECORDINGS = Path(__file__).with_name("table_recordings")
#: A recorded period keeps one key for each client and outcome in so many seconds, if it has no more calls than this.
SAMPLE_S, KEY_EVENTS_MAX = 3, 40
#: The cases that run whether they are selected or not.
TRACES = "acquire", "acquire-released", "release", "refused", "wait", "give-up", "hold"
#: The sorts of period.
NO_FAULT, FAULTS, DEMAND = "no fault", "faults", "demand"
#: The command line, with a search that deletes no period, and begins with short leases to keep its recording small.
_KEEPING = """
from fencepost import cli
from fencepost.campaigns.locktest.periods import modes, search_log
modes.FIRST_FAILOVERS = modes.FAILOVERS
search_log._delete = lambda attempt: None
cli.main()
"""


class Lock(NamedTuple):
    """An adapter in `LOCKS`, and the options of its live runs. Without `fuzz`, its search replays the test's cases."""

    adapter: str
    test: str
    fuzz: str | None
    #: The kinds of fault of its live search, if chance might leave out the one that it needs.
    kinds: tuple[str, ...] = ()


ROWS = {
    "fast-failover": Lock("etcd_locks:EtcdLock", "-k cluster.split.leader", "--seeds 1..1"),
    # This etcd grants no lease under 33 s.
    "slow-failover": Lock("etcd_locks:OnSlowEtcd", "-k cluster.kill.leader --lease 40s", "--seed 82 --for 110s"),
    "never-expires": Lock("etcd_locks:NeverExpires", "-k holder-killed -x", "--seed 14 --for 90s"),
    "breaker": Lock("etcd_locks:Breaker", "-k release.*.drop-reply -x", "--seeds 19..19"),
    "stuck-node": Lock("etcd_locks:OnStuckEtcd", "-k cluster.kill -k cluster.restart-all -x", "--seeds 19..20"),
    "deadlocks": Lock("deadlocks", "-x", None),
    "lost-grant": Lock("etcd_locks:OnForgetfulEtcd", "-k cluster.kill.follower -x", "--seed 1 --for 60s"),
    "repeated-token": Lock("etcd_locks:RepeatsTokens", "-k overrun -x", "--seed 1 --for 40s"),
    "two-panics": Lock(
        "etcd_locks:OnPanickingEtcd", "-k cluster.restart-all --for 45s", "--seeds 1..2 --keep-going", ("kill",)
    ),
}


def load(row, command):
    """Return a cell's recording: its `runs`, and the live command's `exit_code` unless that was interrupted."""
    command = command if ROWS[row].fuzz else "test"
    return msgspec.json.decode(lzma.decompress((RECORDINGS / f"{row}.{command}.json.xz").read_bytes()))


def _sort_of(name, *, has_faults=False):
    """Return under what a run is looked up. The names of periods, and of a cluster's reruns, depend on chance."""
    if name.startswith("cluster."):
        return ".".join(name.split(".")[:2])
    if not name.startswith("search."):
        return name
    return DEMAND if name.endswith(".expiry") else FAULTS if has_faults else NO_FAULT


# Replaying


class _OneAtATime(FixedLoad):
    def has_room_for_search(self, running, *_, **__):
        return not running


@contextlib.contextmanager
def replaying(runs):
    """Let every test and search in this block get these runs. Yield the list of the histories that it has asked for."""
    waiting, histories = defaultdict(list), []
    for run in runs:
        waiting[_sort_of(run["sort"])].append(run)
    periods = [waiting[sort] for sort in (NO_FAULT, FAULTS, DEMAND) if sort in waiting]
    selects, execute = LockTestSpec.selects, Executor.run

    async def record(case, scenario, folder):
        await asyncio.sleep(0)
        own = waiting[_sort_of(case.name, has_faults=bool(scenario.nemesis))]
        if not own and periods:
            for others in periods:
                others.clear()
            raise asyncio.CancelledError
        if not own:
            raise replay.StaleRecordingError(f"{case.name} has no recording")
        run = own.pop(0) if periods or len(own) > 1 else own[0]
        folder.history.write_bytes(replay.unpacked(*run["history"]))
        folder.wire.write_bytes(replay.unpacked(*run["wire"]))
        histories.append((folder.history.read_text(), scenario))
        if run["cut_off"]:
            raise asyncio.CancelledError
        return run["failure"]

    def is_selected(spec, case):
        return selects(spec, case) and bool(waiting[_sort_of(case)])

    async def run_recorded(executor, case, _=None, **options):
        return await execute(executor, case, lambda *place: record(case, *place), **options)

    # Requirements name steps, so any node may be the one that leads.
    cluster = mock.Mock(start=mock.AsyncMock(), roles=mock.AsyncMock(return_value=ROLES))
    server = mock.Mock(serving="a recording", notices=[], system=mock.Mock(tokens_span_keys=False))
    patches = (
        mock.patch.object(runner, "_prepare", return_value=None),
        mock.patch.object(userns_fork, "is_needed", return_value=False),
        mock.patch.object(campaign, "Service", return_value=server),
        mock.patch.object(campaign, "started", return_value=contextlib.nullcontext(server)),
        mock.patch.object(worker, "started", return_value=contextlib.nullcontext(cluster)),
        mock.patch.object(Plan, "no_disks", None),
        mock.patch.object(modes, "FIRST_FAILOVERS", modes.FAILOVERS),  # as it was recorded
        mock.patch("cluster.places.networks.privileges.unsupported", return_value=None),
        mock.patch.object(case_executor, "_load_of", return_value=_OneAtATime(1)),
        mock.patch.object(case_directories, "record_subject", lambda _, folder, __: folder.code.mkdir()),
        mock.patch.object(case_directories, "write_reports"),
        mock.patch.object(BugStories, "wanted", return_value=[]),  # no story was recorded
        mock.patch.object(Executor, "run", run_recorded),
        mock.patch.object(Executor, "coverage", return_value=[]),
        mock.patch.object(LockTestSpec, "selects", is_selected),
        mock.patch.object(Agenda, "spare_s", property(lambda _: math.inf if any(periods) or not periods else 0)),
    )
    with contextlib.ExitStack() as stack:
        for patch in patches:
            stack.enter_context(patch)
        yield histories


def repeating(case):
    """Return a patch under which every plain run gets the history of a case's directory."""

    async def record(run):
        for name in ("history", "wire"):
            shutil.copy(getattr(case, name), getattr(run._folder, name))

    return mock.patch.object(phases.Run, "run", record)


# Recording


def _thinned(events, cited):
    """Return a period's events without most of its keys. Each client keeps calls of each outcome throughout."""
    by_key, clients = defaultdict(list), next(one["value"]["clients"] for one in events if one["f"] == "phase")
    for event in events:
        by_key[event.get("key")].append(event)
    kept, samples = {None, "k1", *cited}, set()
    for key, (first, *later) in by_key.items():
        if key not in kept and len(later) < KEY_EVENTS_MAX:
            outcomes = tuple(dict.fromkeys(one["type"] for one in later))
            sample = first["process"] % clients, outcomes, first["time"] // (SAMPLE_S * 10**9)
            kept.update([key] * (sample not in samples))
            samples.add(sample)
    return [event | {"index": index} for index, event in enumerate(one for one in events if one.get("key") in kept)]


def _run(folder, scratch):
    results, history = document(folder.results), folder.history
    name = document(folder.record)["name"]
    if name.startswith("search.") and not name.endswith(".0"):  # the first period is brief, and must have contention
        findings = (one for claim in results["claims"].values() for one in claim["findings"])
        cited = {part.get("key") for one in findings for part in (one, *one["operations"])}
        events = _thinned(list(map(json.loads, history.read_text().splitlines())), cited)
        (history := scratch / "thinned").write_bytes(b"\n".join(map(msgspec.json.encode, events)))
    return {
        "sort": _sort_of(name, has_faults="fault: random" in folder.scenario.read_text()),
        "failure": results["run"]["failure"],
        "cut_off": results["run"]["stopped_at"] is not None and name.startswith("search."),
        "history": replay.packed(history),
        "wire": replay.packed(folder.wire),
    }


def _record(row, command, directory, scratch):
    done = read_test(directory)
    folders = [RunFolder(path) for path in RunFolder(directory).cases.iterdir() if RunFolder(path).results.exists()]
    if command == "test" and not done.only:  # a whole test would take seconds to replay
        passed = {case.folder for case in done.runs if case.state is not State.BROKEN and case.name not in TRACES}
        folders = [one for one in folders if str(one.path.relative_to(directory)) not in passed]
    runs = [_run(one, scratch) for one in sorted(folders, key=lambda one: one.results.stat().st_mtime_ns)]
    code = None if document(RunFolder(directory).results)["run"]["interrupted"] else done.exit_code
    replay.write(RECORDINGS / f"{row}.{command}.json.xz", {"exit_code": code, "runs": runs})


def _run_live(row, command, scratch):
    """Run a cell in `scratch`, keeping all its periods, and return the directory of its run."""
    lock = ROWS[row]
    for name in FILES:
        shutil.copy(LOCKS / name, scratch)
    options = f"{lock.fuzz} --jobs 1" if command == "fuzz" else lock.test
    target = lock.adapter
    if command == "fuzz" and lock.kinds:
        scenario = {"library": lock.adapter, "test": {"search": {"kinds": lock.kinds}}}
        (scratch / (target := "search.yaml")).write_text(json.dumps(scenario))
    signal.signal(signal.SIGINT, lambda *_: None)  # the command heals and reports first
    subprocess.run([sys.executable, "-c", _KEEPING, command, target, *options.split()], cwd=scratch, check=False)
    return next(scratch.glob(f"store/*/2*/{FILE}")).parent


if __name__ == "__main__":
    row, command, *given = sys.argv[1:]
    scratch = Path(tempfile.mkdtemp())
    _record(row, command, Path(given[0]) if given else _run_live(row, command, scratch), scratch)
