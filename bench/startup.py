"""The CPU milliseconds of short commands, compared with the bare interpreter and git; the minimum of several runs. On
an idle machine this is the time that a user waits. An optimised Python build, such as Debian's, takes a third less than
one from pyenv.

python -m bench.startup [--runs N]
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from bench.histories import write_simulated

VIOLATED = Path(__file__).parents[1] / "docs" / "examples" / "history.jsonl"

SCRIPTS = {
    "fencepost": "import sys; sys.argv[0] = 'fencepost'; from fencepost.cli import main; main()",
    "lockd": "from fencepost.startup import lockd; lockd()",
}


def main(arguments: list[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, default=5)
    runs = parser.parse_args([] if arguments is None else arguments).runs
    with tempfile.TemporaryDirectory() as folder:
        history = Path(folder) / "history.jsonl"
        write_simulated(history, 100, keys=2, processes=5, unknown_share=0.01, seed=1)
        commands = {
            "git --version": ["git", "--version"],
            "python -c pass": [sys.executable, "-c", "pass"],
            "python -c 'import typer'": [sys.executable, "-c", "import typer"],
            "fencepost --help": _ours("fencepost", "--help"),
            "fencepost check, 100 operations": _ours("fencepost", "check", str(history)),
            "fencepost check, a violation": _ours("fencepost", "check", str(VIOLATED)),
            "lockd --help": _ours("lockd", "--help"),
            "lockd status, nobody there": _ours("lockd", "status", "--node", "127.0.0.1:1"),
        }
        # Alternate the commands, so that other load on the machine affects them equally.
        least = dict.fromkeys(commands, float("inf"))
        for _ in range(runs):
            for name, command in commands.items():
                least[name] = min(least[name], _seconds(command))
    for name, seconds in least.items():
        print(f"{name:<32} {seconds * 1000:>5.0f} ms")


def _ours(script: str, *words: str) -> list[str]:
    return [sys.executable, "-c", SCRIPTS[script], *words]


def _seconds(command: list[str]) -> float:
    # The first run caches bytecode for the others, as in an installed package.
    env = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, env=env) as process:
        _, status, used = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    return used.ru_utime + used.ru_stime


if __name__ == "__main__":
    main(sys.argv[1:])
