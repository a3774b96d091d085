"""A grant that nobody was told of must not stay, unless the only node that knew went down too soon."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

import checker
from checker.history import History
from checker.verifier import Proof, Rejected, ghost_locks
from tests.checker.script import events


def fault(kind: str, node: str, start_s: int, end_s: int, *, skipped: bool = False) -> str:
    said = f'nemesis {kind} {{"fault": "{kind}", "targets": ["{node}"], "action":'
    given_up = f'{said} "skipped"}}\n' if skipped else ""
    return f'@ {start_s}\n{said} "inject"}}\n@ {end_s}\n{given_up}{said} "healed"}}\n'


@pytest.mark.parametrize(
    ("between", "verdict"),
    [
        ("", "invalid"),
        (fault("kill", "n1", 1, 2), "valid"),
        (fault("kill", "n2", 1, 2), "invalid"),
        (fault("disk-lose-unsynced", "n1", 1, 2, skipped=True), "valid"),
        (fault("disk-lose-unsynced", "n2", 1, 2, skipped=True), "invalid"),
        ('nemesis kill {"fault": "f1", "targets": ["n1"], "action": "skipped"}', "invalid"),
        (fault("pause", "n1", 1, 2), "invalid"),
        (fault("kill", "n1", 9, 10), "invalid"),
        (fault("partition", "n2", 1, 8) + fault("kill", "n1", 9, 10), "valid"),
        ('@ 4\nnemesis ready {"seconds": 2, "nodes": ["n2", "n3"]}', "valid"),
        ('@ 4\nnemesis ready {"seconds": 2, "nodes": ["n1", "n3"]}', "invalid"),
    ],
)
def test_checker_and_verifier_know_when_a_node_had_the_time(between: str, verdict: str) -> None:
    final = '@ 20\nnemesis phase {"name": "final"}\n2 acquire a wait_ms=5000\n@ 25\n2 fail timeout'
    told = events(f"1 acquire a lease_ms=3600000\n1 info\n{between}\n{final}")
    told[1] = replace(told[1], value={"token": None})
    assert checker.check(told, ["ghosts"]).claims["ghosts"].verdict == ("not judged" if verdict == "valid" else verdict)

    def verify(said: str) -> None:
        ghost_locks.verify(History.of(told), None, Proof(verdict=said, operations=[told[-2].index]))  # type: ignore[arg-type]

    verify(verdict)
    with pytest.raises(Rejected):
        verify("valid" if verdict == "invalid" else "invalid")
