"""Disables conditions of the deciding code, and runs CI's offline tests against each. Exits with 1 if any survives."""

import argparse
import marshal
import math
import os
import pickle
import random
import signal
import subprocess
import sys
import tempfile
from pathlib import Path
from types import CodeType

from tests.mutants.conditions import instrument
from tests.mutants.deciding_code import ALL, AREAS, DEFAULT_AREAS, FILES
from tests.mutants.plan import Plan, drawn
from tests.release.parts import DECIDING

MAP_FILE = Path("build/mutants/map.json")
#: The other tests would double the cost of the map, and seldom assert a decision.
TESTS = [*(path for path in DECIDING if path != "tests/mutants/"), "tests/fencepost/commands/"]


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.mutants", description=__doc__)
    parser.add_argument("--seed", type=int, default=random.randrange(2**32), help="default: a fresh one")
    parser.add_argument("--count", type=int, default=50, help="the size of the sample; default: %(default)s")
    parser.add_argument("--areas", nargs="+", choices=AREAS, default=DEFAULT_AREAS)
    parser.add_argument("--files", nargs="+", type=os.path.relpath, default=[], help="try all their conditions instead")
    parser.add_argument("--tests", nargs="+", default=TESTS, help="test files or directories")
    parser.add_argument("--budget", type=float, default=math.inf, help="CPU seconds of tests for each mutant")
    options = parser.parse_args()
    if options.count < 1:
        parser.error("--count must be at least 1")
    needed = options.files or [file for area in options.areas for file in AREAS[area]]
    if missing := [file for file in needed if not Path(file).is_file()]:
        parser.error(f"no such file: {', '.join(missing)}")
    return options


def run_session(plan: Plan, code: list[CodeType], tests: list[str]) -> int:
    with tempfile.TemporaryDirectory(prefix="mutants-") as folder:
        Path(folder, "plan.pickle").write_bytes(pickle.dumps(plan))
        Path(folder, "probed.marshal").write_bytes(marshal.dumps({module.co_filename: module for module in code}))
        paths = os.pathsep.join([str(Path(__file__).with_name("startup")), str(Path(__file__).parents[2])])
        environment = os.environ | {"MUTANTS_FOLDER": folder, "PYTHONPATH": paths}
        options = ["-qq", "--disable-warnings", "-p", "tests.mutants.trials", f"--basetemp={folder}/tmp"]
        options.append("--assert=plain")  # or pytest would compile its plugin `fencepost` itself, without the probes
        signal.signal(signal.SIGINT, lambda *_: None)  # the session gets Ctrl-C too, and saves its map
        return subprocess.call([sys.executable, "-u", "-m", "pytest", *options, *tests], env=environment)


def main() -> int:
    options = parse_options()
    conditions, code = {}, []
    for file in dict.fromkeys([*filter(os.path.exists, FILES), *options.files]):
        conditions[file], module = instrument(file, FILES.get(file, ALL))
        code.append(module)
    if options.files:
        mutants = {file: conditions[file] for file in options.files}
    else:
        areas = {area: [found for file in AREAS[area] for found in conditions[file]] for area in options.areas}
        print(f"seed {options.seed}, {sum(map(len, areas.values()))} conditions", flush=True)
        mutants = drawn(areas, options.count, options.seed)
    probed = {file: frozenset(condition.id for condition in found) for file, found in conditions.items()}
    MAP_FILE.parent.mkdir(parents=True, exist_ok=True)
    plan = Plan(mutants, probed, MAP_FILE.absolute(), options.budget, reuses_catches=bool(options.files))
    return run_session(plan, code, options.tests)


if __name__ == "__main__":
    sys.exit(main())
