"""Adapts a lock command, such as `flock`, to the line protocol that clients speak with the harness.

A lock command holds the lock while it runs an inner command. Here the inner command is a script that reports the grant
and then waits for the release. It talks to this process through named pipes, because a lock command may not pass its
file descriptors on.
"""

from __future__ import annotations

import argparse
import math
import os
import re
import select
import shlex
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

PLACEHOLDERS = ("key", "lease_s", "lease_ms", "wait_s", "wait_ms", "command")
#: `$NAME`, `${NAME}` or `{name}`. Words are split first, so that a value always remains one argument.
SUBSTITUTION = re.compile(r"\$(\w+)|\$\{(\w+)\}|\{(\w+)\}")
#: A command without a wait limit is terminated instead, but gets at least this long to acquire a free lock.
WAIT_S_MIN = 1.5
POLL_S = 0.01

_INNER = '#!/bin/sh\nexec 9<"${0%/*}/stop" 8>"${0%/*}/running"\necho "TOKEN" >&8\nread -r _ <&9\nexit 0\n'


def reply(answer: str) -> None:
    os.write(1, f"@fencepost {answer}\n".encode())


class Attempt:
    """One execution of the lock command."""

    def __init__(self, options: argparse.Namespace, grant: str, lease_ms: str, wait_ms: str, key: str) -> None:
        self._options, self._grant, self._wait_s = options, grant, -1 if wait_ms == "-1" else int(wait_ms) / 1000
        self._releasing = False
        # Inside the run directory, so that a killed client leaves nothing elsewhere.
        self._folder = Path(tempfile.mkdtemp(prefix=".wrap-", dir=os.environ["FENCEPOST_FOLDER"]))
        inner = self._folder / "critical-section"
        inner.write_text(_INNER.replace("TOKEN", f"${options.token}" if options.token else ""))
        inner.chmod(0o700)
        os.mkfifo(self._folder / "running")
        os.mkfifo(self._folder / "stop")
        self._running = os.open(self._folder / "running", os.O_RDONLY | os.O_NONBLOCK)
        self._stop = os.open(self._folder / "stop", os.O_RDWR)
        given = key, str(math.ceil(int(lease_ms) / 1000)), lease_ms, f"{self._wait_s:g}", wait_ms, str(inner)
        values = dict(zip(PLACEHOLDERS, given))
        line = options.command if "{command}" in options.command else f"{options.command} {{command}}"
        argv = [
            SUBSTITUTION.sub(lambda m: values[m[3]] if m[3] else os.environ.get(m[1] or m[2], m[0]), word)
            for word in shlex.split(line)
        ]
        # A file without a name, because the command may print a password.
        self._errors = tempfile.TemporaryFile("a+", errors="replace", dir=self._folder)  # noqa: SIM115
        self._process = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=sys.stderr, stderr=self._errors)

    def acquire(self) -> bool:
        """Wait until the lock command acquires or fails. Reply to the harness, and return whether it acquired."""
        limited = "{wait_" in self._options.command
        deadline = math.inf if limited or self._wait_s < 0 else time.monotonic() + max(self._wait_s, WAIT_S_MIN)
        gave_up = False
        while self._process.poll() is None:
            if select.select([self._running], [], [], POLL_S)[0] and (token := os.read(self._running, 100)):
                # Named pipes would get in the way of whoever copies the run directory.
                (self._folder / "running").unlink()
                (self._folder / "stop").unlink()
                reply(f"yes {token.decode().strip()}")
                threading.Thread(target=self._watch, daemon=True).start()
                return True
            if time.monotonic() > deadline:
                gave_up = True
                self._process.terminate()
                break
        code, errors = self._finish()
        os.close(self._running)
        refused = code in self._options.refused if self._options.refused else code > 0 and not errors
        reply("no" if gave_up or refused else f"error exit code {code} without running the command: {errors}")
        return False

    def _watch(self) -> None:
        select.select([self._running], [], [])
        os.close(self._running)
        if not self._releasing:
            reply(f"lost {self._grant}")

    def release(self) -> None:
        self._releasing = True
        code, errors = self._finish()
        reply("yes" if code == 0 else f"error exit code {code}: {errors}")

    def _finish(self) -> tuple[int, str]:
        """Tell the inner script to exit, even if it has not started yet, and wait for the lock command to end.

        Return the lock command's exit code and the last line of its stderr.
        """
        os.write(self._stop, b"\n")
        code = self._process.wait()
        os.close(self._stop)
        with self._errors:
            self._errors.seek(0)
            errors = self._errors.read()
        print(errors, end="", file=sys.stderr, flush=True)
        shutil.rmtree(self._folder)
        return code, errors.strip().rpartition("\n")[2]


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--token")
    parser.add_argument("--refused", type=int, action="append")
    parser.add_argument("command")
    options = parser.parse_args()
    holding: dict[str, Attempt] = {}
    reply("ready")
    for line in sys.stdin:
        call, grant, *arguments = line.rstrip("\n").split(" ", 4)
        try:
            if call == "acquire":
                attempt = Attempt(options, grant, *arguments)
                if attempt.acquire():
                    holding[grant] = attempt
            else:
                holding.pop(grant).release()
        except OSError as error:
            reply(f"error {error}")


if __name__ == "__main__":
    main()
