"""The command finds the conditions that no test holds, and its list of deciding code is current."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.mutants.conditions import instrument
from tests.mutants.deciding_code import ALL, FILES
from tests.mutants.plan import drawn

ROOT = Path(__file__).parents[2]
RULE = """
def passes(bugs, gaps, ran) -> bool:
    return not bugs and not gaps and ran
"""
TESTS = """
import pytest, subprocess, sys
pytest.register_assert_rewrite("rule")
from rule import passes

def test_in_a_worker():
    subprocess.run([sys.executable, "-c", "import rule; assert not rule.passes(1, 0, True)"], check=True)

def test_that_always_fails():
    assert passes(0, 1, True) is None

def test_that_asserts_too_little():
    assert passes(0, 0, False) in (True, False)
"""


def test_every_listed_function_exists():
    missing = {}
    for file, functions in FILES.items():
        if names := functions.names - set(re.findall(r"def (\w+)", (ROOT / file).read_text())):
            missing[file] = names
    assert missing == {}, "update tests/mutants/deciding_code.py"


@pytest.mark.parametrize(
    ("statement", "forced"),
    [
        ("if a: pass", {"a": False}),
        ("if a and not (b or c): pass", {"a": True, "b": False, "c": False}),
        ("x = [y for y in z if a]", {"a": True}),
        ("x = 1 if a else 2", {"a": False}),
        ("x = a or not b", {"a": False, "not b": False}),
        ("x = a or b", {}),
        ("x = 'run' if a else f'{1 if b else 2} runs'", {}),
    ],
)
def test_each_condition_is_made_irrelevant(tmp_path, statement, forced):
    (tmp_path / "rule.py").write_text(f"def rule():\n    {statement}")
    conditions, _ = instrument(str(tmp_path / "rule.py"), ALL)
    assert {condition.text: condition.forced for condition in conditions} == forced


def test_a_seed_repeats_its_sample_and_the_areas_share_it():
    areas = {"large": list(range(900)), "small": list(range(30))}
    assert drawn(areas, 9, seed=1) == drawn(areas, 9, seed=1) != drawn(areas, 9, seed=2)
    assert [len(sample) for sample in drawn(areas, 9, seed=1).values()] == [5, 4]


@pytest.mark.slow
def test_only_a_test_that_the_mutant_breaks_catches_it_and_the_map_follows_edits(tmp_path):
    def survivors(rule, tests):
        (tmp_path / "rule.py").write_text(rule)
        (tmp_path / "test_rule.py").write_text(tests)
        command = [sys.executable, "-m", "tests.mutants", "--files", "rule.py", "--tests", "test_rule.py"]
        env = os.environ | {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        done = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True, check=False)
        return done.returncode, re.findall(r"survived: \S+ `(.*)`", done.stdout)

    assert survivors(RULE, TESTS) == (1, ["not gaps", "ran"])
    better = TESTS.replace("is None", "is False").replace("in (True, False)", "is False")
    assert survivors(RULE.replace("not bugs", "bugs == 0"), better) == (0, [])
