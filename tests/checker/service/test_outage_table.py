"""Whether an outage fails depends on its length and on the promises, and on nothing else."""

import random
from dataclasses import replace

import msgspec
import pytest

import checker
from checker import Engine, Options, Verdict
from checker.faults.rules import Rule
from fencepost.output.console import verdicts
from fencepost.results.of_run import result_of
from fencepost.results.stored_results import results_of
from tests.checker.proofs import write
from tests.checker.service.outage_table import (
    BEYOND_S,
    BOUND_S,
    CELLS,
    CHECKS,
    PROMISES,
    UNTOLERATED,
    WITHIN_S,
    Cell,
    judged,
    recorded,
)

#: `make test` takes a sample, and `make test-all` the whole table.
SIZES = pytest.mark.parametrize("size", [24, pytest.param(len(CELLS), marks=pytest.mark.slow)])
SEVERITY = [Verdict.VALID, Verdict.UNKNOWN, Verdict.INVALID]


def cells(size, seed):
    return random.Random(seed).sample(CELLS, size)


@SIZES
def test_every_outage_beyond_the_bound_fails_and_none_within_it(size):
    for cell in cells(size, 1):
        for lasts_s, verdict in ((BEYOND_S, Verdict.INVALID), (WITHIN_S, Verdict.VALID)):
            history = checker.History.of(recorded(cell, lasts_s).events())
            assert {checks: judged(history, checks).verdict for checks in CHECKS} == dict.fromkeys(CHECKS, verdict), (
                cell
            )


@SIZES
def test_adding_a_fault_never_makes_a_verdict_stricter(size):
    draws = random.Random(2)
    for cell in cells(size, 2):
        lasts_s, checks = draws.randint(WITHIN_S, BEYOND_S), draws.choice(list(CHECKS))
        survives, connects_to = draws.choice([PROMISES.survives, ("minority",), ()]), draws.choice(["assigned", "any"])
        promises = replace(PROMISES, survives=survives, connects_to=connects_to)
        histories = [
            recorded(cell._replace(faults="none"), lasts_s),
            recorded(cell, lasts_s),
            recorded(cell, lasts_s, draws.choice(list(UNTOLERATED.values()))),
        ]
        severities = [SEVERITY.index(judged(one.events(), checks, promises).verdict) for one in histories]
        assert severities == sorted(severities, reverse=True), (cell, lasts_s, checks, promises)


@pytest.mark.parametrize("faults", ["none", "follower down"])
@pytest.mark.parametrize(("lasts_s", "verdict"), [(4, Verdict.VALID), (8, Verdict.INVALID)])
def test_independent_servers_have_the_same_bound_with_and_without_a_fault(faults, lasts_s, verdict):
    events = recorded(Cell("renew", "info timeout", "all", "own", faults), lasts_s).events()
    leaderless = [msgspec.structs.replace(event, f="note") if event.f == "leader" else event for event in events]
    assert judged(leaderless, "library", fails_over=False, progress_s_max=6).verdict is verdict


@SIZES
def test_an_exempted_finding_hides_no_other(size):
    for cell in cells(size, 3):
        if cell.call == "release" and cell.keys != "fresh":
            continue  # without an expiry, those keys would be left over too
        recorder = recorded(cell, BEYOND_S)
        recorder.call(0.01, 0, "acquire", "left", {"wait_ms": 0}, result={"grant": -1})
        recorder.call(0.1, 0, "release", "left", {"grant": -1}, "info killed")
        for at_s in (37, 42):
            recorder.call(at_s, 1, "acquire", "left", {"wait_ms": 0}, "fail held")
        result = judged(recorder.events(), "library", replace(PROMISES, lease="never")).claims["available"]
        assert ([one.key for one in result.excused], result.verdict) == (["left"], Verdict.INVALID), cell


@pytest.mark.parametrize(
    ("faults", "victims", "rule"),
    [
        ("own node", "node", Rule.RECOVERY),
        ("leader", "node", Rule.FAILOVER),
        ("all", "all", Rule.RECOVERY),
        ("client", "client", Rule.RECOVERY),
    ],
)
def test_an_exempt_outage_is_stored_with_its_rule_and_its_fault(faults, victims, rule):
    (kind, _, start_s, _) = fault = UNTOLERATED[faults][0]
    results = judged(
        recorded(Cell("acquire", "info timeout", victims, "own", "none"), BEYOND_S, [fault]).events(), "system"
    )
    exempt = results_of(results.to_dict()).claims["recovery"].exempt_outages
    assert results.verdict is Verdict.VALID
    assert rule in [one.rule for one in exempt]
    assert all(f"{kind}{start_s}" in one.fault for one in exempt)
    for lines in (result_of(results).caveats, verdicts.results_lines(results, {})):
        assert f"{kind}{start_s}" in "".join(lines)


@SIZES
def test_the_columns_give_the_same_verdict(size, tmp_path):
    options = Options(recovery_s_max=BOUND_S)
    for cell in cells(size // 4, 4):
        for lasts_s in (BEYOND_S, WITHIN_S):
            recorder = recorded(cell, lasts_s)
            recorder.lines = [line for line in recorder.lines if line[3] != "lost"]  # columns have no such call
            path = write(tmp_path / "history.jsonl", recorder.events())
            by_python, by_columns = (
                checker.check_file(path, ["recovery"], options, engine) for engine in (Engine.PYTHON, Engine.COLUMNS)
            )
            assert by_columns.verdict is by_python.verdict, cell
