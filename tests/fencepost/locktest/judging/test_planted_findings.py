"""A finding that is planted into any case of a recording reaches the exit code and the summary.

Each seed draws a recording, a case, what to plant, where, into how many runs, and what to tolerate.
"""

import contextlib
import random
from copy import deepcopy
from dataclasses import replace
from unittest import mock

import pytest

from checker import Finding, Verdict
from checker.claims.catalog import EXCLUSION
from fencepost.campaigns.locktest.judging import result_aggregation
from fencepost.campaigns.locktest.judging.tolerance import Tolerance
from fencepost.campaigns.locktest.sequences import actions
from fencepost.findings.accepted import Accepted
from fencepost.results.lock_test import State
from fencepost.results.of_test import judged, merged
from tests.fencepost.locktest import replay
from tests.sampling import first_quick

KINDS = ("overlap", "crash", "doubt", "missed fault", "harness failure")
#: Correct and broken libraries, one with waivers, and a cluster.
SAMPLE = ("CorrectRenew", "WatchdogDies", "shared-session", "etcd-lock")
EVERY = sorted(path.name.removesuffix(".json.xz") for path in replay.RECORDINGS.iterdir())
CLUSTERS = ("etcd-lock", "lockd-in-compose", "patroni", "pysyncobj", "rabbitmq")


def injections(run):
    return [line for line in run["history"][0] if (line.get("value") or {}).get("action") == "injected"]


def holders(run):
    """Return the events of one holder too many, on a key of their own."""
    count = 1 + run["record"]["rules"]["options"]["promises"]["permits"]
    return [
        {
            "process": 10**6 + one,
            "type": type,
            "f": f,
            "key": "planted",
            "value": {"lease_ms": 9000} if f == "acquire" else {},
        }
        for f in ("acquire", "release")
        for one in range(count)
        for type in ("invoke", "ok")
    ]


def plant(kind, run, share):
    """Change a recorded run. New events come after this `share` of its history."""
    lines, steps = run["history"]
    crash = {"process": "nemesis", "type": "info", "f": "exit", "value": {"node": "planted"}}
    added, place = {"overlap": holders(run), "crash": [crash]}.get(kind, []), 1 + int(share * (len(lines) - 2))
    lines[place:place], steps[place:place] = added, [1] * len(added)
    for line in injections(run) if kind == "missed fault" else ():
        line["value"] |= {"action": "skipped", "evidence": None}
    run["failure"] = "planted" if kind == "harness failure" else run["failure"]


def with_doubt(attempt):
    results = attempt.outcome.results
    claim = next(name for name in EXCLUSION if name in results.claims)
    old, doubt = (
        results.claims[claim],
        Finding(claim, Verdict.UNKNOWN, "planted", "planted", data={"kind": "late-loss"}),
    )
    new = replace(old, verdict=Verdict.worst((old.verdict, doubt.verdict)), findings=(*old.findings, doubt))
    return replace(
        attempt, outcome=replace(attempt.outcome, results=replace(results, claims={**results.claims, claim: new}))
    )


def check(name, kind, draw, folder):
    recording, execute = replay.load(name), replay.Replay.run
    # These cases exist only after others, which a replay of one case leaves out.
    runs = [run for run in recording["runs"] if not (replay._RERUN.search(run["case"]) or ".before-" in run["case"])]
    runs = [run for run in runs if run["case"].startswith("cluster.")] * 9 + runs
    faulty = [run for run in runs if injections(run)]
    kind = "crash" if kind == "missed fault" and not faulty else kind
    case, share = draw.choice(faulty if kind == "missed fault" else runs)["case"], draw.choice((0, draw.random(), 1))
    own = [run for run in recording["runs"] if run["case"] == case]
    if kind in ("overlap", "crash") and draw.random() < 0.5:  # no rerun repeats it
        recording["runs"].append(deepcopy(own[-1]))
        own = own[:1]
    for run in own:
        plant(kind, run, share)

    executed = set()

    async def run(self, asked, *more):
        executed.add(asked.name)
        attempt = await execute(self, asked, *more)
        return with_doubt(attempt) if (kind, asked.name, self.asked[case]) == ("doubt", case, 1) else attempt

    with (
        mock.patch.object(replay, "load", return_value=recording),
        mock.patch.object(replay.Replay, "run", run),
        mock.patch.object(result_aggregation, "summarize", wraps=result_aggregation.summarize) as summarize,
        contextlib.suppress(replay.StaleRecordingError),  # a spoiled trace leads to fewer cases
    ):
        replay.replayed(name, folder, only=(case,))
    if case.startswith(actions.PREFIX) and case not in executed:  # only the reduction of a longer sequence asks for it
        check(name, kind, draw, folder / "again")
        return

    def tolerating(failures, safety_only=False):
        tolerance = Tolerance(safety_only, {one.id: Accepted(one.id, "known") for one in failures})
        return result_aggregation.summarize(*summarize.call_args.args[:-1], tolerance)

    strict, claims = tolerating([]), {"overlap": EXCLUSION, "crash": ("crashes",)}.get(kind, ())
    assert merged(strict, []).verdict == strict.verdict
    planted = [one for one in strict.parts if case in one.cases and one.claim in claims]
    others = [one for one in (*strict.parts, *strict.unconfirmed) if one not in planted]
    result = tolerating(others, safety_only=kind != "crash" and draw.random() < 0.5)
    told = f"{kind} at {share:.2f} of {case} in {name}: exit {result.exit_code}, {result.summary}"
    first, *_ = rows = sorted((one for one in result.runs if one.name == case), key=lambda one: one.folder)
    undecided = any(
        run.blocking
        for run in judged(result, safety_only=True).children
        if run.test_id[1].removesuffix(".verdict") == case
    )
    limited = any(case in one.cases and one.reason in result.summary for one in result.limits)
    if planted or kind == "crash":
        assert (bool(planted), result.exit_code) == (True, 1), told
        accepted = tolerating([*others, *planted])
        assert (accepted.exit_code != 1, all(one.id in accepted.summary for one in planted)) == (True, True), told
    elif kind == "missed fault":
        assert all(one.state is not State.HELD for one in rows), told
        attempts = [run.attempt for run in summarize.call_args.args[1].of(case)]
        waived = all(one.case.unpromised or not one.case.waiver.claims.isdisjoint(EXCLUSION) for one in attempts)
        assert result.exit_code or (waived and ("skipped" in result.summary or limited or first.optional)), told
    elif undecided or kind == "harness failure":
        assert (undecided, result.exit_code in (2, 255), bool([*result.caveats])) == (True, True, True), told
    elif kind == "doubt":
        assert limited, told
    else:  # the recording's own stall can make the overlap a doubt, which a repeat may settle
        settled = first.doubts_safety and any(case in note for note in result.notes)
        assert (limited and share > 0) or settled or first.disturbed, told


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("name", first_quick(SAMPLE, 1))
def test_a_sample(name, kind, tmp_path):
    check(name, kind, random.Random(name + kind), tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(100))
def test_any_recording(seed, tmp_path):
    draw = random.Random(seed)
    check(draw.choice(draw.choice((EVERY, EVERY, CLUSTERS))), draw.choice(KINDS), draw, tmp_path)
