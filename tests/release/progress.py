"""What each part of a release has shown so far, on which commit, and at what cost."""

import hashlib
import subprocess
from collections import Counter
from collections.abc import Iterable
from pathlib import Path

import msgspec


def _git(*arguments: str) -> bytes:
    return subprocess.run(["git", *arguments], capture_output=True, check=True).stdout


def current_commit() -> str:
    """Return the commit, with a digest of the uncommitted changes if there are any."""
    commit = _git("rev-parse", "--short=8", "HEAD").decode().strip()
    untracked = map(Path, _git("ls-files", "-z", "--others", "--exclude-standard").decode().split("\0"))
    changes = _git("diff", "--binary", "HEAD")
    changes += b"".join(bytes(file) + file.read_bytes() for file in untracked if file.is_file())
    return f"{commit}+edits.{hashlib.sha256(changes).hexdigest()[:6]}" if changes else commit


class Progress(msgspec.Struct):
    """One part. Its costs are sums over its attempts."""

    seed: str
    #: By test: the commit on which it passed or was skipped.
    done: dict[str, str] = {}
    skipped: list[str] = []
    failed: list[str] = []
    unfinished: bool = False
    wall_s: float = 0
    cpu_s: float = 0

    @staticmethod
    def read(file: Path, seed: str) -> "Progress":
        stored = msgspec.json.decode(file.read_bytes(), type=Progress) if file.exists() else None
        return stored if stored and stored.seed == seed else Progress(seed)

    def write(self, file: Path) -> None:
        file.with_suffix(".new").write_bytes(msgspec.json.encode(self))
        file.with_suffix(".new").replace(file)

    def missing(self, tests: Iterable[str]) -> list[str]:
        return [test for test in tests if test not in self.done]

    def record(self, outcomes: dict[str, str], commit: str) -> None:
        self.failed = [test for test, outcome in outcomes.items() if outcome == "failed"]
        self.skipped += [test for test, outcome in outcomes.items() if outcome == "skipped"]
        self.done |= {test: commit for test, outcome in outcomes.items() if outcome != "failed"}

    def passes(self, tests: Iterable[str]) -> Counter[str]:
        """Count those of the tests that passed, by commit."""
        return Counter(self.done[test] for test in tests if test in self.done and test not in self.skipped)
