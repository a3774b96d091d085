"""A stricter option, a stronger promise or a further check never removes a violation."""

import lzma
import random
from dataclasses import replace

import msgspec
import pytest

import checker
from checker import DEFAULT_CLAIMS, History, Options, Plan
from checker.claims.catalog import CATALOG, EXCLUSION
from checker.promises import EVERYTHING
from fencepost.results.of_run import result_of
from tests.checker import generate, script
from tests.checker.samples import sizes
from tests.checker.simulated_locks import PERMANENT, Simulation
from tests.fencepost.diagnosis.recorded_clusters import RECORDED, Recording
from tests.fencepost.typed import fencepost, written
from tests.sampling import first_quick

OF_LIBRARIES = (*(name for name, claim in CATALOG.items() if claim.for_libraries), "recovery")
#: A name, a lenient value and a stricter one.
OPTIONS = [
    ("clock_error", 0.2, 0.0),
    ("tokens_span_keys", False, True),
    ("tokens_dense", False, True),
    ("definite_answers", False, True),
    ("recovery_s_max", 30, 5),
    ("progress_s_max", 10, 2),
    ("late_s_max", None, 0.1),
    ("leader_changes_max", None, 0),
    ("outlive", True, False),
    ("coverage", {}, {"kills": 99}),
    ("plan", None, Plan()),
]
PROMISES = [
    ("survives", (), ("restart",)),
    ("survives", ("restart",), EVERYTHING),
    ("tokens", "none", "per-key"),
    ("tokens", "per-key", "all-keys"),
    ("fair", False, True),
    ("expiry_factor", 3, None),
    ("clock", "wall", "monotonic"),
    ("fsync", "deferred", "always"),
    ("quorum", "shrinks", "fixed"),
    ("on_loss", "exits", "continues"),
    ("on_disconnect", "ends", "keeps"),
    ("answers", "cautious", "definite"),
]
#: One event violates one check. An outage goes to the most specific, and a late release may turn out to be an overlap.
REPORTED_AS = {"available": ("recovery", "progress"), "answers": EXCLUSION}


def pairs(claims, options):
    """Yield what differs, and the lenient and the strict arguments of `check`."""
    for name, *values in OPTIONS:
        yield name, *((claims, replace(options, **{name: value})) for value in values)
    for name, *values in PROMISES if options.promises else ():
        yield (
            name,
            *((claims, replace(options, promises=replace(options.promises, **{name: value}))) for value in values),
        )
    yield "all checks", (claims, options), (checker.CLAIMS, options)


def compared(events, claims, options):
    """Assert the property, and that `decide` has the checker's exit codes. Return the number of violations."""
    history, count, known = History.of(events), 0, {}

    def violated(arguments):
        if (key := repr(arguments)) not in known:
            results = checker.check(history, *arguments)
            assert results.exit_code == result_of(results).exit
            known[key] = set(results.violated)
        return known[key]

    for name, lenient, strict in pairs(claims, options):
        for claim in violated(lenient):
            assert violated(strict) & {claim, *REPORTED_AS.get(claim, ())}, (name, claim)
            count += 1
    return count


@sizes(4, 40)
def test_damaged_histories(histories):
    damaged = (generate.damaged(random.Random(seed)) for seed in range(histories))
    assert sum(compared(events, DEFAULT_CLAIMS, Options()) for events in damaged) > histories


@sizes(1, 40)
def test_broken_locks_under_faults(histories):
    bugs = ("two-holders", *PERMANENT)
    runs = (Simulation(seed, bugs[seed % len(bugs)]) for seed in range(histories))
    assert sum(compared(run.events, OF_LIBRARIES, run.options) for run in runs) > histories


@pytest.mark.parametrize("name", first_quick(sorted(file.name for file in RECORDED.iterdir()), 3))
def test_recorded_bugs(name):
    bug = msgspec.json.decode(lzma.decompress((RECORDED / name).read_bytes()), type=Recording)
    assert compared(bug.events, [bug.claim], Options(promises=bug.promises))


@pytest.mark.parametrize(
    ("options", "code"),
    [
        ([], 1),
        (["--definite-answers"], 1),
        (["--engine", "columns", "--claims", ",".join([*DEFAULT_CLAIMS, "beliefs"])], 1),
        (["--claims", "fencing"], 0),
    ],
)
def test_loss_detection_goes_with_the_default_checks(options, code, tmp_path):
    events = script.events("0 acquire a\n0 ok 1\n@ 9\n1 acquire a\n1 ok 2\n@ 20\n0 lost a 1\n0 fail held")
    written(tmp_path / "history.jsonl", events)
    assert fencepost("check", tmp_path / "history.jsonl", *options).returncode == code


def test_a_reader_hides_no_two_writers_from_the_default_checks():
    events = script.events("0 acquire a\n0 ok 1\n1 acquire a\n1 ok 2\n2 acquire b shared=true\n2 ok 3")
    assert checker.check(events).violated == ("read-write",)
    assert list(checker.check(events, ["fencing"]).claims) == ["fencing"]
    assert tuple(checker.check(events[:4]).claims) == DEFAULT_CLAIMS
