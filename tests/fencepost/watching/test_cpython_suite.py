"""CPython's own lock tests pass on watched locks."""

import importlib.util
import subprocess
import sys

import pytest

from checker import recordings
from tests.needed import needs

PRESENT = importlib.util.find_spec("test") and importlib.util.find_spec("test.lock_tests")

PROGRAM = """
import sys, threading, unittest
from test import lock_tests
from fencepost import watch

class Watched(getattr(lock_tests, sys.argv[1])):
    locktype = condtype = semtype = staticmethod(lambda *args, **named: {make})

unittest.main(argv=["lock_tests"])
"""

SUITES = [
    *(
        (f"{name}Tests", f"watch(threading.{name}(*args, **named), key='k')")
        for name in ("Lock", "RLock", "Condition", "Semaphore", "BoundedSemaphore")
    ),
    ("RLockTests", "watch(threading._PyRLock(), key='k')"),
    ("ConditionTests", "threading.Condition(watch(args[0] if args else threading.RLock(), key='k'))"),
]


@pytest.mark.live
@pytest.mark.slow  # they measure timeouts, so they need a machine that is not overloaded
@needs(None if PRESENT else "this Python was installed without its test package")
@pytest.mark.parametrize(("suite", "make"), SUITES)
def test_suite(folder, suite, make):
    command = [sys.executable, "-c", PROGRAM.format(make=make), suite]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    print(done.stderr)
    assert done.returncode == 0
    assert recordings.files(folder)
