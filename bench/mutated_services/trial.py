"""Builds a variant's image, and runs `try` and the tutorial's audit on it. A finished command is not run again."""

from __future__ import annotations

import contextlib
import enum
import hashlib
import json
import re
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Iterable
from dataclasses import asdict, dataclass
from pathlib import Path
from subprocess import PIPE, STDOUT

from bench.mutated_services.services import FENCEPOST, Variant
from cluster.places.docker import engine, image_build
from cluster.places.docker.compose.images import PYTHON


class Outcome(enum.StrEnum):
    UNNOTICEABLE = "unnoticeable"
    FAILS_TRY = "fails try"
    NOT_AUDITED = "not audited"
    FAILED = "FAILED"
    PASSED = "PASSED"
    UNDECIDED = "undecided"
    ERROR = "error"


_OF_AUDIT = {0: Outcome.PASSED, 1: Outcome.FAILED, 2: Outcome.UNDECIDED, 3: Outcome.UNDECIDED}
#: Ctrl-C also reaches the running commands, whose exit codes then look like results.
interrupted = threading.Event()


@dataclass(frozen=True, slots=True)
class Step:
    exit_code: int
    seconds: float


def build_base() -> None:
    with contextlib.closing(engine.connect()) as client:
        image_build.tag_base(client, PYTHON, print)


def measure(variant: Variant, top: Path, *, audits: bool) -> tuple[Outcome, float]:
    """Return the outcome, and the seconds of the command that decided it."""
    tried = _step(variant, top, "try", "my_lock")
    if tried.exit_code == 1:
        return Outcome.FAILS_TRY, tried.seconds
    if tried.exit_code not in _OF_AUDIT:
        return Outcome.ERROR, tried.seconds
    if not audits:
        return Outcome.NOT_AUDITED, tried.seconds
    audited = _step(variant, top, "audit", "nightly.yaml", "--subject", _image(variant), "--out", "audit", "--strict")
    return _OF_AUDIT.get(audited.exit_code, Outcome.ERROR), audited.seconds


def rate(outcomes: Iterable[Outcome]) -> tuple[int, int]:
    """Return how many mutants the audit failed, and how many it should have. No verdict is a miss."""
    counted = [outcome for outcome in outcomes if outcome not in (Outcome.UNNOTICEABLE, Outcome.FAILS_TRY)]
    return counted.count(Outcome.FAILED), len(counted)


def _image(variant: Variant) -> str:
    # The tag reveals nothing about the change.
    return f"fencepost-bench/mutated:{hashlib.sha256(variant.name.encode()).hexdigest()[:12]}"


def _step(variant: Variant, top: Path, command: str, *arguments: str) -> Step:
    folder = top / variant.name / command
    record = folder / "step.json"
    if record.exists():
        return Step(**json.loads(record.read_text()))
    _build(variant, folder)
    began = time.monotonic()
    exit_code = _call(folder, command, *arguments)
    if interrupted.is_set():
        raise KeyboardInterrupt
    step = Step(exit_code, time.monotonic() - began)
    if exit_code in _OF_AUDIT:  # one that broke down is tried again next time
        record.write_text(json.dumps(asdict(step)))
    return step


def _call(folder: Path, command: str, *arguments: str) -> int:
    """Run a command, and return its exit code. `try` is stopped at a failed check, as later ones wait for timeouts."""
    has_failed = False
    with (
        folder.with_suffix(".log").open("wb", buffering=0) as log,
        subprocess.Popen([*FENCEPOST, command, *arguments], cwd=folder, stdout=PIPE, stderr=STDOUT) as process,
    ):
        for line in process.stdout:
            log.write(line)
            if command == "try" and line.startswith(b"failed ") and not has_failed:
                has_failed = True
                process.send_signal(signal.SIGINT)
    if command == "try" and process.returncode not in _OF_AUDIT and _server_has_raised(folder):
        return 1
    return process.returncode


def _server_has_raised(folder: Path) -> bool:
    """Return whether the mutant, and not the machine, is to blame if its nodes did not start."""
    return any(b"Traceback" in log.read_bytes() for log in folder.glob("store/*/*/nodes/*/node.log"))


def _build(variant: Variant, folder: Path) -> None:
    if folder.exists():
        shutil.rmtree(folder)
    folder.mkdir(parents=True)
    compose = re.sub("image: .*", f"image: {_image(variant)}", variant.files["compose.yaml"])
    compose = re.sub("volumes: .*", "volumes: [/data]", compose)
    for name, text in {**variant.files, "compose.yaml": compose}.items():
        (folder / name).write_text(text)
    with contextlib.closing(engine.connect()) as client:
        client.images.build(path=str(folder), tag=_image(variant), rm=True)
