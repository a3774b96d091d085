"""The two services, their mutants, and the draw."""

from __future__ import annotations

import hashlib
import re
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

from bench.mutated_services import mutation

HERE = Path(__file__).parent
FENCEPOST = (sys.executable, "-m", "fencepost")
SERVER = "my_lock_server.py"
DRAW_SIZE = 30
#: Fencepost was improved with this draw, so no other draw has its mutants.
TUNING_SEED = 1
#: What grants, ends and stores locks. HTTP, and Raft's elections and replication, are left as they are.
LOCK_LOGIC = {
    "tutorial": (
        "MAJORITY =", "def apply(", "def vote(", "def collect(", "def acquire(", "def release(", "for line in",
    ),
    "leasehold": (
        "def apply(", "def arm(", "def restart_leases(", "def expire_leases(", "async def acquire(",
        "def save(", "def restore(", "def take_snapshot(",
    ),
}  # fmt: skip
#: The mutants that no client could notice, each with the reason.
UNNOTICEABLE: dict[str, str] = tomllib.loads((HERE / "unnoticeable.toml").read_text())


@dataclass(frozen=True, slots=True)
class Variant:
    """A project as it is at the end of the tutorial. A control has no `change`."""

    name: str
    files: Mapping[str, str]
    change: str = ""


def controls() -> list[Variant]:
    with tempfile.TemporaryDirectory() as starter:
        subprocess.run([*FENCEPOST, "new", "service", "my-lock"], cwd=starter, check=True, capture_output=True)
        return [Variant("tutorial", _project(Path(starter))), Variant("leasehold", _project(HERE / "leasehold"))]


def mutants(services: Iterable[Variant]) -> list[Variant]:
    return [
        Variant(
            f"{service.name}.{change.name}",
            {**service.files, SERVER: change.source},
            f"line {change.line}: {change.old} -> {change.new}",
        )
        for service in services
        for change in mutation.changes(service.files[SERVER], LOCK_LOGIC[service.name])
    ]


def draw(population: list[Variant], seed: int, size: int = DRAW_SIZE) -> list[Variant]:
    """Return a random sample. A larger one begins with the smaller one."""
    if seed != TUNING_SEED:
        tuned_on = draw(population, TUNING_SEED)
        population = [mutant for mutant in population if mutant not in tuned_on]
    return sorted(population, key=lambda mutant: hashlib.sha256(f"{seed} {mutant.name}".encode()).digest())[:size]


def _project(folder: Path) -> dict[str, str]:
    """Return a service's files, and those that the tutorial has its reader save."""
    files = {name: (folder / name).read_text() for name in (SERVER, "my_lock.py", "compose.yaml")}
    for chapter in ("story", "scenario", "audit"):
        page = (HERE.parents[1] / f"docs/start/tutorial-{chapter}.md").read_text()
        files.update(re.findall(r"as\s`([\w.-]+)`:\n\n```[^\n]*\n(.*?)```", page, re.DOTALL))
    return files
