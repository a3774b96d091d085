"""Runs the parts of a release, and carries on past a failure.

After a failure or an interrupt, the next call runs only the tests that have not passed, even on a later commit.
Otherwise it runs each part that has not passed on this very commit. Logs and costs are in build/release.
"""

import argparse
import json
import os
import signal
import subprocess
import sys
import threading
import time
import tomllib
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from tests import cpu_times
from tests.release.parts import LINT, PARTS, QUICK, STAGES, Collected, Part, by_part, drawn
from tests.release.progress import Progress, current_commit

FOLDER = Path("build/release")
PYTEST = sys.executable, "-m", "pytest"
#: Stands for the tests of the part `lint`.
LINTERS = "make lint"
LOG_LINES_SHOWN = 150
#: Parts run in threads, and `print` writes a text and its newline separately.
_PRINTING = threading.Lock()


@dataclass
class Work:
    """A part, the `tests` that this release needs of its `total`, and how far they are."""

    part: Part
    tests: list[str]
    total: int
    progress: Progress

    def file(self, suffix: str) -> Path:
        return FOLDER / f"{self.part.name}.{suffix}"

    @property
    def missing(self) -> list[str]:
        return self.progress.missing(self.tests)

    @property
    def passed(self) -> bool:
        return not self.missing and bool(self.progress.passes(self.tests))

    def save(self) -> None:
        self.progress.unfinished = bool(self.missing)
        self.progress.write(self.file("json"))

    def command(self) -> list[str]:
        options = [f"--listed-in={self.file('tests')}", f"--cpu-times={self.file('tsv')}"]
        options.append(f"--numprocesses={min(self.part.workers, len(self.missing))}")
        if self.part is LINT:
            return ["make", "lint"]
        if self.part is QUICK:
            return ["make", "test", f"OPTIONS={' '.join(options)}"]
        return [*PYTEST, "-rfEs", f"--dist={self.part.dist}", *options]

    def run(self) -> None:
        with _PRINTING:
            print(f"{self.part.name}: running {len(self.missing)}; see {self.file('log')}")
        self.file("tests").write_text("\n".join(self.missing))
        self.file("tsv").unlink(missing_ok=True)
        commit = current_commit()
        code = self._execute()
        if current_commit() != commit:
            commit += " (changed meanwhile)"
        self.progress.record(self._outcomes(code), commit)
        self.save()
        with _PRINTING:
            if not self.passed:
                print("\n".join(self.file("log").read_text(errors="replace").splitlines()[-LOG_LINES_SHOWN:]))
            print(self.row())

    def _execute(self) -> int:
        # With CI set, a test fails if the machine lacks what it needs. A sample may need more than tests/needs has.
        environment = os.environ | {"CI": "true" if self.part.one_in == 1 else ""}
        command = ["nice", *self.command()] if self.part.yields else self.command()
        started_s = time.monotonic()
        with (
            self.file("log").open("w") as log,
            subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment) as process,
        ):
            _, status, usage = os.wait4(process.pid, 0)
        self.progress.wall_s += time.monotonic() - started_s
        self.progress.cpu_s += usage.ru_utime + usage.ru_stime
        return os.waitstatus_to_exitcode(status)

    def _outcomes(self, code: int) -> dict[str, str]:
        if self.part is LINT:
            return {LINTERS: "failed" if code else "passed"}
        asked = set(self.missing)
        rows = cpu_times.outcomes(self.file("tsv")).items()
        outcomes = {test if test in asked else test.rpartition("@")[0]: outcome for test, outcome in rows}
        failed_outside_tests = code and outcomes.keys() >= asked and "failed" not in outcomes.values()
        return {} if failed_outside_tests else outcomes

    def row(self) -> str:
        progress = self.progress
        counts = {f"passed on {commit}": count for commit, count in progress.passes(self.tests).items()}
        failed = set(progress.failed) & set(self.missing)
        counts["failed"] = len(failed)
        counts["without a result"] = len(self.missing) - len(failed)
        counts["skipped"] = len(progress.skipped)
        counts["left to make test-all"] = self.total - len(self.tests)
        details = ", ".join(f"{count} {label}" for label, count in counts.items() if count) or "has no tests"
        cost = f"{progress.wall_s:5.0f} s {progress.cpu_s:5.0f} CPU s"
        return f"{self.part.name:10} {'ok' if self.passed else 'NOT OK':6} {cost}  {details}"


