"""Run the groups of slow tests that the changed files select, within a time limit.

    python -m tests.changed_groups [--base COMMIT] [--seconds LIMIT] [--list]

The group with the most changed files runs first. Only a failure fails the command. A group that the limit cuts off or
leaves out is listed as such, never as passed.
"""

from __future__ import annotations

import argparse
import os
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

import psutil

from tests.cpu_times import outcomes
from tests.slow_groups import selected_by

#: A clone of main does not show where a push began, so the commits of this long before the newest count as one change.
PUSH_S = 12 * 3600
#: For interrupted tests to remove their servers and containers.
CLEANUP_S = 20
#: For the processes that outlive the clean-up to end on SIGTERM.
TERMINATE_S = 2


def git(*words: str) -> str:
    return subprocess.run(["git", *words], capture_output=True, text=True, check=True).stdout.strip()


def default_base() -> str:
    """Return the commit where this branch left main, or on main the last one before the push; "" if there is none."""
    for main in ("origin/main", "main"):
        with suppress(subprocess.CalledProcessError):
            if (fork := git("merge-base", "HEAD", main)) != git("rev-parse", "HEAD"):
                return fork
    return git("rev-list", "-1", f"--min-age={int(git('log', '-1', '--format=%ct')) - PUSH_S}", "HEAD")


def changed_files(base: str) -> list[str]:
    """Return the tracked files that differ from `base`. Without a base, as in a shallow clone, return all."""
    listed = git("diff", "-z", "--name-only", "--no-renames", base, "--") if base else git("ls-files", "-z")
    return listed.split("\0")[:-1]


def interrupt(process: subprocess.Popen[bytes]) -> None:
    descendants = psutil.Process(process.pid).children(recursive=True)  # tests start sessions of their own
    os.killpg(process.pid, signal.SIGINT)
    with suppress(subprocess.TimeoutExpired):
        process.wait(CLEANUP_S)
    for one in descendants:
        with suppress(psutil.Error):
            one.terminate()
    # A paused process does not act on SIGTERM, and would keep CI's output open.
    for one in psutil.wait_procs(descendants, TERMINATE_S)[1]:
        with suppress(psutil.Error):
            one.kill()
    process.kill()
    process.wait()


def run_group(group: str, seconds: float | None) -> tuple[str, Counter[str]]:
    """Return "passed", "failed" or "cut off", and the outcomes of the tests that ended in time."""
    table = Path("build/cpu-times", f"{group}.tsv")
    table.unlink(missing_ok=True)
    process = subprocess.Popen(["make", "test-slow", f"GROUP={group}"], process_group=0)
    try:
        return "failed" if process.wait(seconds) else "passed", outcomes(table)
    except subprocess.TimeoutExpired:
        ended = outcomes(table)  # before the interrupt, which may fail the running tests
        return "failed" if ended["failed"] else "cut off", ended
    finally:
        if process.poll() is None:
            interrupt(process)


def run_groups(groups: Sequence[str], seconds: float | None) -> dict[str, tuple[str, Counter[str]]]:
    started, results = time.monotonic(), {}
    for group in groups:
        left_s = None if seconds is None else seconds - CLEANUP_S - TERMINATE_S - (time.monotonic() - started)
        results[group] = run_group(group, left_s) if left_s is None or left_s > 0 else ("left out", Counter())
    return results


def main(arguments: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--base", help="the commit to compare with")
    parser.add_argument("--seconds", type=float, help="the time limit for all groups together")
    parser.add_argument("--list", action="store_true", help="only list the groups")
    options = parser.parse_args(arguments)
    try:
        base = options.base or default_base()
        groups = selected_by(changed_files(base))
    except subprocess.CalledProcessError as error:
        parser.error(f"cannot list the changed files: {error.stderr.strip()}")
    print(f"changes since {base or 'the first commit'} select: {' '.join(groups) or 'no group'}", flush=True)
    results = {} if options.list else run_groups(groups, options.seconds)
    for group, (state, ended) in results.items():
        print(f"{group:18} {state:9}", ", ".join(f"{count} {outcome}" for outcome, count in ended.items()))
    if any(state != "passed" for state, _ in results.values()):
        print("To run a whole group: make test-slow GROUP=NAME")
    return int(any(state == "failed" for state, _ in results.values()))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
