"""A test is charged once for each child process, whether or not that has ended."""

import csv
import os
import re
import subprocess
import sys
from pathlib import Path

from tests.cpu_times import outcomes

TESTS = """
import subprocess, sys, time

BUSY = [sys.executable, "-uc", "import sys, time\\nwhile time.process_time() < 0.3: pass\\nprint(); sys.stdin.read()"]

while time.process_time() < 1.5: pass  # a slow collection

def test_a_child_that_ended():
    assert subprocess.run(BUSY, input=b"").returncode == 1

def test_a_child_that_still_runs():
    global child
    child = subprocess.Popen(BUSY, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    child.stdout.readline()

def test_reaping_it():
    child.communicate()
"""


def test_children_are_counted_once_and_the_total_includes_the_collection(tmp_path):
    (tmp_path / "test_it.py").write_text(TESTS)
    env = os.environ | {"PYTHONPATH": str(Path(__file__).parents[1]), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    command = [sys.executable, "-m", "pytest", "-p", "tests.cpu_times", "--cpu-times=times.tsv"]
    done = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True, check=False)
    rows = csv.DictReader((tmp_path / "times.tsv").read_text().splitlines(), delimiter="\t")
    assert [float(row["cpu_s"]) > 0.25 for row in rows] == [True, True, False]
    assert list(outcomes(tmp_path / "times.tsv").values()) == ["failed", "passed", "passed"]
    assert int(re.search(r"(\d+) CPU seconds", done.stdout)[1]) >= 2  # the tests take 0.6 s