def collect() -> tuple[list[Collected], bool]:
    """Return all tests, and whether every module could be imported."""
    file = FOLDER / "collected.json"
    file.write_text("[]")
    command = [*PYTEST, "--collect-only", "-qq", f"--list-to={file}"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        print(*done.stdout.splitlines()[-LOG_LINES_SHOWN:], done.stderr, sep="\n")
    return [Collected(*test) for test in json.loads(file.read_text())], done.returncode == 0


def plan(part: Part, tests: list[Collected], seed: str, *, whole: bool) -> Work:
    own = [Collected(LINTERS, ())] if part is LINT else by_part(tests)[part]
    chosen = [test.id for test in own] if whole else drawn(part, own, seed)
    return Work(part, chosen, len(own), Progress.read(FOLDER / f"{part.name}.json", seed))


def run(works: list[Work], *, fresh: bool) -> None:
    resumes = any(work.progress.unfinished for work in works)
    commit = current_commit()
    for work in works:
        is_stale = set(work.progress.done.values()) != {commit}
        # The linters cost little, and any fix can offend them.
        if fresh or (is_stale and (work.part is LINT or not resumes)):
            work.progress = Progress(work.progress.seed)
        work.save()
    # The terminal sends Ctrl-C to the parts too. They clean up, and their results so far are kept.
    interrupted = threading.Event()
    signal.signal(signal.SIGINT, lambda *_: interrupted.set())
    with ThreadPoolExecutor() as pool:
        for stage in STAGES:
            if not interrupted.is_set():
                list(pool.map(Work.run, [work for work in works if work.part in stage and work.missing]))


def report(works: list[Work], *, collected: bool) -> int:
    """Print each part and the verdict, and return the exit code."""
    for work in works:
        print(work.row())
        for test in work.progress.skipped:
            print(f"  skipped: {test}")
        for test in sorted(set(work.progress.failed) & set(work.missing)):
            print(f"  failed: {test}")
    failed = [work.part.name for work in works if not work.passed]
    if not collected:
        failed.append("the collection of tests")
    if failed:
        print(f"FAILED: {', '.join(failed)}. The same command resumes there.")
        return 1
    scope = "all parts" if len(works) == len(PARTS) else f"{len(works)} of {len(PARTS)} parts"
    commit = current_commit()
    if all(work.progress.passes(work.tests).keys() == {commit} for work in works):
        print(f"PASSED: {scope}, on {commit}")
    else:
        print(f"PASSED IN PIECES: {scope}, but not all on {commit}. The same command repeats those parts.")
    return 0


def main() -> int:
    version = tomllib.loads(Path("pyproject.toml").read_text())["project"]["version"]
    parser = argparse.ArgumentParser(prog="python -m tests.release", description=__doc__)
    parser.add_argument("parts", nargs="*", default=PARTS, metavar="PART", help=f"default: {' '.join(PARTS)}")
    parser.add_argument("--seed", default=version, help="draws the samples; default: the project's version")
    parser.add_argument("--whole", action="store_true", help="run every test instead of the samples")
    parser.add_argument("--fresh", action="store_true", help="ignore earlier results")
    parser.add_argument("--list", action="store_true", help="only print the chosen tests")
    options = parser.parse_args()
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"no part is named {', '.join(sorted(unknown))}; choose from {', '.join(PARTS)}")
    sys.stdout.reconfigure(line_buffering=True)
    started_s = time.monotonic()
    print(f"collecting the tests of {current_commit()}, seed {options.seed}")
    FOLDER.mkdir(parents=True, exist_ok=True)
    tests, collected = collect()
    works = [plan(PARTS[name], tests, options.seed, whole=options.whole) for name in PARTS if name in options.parts]
    if options.list:
        print("\n".join(f"{work.part.name} {test}" for work in works for test in work.tests))
        return int(not collected)
    run(works, fresh=options.fresh)
    print(f"\nAfter {(time.monotonic() - started_s) / 60:.1f} minutes:")
    return report(works, collected=collected)


if __name__ == "__main__":
    sys.exit(main())
