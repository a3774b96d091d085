"""Compares what today's rules decide about each recording with `decisions.txt`, or rewrites that file.

The file has no sentences. A change that keeps behaviour leaves it as it is, and any other is a diff to review.
"""

import argparse
import difflib
import fnmatch
import gc
import sys
import tempfile
from pathlib import Path

from checker import Verdict
from tests.fencepost.locktest.replay import RECORDINGS, checked, replayed

FILE = Path(__file__).with_name("decisions.txt")
NAMES = sorted(path.name.removesuffix(".json.xz") for path in RECORDINGS.iterdir())


def _symptom(part):
    words = [part.id, part.violated]
    words += [f"cause={cause.name!r}" for cause in (part.mistake, part.diagnosis) if cause]
    if part.source:
        words += [f"at={frame.function}:{frame.line}" for frame in part.source.frames[:1]]
    return " ".join(map(str, words))


def _histories(name):
    """Yield a line for each history in which the checker alone finds or doubts something."""
    for run, results in checked(name):
        verdicts = sorted((claim, one.verdict) for claim, one in results.claims.items())
        if bad := [f"{claim}={one.value}" for claim, one in verdicts if one in (Verdict.INVALID, Verdict.UNKNOWN)]:
            yield f"history {run} {' '.join(bad)}"


def decided(name, result):
    """Return the exit code, the bugs with their IDs and causes, the cases' states and the histories' verdicts."""
    lines = list(_histories(name))
    for label, bugs in (("bug", result.failures), ("unconfirmed", result.unconfirmed)):
        for bug in bugs:
            lines.append(f"{label} {_symptom(bug)}")
            lines += [f"{label} {bug.id} with {_symptom(part)}" for part in bug.also]
    for case in result.cases:
        exempted = f" exempted={dict(sorted(case.exempted.items()))}" if case.exempted else ""
        lines.append(f"case {case.name} {case.state}{exempted}")
    return [f"exit {result.exit_code}", *sorted(lines)]


def committed():
    """Return the lines of the file, by recording."""
    by_name = {}
    for line in FILE.read_text().splitlines():
        name, _, decision = line.partition(": ")
        by_name.setdefault(name, []).append(decision)
    return by_name


def changes(name, before, now):
    return [f"{line[0]} {name}: {line[2:]}" for line in difflib.ndiff(before, now) if line[0] in "+-"]


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.decisions", description=__doc__)
    parser.add_argument(
        "patterns", nargs="*", default=["*"], metavar="NAME", help="a recording or a glob; default: all"
    )
    parser.add_argument("--write", action="store_true", help="store today's decisions")
    options = parser.parse_args()
    names = set()
    for pattern in options.patterns:
        names.update(fnmatch.filter(NAMES, pattern) or parser.error(f"no recording in {RECORDINGS} matches {pattern}"))
    gc.freeze()
    gc.set_threshold(100_000)  # as in the command line
    decisions, changed = committed(), 0
    for name in sorted(names):
        with tempfile.TemporaryDirectory() as folder:
            now = decided(name, replayed(name, Path(folder)))
        if lines := changes(name, decisions.get(name, []), now):
            print(*lines, sep="\n", flush=True)
            changed += 1
        decisions[name] = now
    print(f"{changed} of {len(names)} recordings changed")
    if options.write:
        FILE.write_text("".join(f"{name}: {line}\n" for name in NAMES for line in decisions.get(name, ())))
    return int(bool(changed) and not options.write)


if __name__ == "__main__":
    sys.exit(main())
